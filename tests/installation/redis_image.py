"""Builds an image with Redis for the released Compose projects, from this machine's programs."""

import re
import shutil
import subprocess
from pathlib import Path

from chaos_harness.harness.clusters.docker.base import BASE_NAME

NAME = "shop-base"
"""The default of the projects, which a replay uses because their stored runs left `BASE_IMAGE` unset."""


def build_redis_image(engine, directory):
    """Return the image's name. Nothing is pulled, and an existing image of that name is kept."""
    if engine.images.list(name=NAME):
        return NAME
    for name in ("redis-server", "redis-cli"):
        program = shutil.which(name)
        linked = subprocess.check_output(["ldd", program], text=True)
        loader = re.search(r"^\s*(/\S+)", linked, re.MULTILINE)[1]
        for path in (program, loader, *re.findall(r"=> (/\S+)", linked)):
            shutil.copy(path, directory)
        # The programs bring their own C library, because the image may be of another distribution.
        start = f"/opt/redis/{Path(loader).name} --library-path /opt/redis /opt/redis/{name}"
        script = directory / "bin" / name
        script.parent.mkdir(exist_ok=True)
        script.write_text(f'#!/bin/sh\nexec {start} "$@"\n')
        script.chmod(0o755)
    (directory / "Dockerfile").write_text(f"FROM {BASE_NAME}\nCOPY . /opt/redis\nCOPY bin /usr/local/bin\n")
    engine.images.build(path=str(directory), tag=NAME, rm=True)
    return NAME
