"""One check of CI, and the patterns with which it names files."""

from __future__ import annotations

import re
from fnmatch import translate
from functools import cache
from typing import NamedTuple


class Stage(NamedTuple):
    """One check, which has the machine to itself while it runs."""

    name: str
    minutes: float
    """Its usual time in a clean clone on two cores. The summary of a run shows both times."""
    command: str
    paths: str
    """The files in which it is likely to find a fault. A change to one of them selects it."""
    reads: str = ""
    """The other files that it runs or reads. `ci.inputs` adds the Python modules they import."""
    tools: str = ""
    """Its programs, by their names in `ci.tools`, and the folders into which it installs some."""
    is_repeatable: bool = True
    """Whether equal inputs give an equal result. Otherwise no earlier pass counts."""

    def covers(self, path: str) -> bool:
        """Return whether a change to the file selects this stage.

        A page selects only the stages that name pages, also if it is in a folder of code.
        """
        patterns = self.paths.split()
        if path.endswith(".md"):
            patterns = [pattern for pattern in patterns if pattern.endswith(".md")]
        return matches(" ".join(patterns), path)


def matches(patterns: str, path: str) -> bool:
    """Return whether a path matches one of the patterns, and none that begins with `!`.

    A pattern is a file, a folder, or a glob whose `*` also matches a slash.
    """
    included, excluded = _compile(patterns)
    return bool(included.match(path)) and not excluded.match(path)


@cache
def _compile(patterns: str) -> tuple[re.Pattern[str], re.Pattern[str]]:
    included = [word for word in patterns.split() if not word.startswith("!")]
    excluded = [word[1:] for word in patterns.split() if word.startswith("!")]
    return _any_of(included), _any_of(excluded)


def _any_of(globs: list[str]) -> re.Pattern[str]:
    choices = [translate(glob + end) for glob in globs for end in ("", "/*")]
    return re.compile("|".join(choices) or "(?!)")
