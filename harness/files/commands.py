"""Parses the command lines of adapters, services and drivers, which run without a shell.

A relative word may name one of the user's files. Code runs in place, because it may import its neighbours.
The program might write to any other file, so it gets a copy.
"""

from __future__ import annotations

import os
import re
import shlex
import shutil
from collections.abc import Callable, Collection, Iterable, Sequence
from pathlib import Path

from ..api.errors import UserError
from ..api.masking import REFERENCE, register_variable

_WORD = re.compile(r"""(?:[^ \t\r\n'"\\]|\\.|'[^']*'|"(?:[^"\\]|\\.)*")+""", re.DOTALL)
_OPERATOR = re.compile(r"[<>|&;]+|\d>>?|\d?[<>]&\d")
# Such a word may be an argument, like Redis's `>pass.word`. `a=1&b=2` and `user=a;` are not even suspect.
_ATTACHED_OPERATOR = re.compile(r"[\d&>]>.+|[<>][^<>]*[./][^<>]*|[^=\s]+;|\S*(?:\$\(|`)\S*")
_SHELL_WORD = re.compile(r"cd|exec|export|source|ulimit|\.|[A-Za-z_]\w*=.*")
_SCRIPT_OPTION = re.compile(r"(?:^|[ /])(?:ba|da|a|k|z)?sh(?: [-+]\w*[oO] \w+| --?[\w-]+)* -\w*c\w*$")
_INTERPRETER = re.compile(
    r"(?:(?:ba|da|a|k|z)?sh|python|pypy|uv|poetry|node|npx|tsx|deno|bun|java|dotnet|ruby|perl|php|lua|elixir"
    r"|julia)[\d.]*|run|-jar|-cp"
)
_LAUNCHER_WORD = re.compile(r"(?:.*/)?(?:env|timeout|nice|nohup|taskset|stdbuf)|-.*|\w+=.*|\d[\d.,-]*[smh]?")
_OUTPUT_OPTION = re.compile(r"-o|--?(?:\w+-)*(?:out|output|write|save|dump|dest|log)(?:file|-[\w-]+)?")
_CODE_SUFFIX = re.compile(
    r"\.(?:py[cz]?|[cm]?[jt]s|sh|bash|jar|java|kts|scala|groovy|clj|go|rb|ru|pl|php|lua|exs?|dll|csproj)"
)
_BUILD_FILES = frozenset({"Cargo.toml", "pom.xml", "build.gradle", "pyproject.toml", "Makefile"})
_INCLUDE = re.compile(r"""(?im)^\W*(?:include|import)\w*[ \t:="']+([\w./-]+)""")
_FILE_NAME = re.compile(r"[\w.@+/-]+")
_QUOTED = re.compile(r"""["']([^"'\n\0]+)["']""")
_IMPORT = re.compile(r"(?m)^\s*(?:import|from \S+ import|require\w*|use|source|\.) |\brequire\(|__file__")
MAX_CONFIG_BYTES = 1 << 20


def split_words(command: str, *, has_program: bool = True) -> list[str]:
    """Split a command as a shell does. Raises `UserError` for syntax that only a shell could execute.

    The arguments of a container have no program.
    """
    try:
        words = shlex.split(command)
    except ValueError as error:
        raise UserError(f"{error}: {command}") from None
    for at, typed in enumerate(_WORD.findall(command)):
        if _OPERATOR.fullmatch(typed) or (has_program and at == 0 and _SHELL_WORD.fullmatch(typed)):
            raise UserError(
                f"`{typed}` is shell syntax, but the command runs without a shell: write "
                f"sh -c {shlex.quote(' '.join(command.split()))}, or quote the word if it is an argument"
            )
        if (variable := re.match(r"""[^'\\]*\$([A-Z_]\w*)""", typed)) and variable[1] in os.environ:
            if not is_shell_script(words, at):
                raise UserError(f"the command runs without a shell: write ${{{variable[1]}}} in `{typed}`")
        elif has_program and typed.startswith("~/"):
            words[at] = f"${{HOME}}{words[at][1:]}"
    return [word for word in words if word != "\n"]  # what remains of a backslash at the end of a line


def find_attached_operators(words: Sequence[str]) -> list[int]:
    """Return the positions of the arguments that a shell might have taken for its own syntax."""
    return [
        at
        for at, word in enumerate(words)
        if _ATTACHED_OPERATOR.fullmatch(word) and not is_shell_script(words, at)
    ]


def is_shell_script(words: Sequence[str], at: int) -> bool:
    """Return True if this word follows `sh -c`. That shell expands variables itself, and safely."""
    return _SCRIPT_OPTION.search(" ".join(words[:at])) is not None


def expand_variables(
    text: str, fill: Callable[[str], str] = str, *, reserved: Collection[str] = (), keep: bool = False
) -> str:
    """Replace each `${NAME}` with that environment variable, and apply `fill` to the text between them.

    The values are masked from now on. With `keep`, the references stay for a shell to expand. Raises
    `UserError` if a variable is not set.
    """
    parts, end = [], 0
    for found in REFERENCE.finditer(text):
        name, value = found[1], os.environ.get(found[1])
        if name in reserved or (value is None and not name.isupper() and not keep):
            continue
        if value is not None:
            register_variable(name, value)
        elif not keep:
            raise UserError(f"the environment variable {name} is not set: export it")
        parts += [fill(text[end : found.start()]), found[0] if keep or value is None else value]
        end = found.end()
    return "".join([*parts, fill(text[end:])])


def is_file(path: Path) -> bool:
    return os.path.isfile(path)  # noqa: PTH113 - Path.is_file raises for a word that is too long for a name


def locate_files(
    words: Sequence[str], folder: Path, place_copy: Callable[[str], str], *, sets_up: bool = False
) -> list[str]:
    """Replace each word that names a file in `folder`: code with its path, and others with `place_copy`.

    A command that `sets_up` a node may also write code, so only its program and that one's script count.
    """
    located: list[str] = []
    awaits_script = False
    program = next((at for at, word in enumerate(words) if not _LAUNCHER_WORD.fullmatch(word)), 0)
    for at, word in enumerate(words):
        path = (folder / word).absolute()  # Links stay, because a virtual environment's interpreter is one.
        if Path(word).is_absolute() or not is_file(path):
            located.append(word)
            awaits_script &= word not in ("-m", "--") and not _CODE_SUFFIX.fullmatch(path.suffix)
        else:
            # A server may have the name of an interpreter. A script that imports nothing works as a copy.
            is_script = awaits_script and at == program + 1 and bool(_IMPORT.search(_read_text(path)))
            may_run = (awaits_script or not sets_up) and not _OUTPUT_OPTION.fullmatch(words[at - 1])
            is_run = at in (0, program) or is_script or (may_run and _is_code(path))
            located.append(str(path) if is_run else place_copy(word))
            awaits_script = False
        awaits_script |= _INTERPRETER.fullmatch(Path(word).name) is not None
    return located


def _is_code(path: Path) -> bool:
    if _CODE_SUFFIX.fullmatch(path.suffix) or path.name in _BUILD_FILES:
        return True
    if not os.access(path, os.R_OK):
        return False
    with path.open("rb") as file:  # Some file systems mark every file as executable.
        return file.read(4).startswith((b"#!", b"\x7fELF", b"\xcf\xfa\xed\xfe"))


def name_copy(word: str) -> Path:
    """Return a relative path for the copy of a file, which stays below the directory of the copies."""
    return Path(*("_parent" if part == ".." else part for part in Path(os.path.normpath(word)).parts))


def _read_text(path: Path) -> str:
    """Return the text of a script or a configuration, or nothing for a large or binary file."""
    if not os.access(path, os.R_OK) or path.stat().st_size > MAX_CONFIG_BYTES:
        return ""
    text = path.read_text(errors="replace")
    return "" if "\0" in text else text


def list_copied_files(folder: Path, word: str, *, only_included: bool = False) -> list[str]:
    """Return a file in `folder` and the files that its text names, which must lie beside its copy too."""
    names = [os.path.normpath(word)]
    for name in names:
        text = _read_text(folder / name)
        patterns = [_INCLUDE] if only_included else [_INCLUDE, _FILE_NAME, _QUOTED]
        for each in dict.fromkeys(found for pattern in patterns for found in pattern.findall(text)):
            other = os.path.normpath(Path(name).parent / each)
            if other not in names and not Path(other).is_absolute() and is_file(folder / other):
                names.append(other)
    return names


def copy_files(folder: Path, names: Iterable[str], directory: Path) -> None:
    """Copy files from `folder` to `directory`, unless an earlier start has done so. Raises `UserError`."""
    for name in names:
        try:
            if not os.path.lexists(target := directory / name_copy(name)):
                target.parent.mkdir(parents=True, exist_ok=True)
                # A fault may kill this process at any time.
                Path(shutil.copy(folder / name, f"{target}.partial")).rename(target)
        except OSError as error:
            raise UserError(f"cannot copy {folder / name}: {error.strerror}") from None
