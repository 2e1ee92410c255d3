"""Builds the sdist and both wheels of a release, and verifies them. `make release` runs this program.

The files are built from the last commit, and reach `dist/` only if every check has passed.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tarfile
import tempfile
import zipfile
from pathlib import Path

ROOT = Path(__file__).parents[1]
TOOLS = Path(sys.executable).parent
MAIN_JOB = ("test", "--nemesis", "partition", "--workload", "eos")
COUNT_LIBRARIES = """
from chaos_harness.harness import native
loaded = [native.library(source) is not None for source in native.find_sources()]
print("all" if all(loaded) else "some" if any(loaded) else "none")
"""


def main() -> None:
    if run("git", "status", "--porcelain", "--untracked-files=no", cwd=ROOT):
        sys.exit("the checkout has uncommitted changes: commit them, because a version names one commit")
    with tempfile.TemporaryDirectory(prefix="chaos-release-") as name:
        scratch = Path(name)
        run("git", "clone", "--quiet", "--depth", "1", ROOT.as_uri(), "checkout", cwd=scratch)
        sdist = build("--sdist", scratch / "checkout", scratch / "sdist")
        source = unpack(sdist, scratch / "source")
        compiled = build_manylinux_wheel(source, scratch)
        pure = build("--wheel", source, scratch / "pure", CHAOS_KERNEL="python")
        files = (sdist, compiled, pure)

        print(run(TOOLS / "twine", "--no-color", "check", "--strict", *files, cwd=scratch))
        print(run(TOOLS / "auditwheel", "show", compiled, cwd=scratch))
        check_pure_wheel(pure)
        check_installation(sdist, scratch / "with-sdist", has_compiler=True, libraries="all")
        check_installation(compiled, scratch / "with-manylinux", has_compiler=False, libraries="all")
        check_installation(pure, scratch / "with-pure", has_compiler=False, libraries="none")
        print("running `make demo` and `make check` in the unpacked sdist")
        run("make", "demo", cwd=source)
        print(run("make", "check", cwd=source))

        (ROOT / "dist").mkdir(exist_ok=True)
        for file in files:
            print("wrote", shutil.copy(file, ROOT / "dist"))


def run(*command: str | Path, cwd: Path, **variables: str) -> str:
    """Return the output of a command, or exit with that output if the command fails."""
    inherited = {
        name: value for name, value in os.environ.items() if not name.startswith(("CHAOS_", "PYTHON"))
    }
    done = subprocess.run(
        command,
        cwd=cwd,
        env=inherited | variables,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )
    if done.returncode:
        sys.exit(f"{done.stdout}\n`{' '.join(map(str, command))}` exited with {done.returncode}")
    return done.stdout.strip()


def build(kind: str, source: Path, out: Path, **variables: str) -> Path:
    run(sys.executable, "-m", "build", kind, "--outdir", out, source, cwd=out.parent, **variables)
    [file] = out.iterdir()
    return file


def unpack(sdist: Path, out: Path) -> Path:
    with tarfile.open(sdist) as archive:
        archive.extractall(out, filter="data")
    [source] = out.iterdir()
    return source


def build_manylinux_wheel(source: Path, scratch: Path) -> Path:
    """Build a wheel with the compiled code, and tag it with the oldest glibc that has its symbols."""
    wheel = build("--wheel", source, scratch / "linux")
    if wheel.name.endswith("-any.whl"):
        sys.exit("the C code was not compiled: build a release on Linux, with a C compiler")
    path = f"{TOOLS}{os.pathsep}{os.environ['PATH']}"  # auditwheel looks for patchelf there
    run(TOOLS / "auditwheel", "repair", "--wheel-dir", "manylinux", wheel, cwd=scratch, PATH=path)
    [repaired] = (scratch / "manylinux").iterdir()
    return repaired


def check_pure_wheel(wheel: Path) -> None:
    run(TOOLS / "auditwheel", "show", "--allow-pure-python-wheel", wheel, cwd=wheel.parent)
    with zipfile.ZipFile(wheel) as archive:
        has_libraries = any(name.endswith(".so") for name in archive.namelist())
    if has_libraries or not wheel.name.endswith("-py3-none-any.whl"):
        sys.exit(f"{wheel.name} is not a pure wheel")


def check_installation(file: Path, directory: Path, *, has_compiler: bool, libraries: str) -> None:
    """Install `file` into a new environment, run the main job, and check how many C libraries load."""
    run(sys.executable, "-m", "venv", directory, cwd=directory.parent)
    programs = directory / "bin"
    # An empty cache has no library from an earlier run.
    variables = {"XDG_CACHE_HOME": str(directory / "cache")}
    if not has_compiler:
        variables |= {"PATH": str(programs), "CC": "no-compiler"}
    run(programs / "pip", "install", "--no-compile", file, cwd=directory, **variables)
    output = run(programs / "chaos", *MAIN_JOB, cwd=directory, **variables)
    loaded = run(programs / "python", "-c", COUNT_LIBRARIES, cwd=directory, **variables)
    if loaded != libraries:
        sys.exit(f"{file.name}: {loaded} of the C libraries loaded, but {libraries} should")
    print(f"{file.name}\n{output}\n")


if __name__ == "__main__":
    main()
