"""The command line of a driver."""

from __future__ import annotations

import os
import shlex
import shutil
import sys
from importlib.util import find_spec
from pathlib import Path

from ..api.errors import UserError
from ..api.masking import mask_secrets_in_text

LIBRDKAFKA = "librdkafka"
_EXAMPLES = "examples/drivers/kafka/python"


def split_command(command: str) -> list[str]:
    """Split a command into words as a shell does, without expanding anything. Raises `UserError`."""
    try:
        words = shlex.split(command)
    except ValueError as error:
        raise UserError(f"driver `{command}`: {error}") from None
    if not words or "\0" in command:
        raise UserError(f"driver {command!r}: expected a command, such as `node driver.js`")
    return words


def resolve_command(command: str) -> list[str]:
    """Return the words to execute. `librdkafka` is the bundled driver, unless a program has that name."""
    if command != LIBRDKAFKA or shutil.which(command):
        return split_command(command)
    if find_spec("confluent_kafka") is None:
        raise UserError(f"driver `{command}` needs another Python package: pip install confluent-kafka")
    here = Path(__file__).resolve().parent
    # The wheel has a copy of the example.
    folder = here / LIBRDKAFKA if (here / LIBRDKAFKA).is_dir() else here.parents[1] / _EXAMPLES
    return [sys.executable, str(folder / "confluent_driver.py")]


def is_file(path: Path) -> bool:
    return os.path.isfile(path)  # noqa: PTH113 - Path.is_file raises for a word that is too long for a name


def anchor_command(command: str, folder: Path) -> str:
    """Make the words that name files in `folder` absolute, so that the command works from any directory."""
    words = split_command(command)
    installed = "/" not in words[0] and shutil.which(words[0]) is not None
    return shlex.join(
        # Symbolic links stay, because the interpreter of a virtual environment is one.
        str((folder / word).absolute()) if is_file(folder / word) and (at or not installed) else word
        for at, word in enumerate(words)
    )


def check_command(command: str) -> None:
    """Raise `UserError` if the program cannot be run, or if storing the command would store a secret."""
    program = resolve_command(command)[0]
    if mask_secrets_in_text(command) != command:
        raise UserError(
            f"driver `{command}`: the command is stored with the run, so it must not contain a secret: "
            "let the driver read it from an environment variable"
        )
    if shutil.which(program) is not None:
        return
    if is_file(Path(program)):
        raise UserError(
            f"driver `{command}`: {program} is not executable: run `chmod +x {shlex.quote(program)}`, "
            "or name its interpreter, as in `node driver.js`"
        )
    place = f"in {Path.cwd()} or next to the file that names it" if "/" in program else "on the PATH"
    raise UserError(
        f"driver `{command}`: '{program}' was not found {place}: build or install it, or create a driver "
        "with `chaos new driver --language LANGUAGE`"
    )
