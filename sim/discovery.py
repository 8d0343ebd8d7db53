"""Find the modules of a package by their bare names, whatever sub-folder they are in."""

from __future__ import annotations

from functools import cache
from pathlib import Path


@cache
def modules_by_name(package: str, directory: str) -> dict[str, str]:
    """Map the bare name of each module below `directory` to its full name, without importing it.

    Raises:
        ValueError: Two sub-folders contain a module of the same name.
    """
    found: dict[str, str] = {}
    for path in sorted(Path(directory).rglob("[!_]*.py")):
        module = ".".join((package, *path.relative_to(directory).with_suffix("").parts))
        if found.setdefault(path.stem, module) != module:
            raise ValueError(f"{found[path.stem]} and {module} have the same name; rename one")
    return found
