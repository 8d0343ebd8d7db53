"""The default of the setting `build`: a digest of the application's own source, or of its archive.

Two deploys should not get the same digest, and all processes of one deploy must. So the digest
covers all source files of the application, whether they are imported yet or not. If they are too
many to read at each start, it covers those that the workflows import. If a file may not be what the
process has imported, the build is unknown.
"""

import inspect
import os
import sys
import time
from collections.abc import Callable, Iterable, Iterator
from functools import cache
from itertools import islice
from typing import Any

from fusee.base.checksum import hash128
from fusee.base.limits import MIB
from fusee.io.host.imported_files import imported_files

FILES_MAX = 500
ENTRIES_MAX = 5_000
"""The most names in the directories that are searched for source files."""
SOURCE_BYTES_MAX = 4 * MIB
DIGEST_BYTES = 4
"""Each journal has the digest, and only the few builds of one application must differ in it."""

_IMPORTED_AT_S = time.time()
"""A file that has changed after this may have been imported with other contents."""
_PROBED_MAX = 20
"""How many names of a directory show whether it has code. Each directory counts as that many."""
_INSTALLED = ("site-packages", "dist-packages")
_NOT_APPLICATION = frozenset(("fusee", "test", "tests"))


class UnknownBuild(Exception):
    """No digest is both cheap and certain."""


class _TooLarge(UnknownBuild):
    """The code has too many files or bytes."""


def source_build(functions: Iterable[Callable[..., Any]]) -> str | None:
    """Return the digest of the application that has these workflow functions, or None.

    The digest also covers which functions these are. One file may hold an old and a new form of a
    workflow, as a test of a deploy does.
    """
    packages: dict[str, set[str]] = {}
    files: dict[str, set[str]] = {}
    chosen: list[bytes] = []
    try:
        for function in map(inspect.unwrap, functions):
            root, package = _place_of(function)
            packages.setdefault(root, set()).add(package)
            files.setdefault(root, set()).add(function.__globals__["__file__"])
            chosen.append(f"{function.__qualname__}:{function.__code__.co_firstlineno}\n".encode())
    except UnknownBuild:
        return None
    digests = [
        _digest_of(root, frozenset(names), frozenset(files[root]))
        for root, names in packages.items()
    ]
    known = [digest for digest in digests if digest is not None]
    if not known or len(known) < len(digests):
        return None
    return build_name([*sorted(known), *sorted(chosen)])


def _place_of(function: Callable[..., Any]) -> tuple[str, str]:
    """Return the directory or archive from which a function was imported, and its package there."""
    scope = getattr(function, "__globals__", {})
    file, package = scope.get("__file__"), scope.get("__package__") or ""
    if not isinstance(file, str) or function.__code__.co_filename.startswith("<"):
        raise UnknownBuild  # It comes from a prompt, a notebook or `exec`.
    if archive := getattr(scope.get("__loader__"), "archive", None):
        return archive, ""
    if not (file.endswith(".py") and os.path.isfile(file)):
        raise UnknownBuild
    root, name = os.path.split(os.path.abspath(file))
    for _ in package.split(".") if package else ():
        root, name = os.path.split(root)
    return root, name


@cache
def _digest_of(root: str, packages: frozenset[str], files: frozenset[str]) -> bytes | None:
    """Return the digest of an archive, or of the source in a directory. A process reads it once.

    `files` are those that have the workflows.
    """
    try:
        if (digest := _digest_of_all(root, packages)) is not None:
            return digest
        return _digest_of_imported(root, packages, files) if os.path.isdir(root) else None
    except OSError, UnknownBuild:
        return None


def _digest_of_imported(root: str, packages: frozenset[str], files: frozenset[str]) -> bytes:
    if not packages.isdisjoint(_NOT_APPLICATION):
        raise UnknownBuild  # No deploy has the workflows that a test defines.
    is_installed = os.path.basename(root) in _INSTALLED

    def is_own(package: str) -> bool:
        if is_installed:
            return package in packages or f"{package}.py" in packages
        return package not in _NOT_APPLICATION

    first = [os.path.relpath(file, root) for file in files]
    return digest_of_files(root, imported_files(root, first, is_own), sys.maxsize)


@cache
def _digest_of_all(root: str, packages: frozenset[str]) -> bytes | None:
    """Return None if the code is too large."""
    is_installed = os.path.basename(root) in _INSTALLED  # Its neighbours are libraries.
    modules = [name for name in packages if is_installed and name.endswith(".py")]
    folders = sorted(packages.difference(modules)) if is_installed else [""]
    try:
        if not os.path.isdir(root):
            return digest_of_files(root, [""])
        names = files_in(
            root, folders, (".py",), lambda name: name in packages or _is_package(root, name)
        )
        return digest_of_files(root, sorted(modules) + names)
    except _TooLarge:
        return None


def build_name(digests: Iterable[bytes]) -> str:
    """Return the name of the build whose parts have these digests."""
    return hash128(*digests)[:DIGEST_BYTES].hex()


def digest_of_files(root: str, names: Iterable[str], room: int = SOURCE_BYTES_MAX) -> bytes:
    """Return the digest of files below `root`; the name "" is `root` itself."""
    parts: list[bytes] = []
    for name in names:
        with open(os.path.join(root, name) if name else root, "rb", buffering=0) as file:
            room -= (size := check_unchanged(file.fileno()))
            if room < 0:
                raise _TooLarge
            parts += os.fsencode(f"{name}\0{size}\0"), file.readall()
    return hash128(*parts)


def check_unchanged(descriptor: int) -> int:
    """Return the size of a file. Raises `UnknownBuild` if it is newer than this process."""
    status = os.fstat(descriptor)
    if status.st_mtime > _IMPORTED_AT_S:
        raise UnknownBuild
    return status.st_size


def files_in(
    root: str, folders: list[str], suffixes: tuple[str, ...], has_code: Callable[[str], bool]
) -> list[str]:
    """Return the files of code in some folders and below, by their names relative to `root`."""
    files: list[str] = []
    entry_count = 0
    while folders:
        for name, entry in _entries(root, folders.pop()):
            entry_count += 1
            if entry.is_dir():
                entry_count += _PROBED_MAX
                folders += [name] if has_code(name) else []
            elif name.endswith(suffixes) and entry.is_file():
                files.append(name)
            if len(files) > FILES_MAX or entry_count > ENTRIES_MAX:
                raise _TooLarge
    return sorted(files)


def _entries(root: str, folder: str) -> Iterator[tuple[str, os.DirEntry[str]]]:
    with os.scandir(os.path.join(root, folder)) as entries:
        for entry in entries:
            yield f"{folder}/{entry.name}" if folder else entry.name, entry


def _is_package(root: str, folder: str) -> bool:
    """Return whether a directory has code of the application, unlike one with data or tests."""
    name = folder.rpartition("/")[2]
    if not name.isidentifier() or name == "__pycache__" or folder in _NOT_APPLICATION:
        return False
    path = os.path.join(root, folder)
    if "/" in folder or os.path.exists(os.path.join(path, "__init__.py")):
        return True
    if path in getattr(sys.modules.get(folder), "__path__", ()):
        return True
    try:  # It may be a namespace package that the application imports later.
        with os.scandir(path) as entries:
            return any(entry.name.endswith(".py") for entry in islice(entries, _PROBED_MAX))
    except OSError:
        return False
