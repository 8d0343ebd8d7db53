"""Find the files on which the result of a stage depends.

A stage names what it runs and reads. This module adds the repository's Python code that those
files import or start with `-m`. It errs towards too many files, which only repeats a stage.
"""

from __future__ import annotations

import re
from collections import defaultdict
from pathlib import PurePosixPath
from typing import TYPE_CHECKING

from ci import ROOT
from ci.stage import matches

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from ci.stage import Stage

COMMON = "Makefile *.mk pyproject.toml LICENSE-* .ci/setup .ci/missing .ci/*-python"
"""The inputs of every stage."""

_COLLECTIONS = ("cluster", "examples")
"""Each folder of these is a package of its own."""
_FROM_IMPORT = re.compile(r"\bfrom ([\w.]+) import (\([^)]*\)|.*)")
_MODULE = re.compile(r"""(?:\bimport |-m"?,?\s+"?|["'](?=\w+\.\w))([\w.]+)""")
_TEST_FILE = re.compile(r"test_\w+\.py|\w+_checks\.py")


class Inputs:
    """The inputs of stages, in one state of the working tree."""

    def __init__(self, files: Sequence[str]) -> None:
        self._files = files
        self._below: dict[str, list[str]] = defaultdict(list)
        for path in files:
            for name in (path, *map(str, PurePosixPath(path).parents)):
                self._below[name].append(path)
        self._needs: dict[str, set[str]] = {}

    def of(self, stage: Stage) -> list[str]:
        """Return the files of a stage's inputs."""
        named = f"{stage.reads} {COMMON}"
        found = {one for one in self._files if matches(stage.paths, one) or matches(named, one)}
        pending, seen = set(found), set[str]()
        while pending:
            name = pending.pop()
            seen.add(name)
            found.update(self._below[name])
            pending |= {*self._below[name], *self._needed_by(name)} - seen
        return sorted(found)

    def _needed_by(self, path: str) -> set[str]:
        if not path.endswith(".py") or not self._below[path]:
            return set()
        if path.startswith("fusee/"):
            return {"fusee"}  # It imports nothing else of the repository, as import-linter checks.
        if path not in self._needs:
            text = (ROOT / path).read_text(encoding="utf-8")
            units = {self._find_unit(module) for module in _find_modules(text)}
            self._needs[path] = {*filter(None, units), *self._find_helpers(path)}
        return self._needs[path]

    def _find_unit(self, module: str) -> str | None:
        """Return a module's file, or its whole package if that may load its parts by name."""
        parts = module.split(".")
        path = "/".join(parts)
        file = next((one for one in (f"{path}.py", f"{path}/__main__.py") if self._below[one]), "")
        if parts[0] in ("tests", "docs") or module in _COLLECTIONS:
            return file or None
        if not file and not self._below[f"{path}/__init__.py"]:
            return None
        return "/".join(parts[:2]) if parts[0] in _COLLECTIONS else parts[0]

    def _find_helpers(self, path: str) -> Iterator[str]:
        """Yield what a module uses without naming it, and for a test the files beside it."""
        folders = PurePosixPath(path).parents
        yield from (f"{folder}/__init__.py" for folder in folders)
        if not path.startswith("tests/"):
            return
        yield from (f"{folder}/conftest.py" for folder in folders)
        for other in map(PurePosixPath, self._below[str(folders[0])]):
            is_helper = other.suffix != ".md" and not _TEST_FILE.fullmatch(other.name)
            if is_helper and other.parent == folders[0]:
                yield str(other)


def _find_modules(text: str) -> Iterator[str]:
    """Yield each word that may name a module, also in programs that the text has as strings."""
    yield from _MODULE.findall(_FROM_IMPORT.sub("", text))
    for package, names in _FROM_IMPORT.findall(text):
        yield package
        yield from (f"{package}.{name}" for name in re.findall(r"\w+", names))
