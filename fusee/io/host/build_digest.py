"""The default of the setting `build`: a digest of the application's own source, or of its archive.

Two deploys must not get the same digest, because Fusee would then take their differences for
nondeterminism. So the digest covers all source files of the application, whether they are imported
yet or not. If they are too many to read at each start, or may not be what the process has imported,
the build is unknown.
"""

from __future__ import annotations

import inspect
import os
import sys
import time
from functools import cache
from itertools import islice
from typing import TYPE_CHECKING, Any

from fusee.base.checksum import hash128
from fusee.base.limits import MIB

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

FILES_MAX = 500
ENTRIES_MAX = 5_000
"""The most names in the directories that are searched for source files."""
SOURCE_BYTES_MAX = 4 * MIB
DIGEST_BYTES = 4
"""Each journal has the digest, and only the few builds of one application must differ in it."""

_IMPORTED_AT_S = time.time()
"""A file that has changed after this may have been imported with other contents."""
_PROBED_MAX = 20
_INSTALLED = ("site-packages", "dist-packages")
_NOT_APPLICATION = frozenset(("fusee", "test", "tests"))


class _Unknown(Exception):
    """No digest is both cheap and certain."""


def source_build(functions: Iterable[Callable[..., Any]]) -> str | None:
    """Return the digest of the application that has these workflow functions, or None.

    The digest also covers which functions these are. One file may hold an old and a new form of a
    workflow, as a test of a deploy does.
    """
    packages: dict[str, set[str]] = {}
    chosen: list[bytes] = []
    try:
        for function in map(inspect.unwrap, functions):
            root, package = _place_of(function)
            packages.setdefault(root, set()).add(package)
            chosen.append(f"{function.__qualname__}:{function.__code__.co_firstlineno}\n".encode())
    except _Unknown:
        return None
    digests = [_digest_of(root, frozenset(names)) for root, names in packages.items()]
    known = [digest for digest in digests if digest is not None]
    if not known or len(known) < len(digests):
        return None
    return hash128(*sorted(known), *sorted(chosen))[:DIGEST_BYTES].hex()


def _place_of(function: Callable[..., Any]) -> tuple[str, str]:
    """Return the directory or archive from which a function was imported, and its package there."""
    scope = getattr(function, "__globals__", {})
    file, package = scope.get("__file__"), scope.get("__package__") or ""
    if not isinstance(file, str) or function.__code__.co_filename.startswith("<"):
        raise _Unknown  # It comes from a prompt, a notebook or `exec`.
    if archive := getattr(scope.get("__loader__"), "archive", None):
        return archive, ""
    if not (file.endswith(".py") and os.path.isfile(file)):
        raise _Unknown
    root, name = os.path.split(os.path.abspath(file))
    for _ in package.split(".") if package else ():
        root, name = os.path.split(root)
    return root, name


@cache
def _digest_of(root: str, packages: frozenset[str]) -> bytes | None:
    """Return the digest of an archive, or of the source in a directory. A process reads it once."""
    parts: list[bytes] = []
    room = SOURCE_BYTES_MAX
    try:
        for name in _source_files(root, packages) if os.path.isdir(root) else [""]:
            with open(os.path.join(root, name) if name else root, "rb", buffering=0) as file:
                status = os.fstat(file.fileno())
                room -= status.st_size
                if room < 0 or status.st_mtime > _IMPORTED_AT_S:
                    return None
                parts += os.fsencode(f"{name}\0{status.st_size}\0"), file.readall()
    except (OSError, _Unknown):
        return None
    return hash128(*parts)


def _source_files(root: str, packages: frozenset[str]) -> list[str]:
    """Return the application's files, relative to `root`. Raises `_Unknown` if there are many."""
    is_installed = os.path.basename(root) in _INSTALLED  # Its neighbours are libraries.
    files = [name for name in packages if is_installed and name.endswith(".py")]
    folders = sorted(packages.difference(files)) if is_installed else [""]
    entry_count = 0
    while folders:
        for name, is_folder in _entries(root, folders.pop()):
            entry_count += 1
            if is_folder:
                entry_count += _PROBED_MAX
                if name in packages or _is_package(root, name):
                    folders.append(name)
            elif name.endswith(".py"):
                files.append(name)
            if len(files) > FILES_MAX or entry_count > ENTRIES_MAX:
                raise _Unknown
    return sorted(files)


def _entries(root: str, folder: str) -> Iterator[tuple[str, bool]]:
    with os.scandir(os.path.join(root, folder)) as entries:
        for entry in entries:
            yield f"{folder}/{entry.name}" if folder else entry.name, entry.is_dir()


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
