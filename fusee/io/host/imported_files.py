"""Find the source files that some modules import, directly or not.

The answer comes from the source, and not from `sys.modules`, so it is the same in every process of
a deploy, and includes imports inside functions. Parsing would take many times as long as this scan.
"""

import os
import re
from collections.abc import Callable, Iterable, Iterator

_IMPORT = re.compile(
    r"^[ \t]*(?:lazy +)?(?:from +(\.*)([\w.]*) +)?import\b *(\([^)]*|(?:.*\\\n)*.*)", re.MULTILINE
)
_NAME = re.compile(r"[\w.]+")


def imported_files(root: str, first: Iterable[str], is_own: Callable[[str], bool]) -> list[str]:
    """Return some files and all that they import, by their names relative to `root`.

    `is_own` says whether a top-level package or module counts.
    """
    found = set(first)
    left, tried = list(found), set[tuple[str, ...]]()
    while left:
        for module in _modules_of(root, left.pop()):
            for parts in (module[:length] for length in range(1, len(module) + 1)):
                if parts not in tried and is_own(parts[0]):
                    tried.add(parts)
                    new = set(_files_of(root, parts)) - found
                    found |= new
                    left += new
    return sorted(found)


def _modules_of(root: str, file: str) -> Iterator[tuple[str, ...]]:
    """Yield the package of a file, and each name in its imports that may be a module."""
    package = tuple(file.split(os.sep)[:-1])
    yield package
    with open(os.path.join(root, file), encoding="utf-8", errors="replace") as source:
        statements: list[tuple[str, str, str]] = _IMPORT.findall(source.read())
    for dots, origin, names in statements:
        base = package[: len(package) + 1 - len(dots)] if dots else ()
        base += tuple(filter(None, origin.split(".")))
        yield base
        for name in _NAME.findall(names):
            yield (*base, *filter(None, name.split(".")))


def _files_of(root: str, parts: tuple[str, ...]) -> Iterator[str]:
    path = os.path.join(*parts)
    for file in (f"{path}.py", os.path.join(path, "__init__.py")):
        if os.path.isfile(os.path.join(root, file)):
            yield file
