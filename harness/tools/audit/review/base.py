"""Reads both versions of the files with the audit's own readers.

Those also look at a file's neighbours, such as the `.env` beside a Compose file. The earlier files and their
neighbours are therefore copied to a private directory, in which they have the same relative paths.
"""

# The tests of `Path` raise an error for a name that is too long, and `resolve` follows links.
# ruff: noqa: PTH100, PTH110, PTH113

from __future__ import annotations

import contextlib
import os
import re
import tempfile
from collections.abc import Collection, Iterable, Iterator, Sequence
from difflib import SequenceMatcher
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from ....api.errors import UserError
from ..experiments.deployment import Deployment
from ..files.source import MAX_FILE_BYTES, read_config_file_text
from ..model import ReadOptions
from ..request import AuditRequest, choose_system, read_deployment
from .revisions import open_revision

MAX_INPUT_BYTES = 256 << 20
"""A log or a snapshot can be larger than a configuration file."""
_LFS_POINTER = b"version https://git-lfs."
_SEPARATORS = re.compile(r"""[\s/\\:=,"'\[\]{}]+""")
_RELATIVE_PATH = re.compile(r"(?<![\w./-])[\w.-]+/[\w./-]+")


class Versions(NamedTuple):
    """What the readers have found before and after a change."""

    name: str
    """That of the earlier revision."""
    before: Deployment | None
    after: Deployment | None
    obstacle: str
    """Why one of them is None, as a clause."""
    files: dict[str, str]
    """For each file that differs: `changed`, `new`, `deleted`, or `unversioned` if no revision has it."""
    left_out: tuple[str, ...] = ()
    """The deleted configuration files beside these, which may belong to another cluster."""


def read_versions(request: AuditRequest, against: str, earlier: AuditRequest | None = None) -> Versions:
    """Read the files of `request` as they are, and as the revision or directory `against` has them.

    `earlier` has the files and options of that revision, if they differ. Raises `UserError` for bad input.
    """
    options = _use_relative_paths(request.files)
    old_options = replace(_use_relative_paths((earlier or request).files), ignored=options.ignored)
    if not options.paths:
        raise UserError("--against needs the files to compare, as in `chaos audit kafka.yaml --against main`")
    base = _Base(against, list(dict.fromkeys([*options.paths, *old_options.paths])))
    base.check(options.paths)

    current = [path for path in options.paths if os.path.exists(path)]
    request = replace(request, files=_select_files(options, current))
    after = read_deployment(request) if current else None
    system = choose_system(request)[0] if current else request.system

    def read(paths: Sequence[str]) -> Deployment:
        ignored = (base.move_place(place) for place in old_options.ignored)
        files = replace(_select_files(old_options, paths), ignored=tuple(filter(None, ignored)))
        return read_deployment(replace(request, system=system, files=files))

    def is_input(path: str) -> bool:
        for paths in ([path], [*old, path]):
            with contextlib.suppress(UserError):
                return any(each.path == path and each.roles for each in read(paths).configuration.files)
        return False

    old = [path for path in old_options.paths if path in base.contents or path in base.unversioned]
    included, others = base.find_deleted(options.ignored)
    before, obstacle = None, f"{base.name} has none of these files"
    with base.enter_copy():
        old += list(filter(is_input, included))
        left_out = tuple(filter(is_input, others))
        if not base.unversioned.issuperset(old):
            try:
                before, obstacle = read(old), ""
            except UserError as error:
                obstacle = f"the files of {base.name} cannot be audited ({error})"

    states = {path: base.compare(path) if path in old else "new" for path in current}
    states |= {path: "deleted" for path in old if path not in current}
    files = {path: state for path, state in states.items() if state}
    obstacle = obstacle if current else "this change deletes all these files"
    return Versions(base.name, before, after, obstacle, files, left_out)


def read_earlier_file(path: Path, against: str) -> bytes | None:
    """Return the content of one file in the revision or directory `against`, or None if it has none."""
    located = Path(os.path.abspath(_make_relative(str(path))))
    return open_revision(against, [located]).read([located], MAX_FILE_BYTES).get(located)


class _Base:
    """The earlier version of some files. Their paths are relative to the current directory."""

    def __init__(self, against: str, paths: Sequence[str]) -> None:
        self._here = Path.cwd()
        self._paths = paths
        self._revision = open_revision(against, [self._locate(path) for path in paths])
        self.name = self._revision.name
        self.contents = self._read_inputs(paths)
        self.unversioned = self._select_unversioned(filter(os.path.exists, paths))
        """The files that count for both versions."""

    def check(self, paths: Sequence[str]) -> None:
        for path in paths:
            if not os.path.exists(path) and path not in self.contents:
                raise UserError(f"{path}: no such file, neither here nor in {self.name}: check the path")
        if self.unversioned.issuperset(paths):
            raise UserError(
                f"{paths[0]} is ignored by git or outside the repository, so {self.name} has no version "
                "of it: put its earlier version into a directory, and pass that to --against"
            )

    def compare(self, path: str) -> str:
        if path in self.unversioned:
            return "unversioned"
        return "" if self.contents[path] == Path(path).read_bytes() else "changed"

    def find_deleted(self, ignored: Collection[str]) -> tuple[list[str], list[str]]:
        """Return the deleted files that belong to the inputs, and the others beside them.

        A shell pattern cannot match a deleted file, whose settings would then seem never to have applied.
        """
        given = {self._locate(path) for path in self._paths}
        new = {self._locate(path) for path in {*self._paths} - {*self.contents} - self.unversioned}
        folders, names = {path.parent for path in given}, {path.name for path in new}
        deleted = [
            path
            for path in sorted(self._revision.paths)
            if (path.parent in folders or path.name in names) and path not in given
            if not os.path.lexists(path) and self._name(path) not in ignored
        ]

        def belongs(path: Path) -> bool:
            if path.parent not in folders:  # It was moved, unless several files had that name.
                return sum(each.name == path.name for each in deleted) == 1
            visible = {each for each in _list_files(path.parent) if not each.name.startswith(".")}
            alike = {each for each in visible if each.suffix == path.suffix}
            is_renamed = any((each.parent, each.stem) == (path.parent, path.stem) for each in new)
            is_matched = (alike or visible) <= given and not path.name.startswith(".")
            return is_renamed or is_matched

        contents = self._revision.read(deleted, MAX_FILE_BYTES)
        found = [path for path, content in contents.items() if content]
        self.contents |= {self._name(path): contents[path] or b"" for path in found}
        others = (path for path in found if path.parent in folders and not belongs(path))
        return [self._name(path) for path in found if belongs(path)], list(map(self._name, others))

    def move_place(self, place: str) -> str:
        """Return the earlier position of a `FILE` or `FILE:LINE`, or nothing if it is new."""
        path, _, number = place.rpartition(":")
        if not number.isdecimal() or path in self.unversioned:
            return place if os.path.exists(place) or path in self.unversioned else ""
        try:
            old, new = (read_config_file_text(str(each)).lines for each in (path, self._here / path))
        except UserError:
            return ""
        index = int(number) - 1
        for old_start, start, size in SequenceMatcher(None, old, new).get_matching_blocks():
            if start <= index < start + size:
                return f"{path}:{old_start + index - start + 1}"
        # The line itself has changed, and `--ignore` must then cover its earlier text too.
        return place if index < len(old) else ""

    @contextlib.contextmanager
    def enter_copy(self) -> Iterator[None]:
        """Change to the counterpart of the current directory in a copy of the files and their neighbours."""
        contents = self._read_neighbours() | {
            self._locate(path): data for path, data in self.contents.items()
        }
        # A file that git ignores, such as `.env`, would be there after a checkout of the revision too.
        shared = self.unversioned | self._select_unversioned(self._list_current_neighbours())
        with tempfile.TemporaryDirectory(prefix="chaos-") as root:

            def place(path: Path) -> Path:
                copy = Path(root, *path.parts[1:])
                copy.parent.mkdir(parents=True, exist_ok=True)
                return copy

            place(self._here).mkdir(exist_ok=True)
            for path, content in contents.items():
                if self._name(path) not in shared:
                    place(path).write_bytes(content)
            for path in map(self._locate, shared):
                with contextlib.suppress(FileExistsError, NotADirectoryError):  # It was once a directory.
                    place(path).symlink_to(path)
            with contextlib.chdir(place(self._here)):
                yield

    def _read_inputs(self, paths: Sequence[str]) -> dict[str, bytes]:
        contents = {}
        for path, content in self._revision.read(list(map(self._locate, paths)), MAX_INPUT_BYTES).items():
            where = f"{self._name(path)} in {self.name}"
            if content is None:
                raise UserError(
                    f"{where} is larger than the limit of {MAX_INPUT_BYTES >> 20} MB: leave it out"
                )
            if content.startswith(_LFS_POINTER):
                raise UserError(
                    f"{where} is a pointer of Git LFS, whose filter chaos does not run: "
                    "check that revision out into a directory, and pass that to --against"
                )
            contents[self._name(path)] = content
        return contents

    def _read_neighbours(self) -> dict[Path, bytes]:
        """Return the files beside the inputs, and those whose name an input has."""
        folders = self._list_folders()
        words = {word for path in self.contents for word in _SEPARATORS.split(self._get_text(path))}
        wanted = [
            path
            for path in self._revision.paths
            if path.parent in folders or _SEPARATORS.split(path.name)[-1] in words
        ]
        contents = self._revision.read(wanted, MAX_FILE_BYTES)
        return {path: content for path, content in contents.items() if content is not None}

    def _list_current_neighbours(self) -> Iterator[str]:
        for folder in self._list_folders():
            yield from map(self._name, _list_files(folder))
        for path in self.contents:
            for word in {*_RELATIVE_PATH.findall(self._get_text(path))}:
                if os.path.isfile(named := os.path.normpath(Path(path).parent / word)):
                    yield named

    def _list_folders(self) -> set[Path]:
        parents = {self._locate(path).parent for path in (*self._paths, *self.contents)}
        return parents | {parent / "config" for parent in parents}  # Spring loads those too.

    def _get_text(self, path: str) -> str:
        return os.fsdecode(self.contents[path][:MAX_FILE_BYTES])

    def _select_unversioned(self, paths: Iterable[str]) -> set[str]:
        return set(map(self._name, self._revision.select_unversioned(list(map(self._locate, paths)))))

    def _locate(self, path: str) -> Path:
        return Path(os.path.normpath(self._here / path))

    def _name(self, path: Path) -> str:
        return os.path.relpath(path, self._here)


def _list_files(folder: Path) -> list[Path]:
    try:
        return [path for path in folder.iterdir() if os.path.isfile(path)]
    except OSError:
        return []


def _use_relative_paths(options: ReadOptions) -> ReadOptions:
    return replace(
        options,
        paths=tuple(map(_make_relative, options.paths)),
        roles={_make_relative(path): role for path, role in options.roles.items()},
        formats={_make_relative(path): form for path, form in options.formats.items()},
        ignored=tuple(map(_make_relative, options.ignored)),
    )


def _make_relative(path: str) -> str:
    absolute = Path(os.path.abspath(path))
    # Git names its working tree without links. A link within that tree can be part of the change.
    is_inside = absolute.is_relative_to(Path.cwd())
    return os.path.relpath(absolute if is_inside else absolute.parent.resolve() / absolute.name)


def _select_files(options: ReadOptions, paths: Sequence[str]) -> ReadOptions:
    """Return the options for `paths`, without those for the files that this version lacks."""
    absent = {*options.paths} - {*paths}
    return replace(
        options,
        paths=tuple(paths),
        roles={path: role for path, role in options.roles.items() if path not in absent},
        formats={path: form for path, form in options.formats.items() if path not in absent},
        ignored=tuple(each for each in options.ignored if os.path.exists(re.sub(r":\d+$", "", each))),
    )
