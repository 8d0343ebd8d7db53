"""Ask git for the files of the working tree, and for those that have changed."""

from __future__ import annotations

import subprocess
from typing import NamedTuple

from ci import ROOT

LAST_RELEASE = "52e3cb36"


class GitError(Exception):
    """Git could not answer. The message is git's own."""


class Change(NamedTuple):
    """The files that a run is to check."""

    ages: dict[str, int]
    """For each file, how many commits ago it last changed. With a known base, all have 0."""
    description: str


def list_files() -> list[str]:
    """Return the files that git tracks, and the new ones that it does not ignore."""
    paths = _paths("ls-files", "--cached", "--others", "--exclude-standard")
    return sorted(path for path in set(paths) if (ROOT / path).is_file())


def find_change(since: str | None) -> Change:
    """Return what differs from the base, whether or not it is committed.

    The base is `since`, or else the commit at which the branch left its upstream, or else `HEAD`.
    A clean clone differs from none of those, so its change is everything since the last release.
    """
    base = since or _ask("merge-base", "HEAD", "@{upstream}") or "HEAD"
    if (paths := _changed_since(base)) or since:
        return Change(dict.fromkeys(paths, 0), f"the changes since {base}")
    if not _ask("rev-parse", "--verify", f"{LAST_RELEASE}^{{commit}}"):
        return Change(dict.fromkeys(list_files(), 0), "all files, as the history has no release")
    ages: dict[str, int] = {}
    for age, commit in enumerate(_git("rev-list", f"{LAST_RELEASE}..HEAD").split()):
        for path in _paths("diff-tree", "-r", "-m", "--no-commit-id", "--name-only", commit):
            ages.setdefault(path, age)
    return Change(ages, f"the changes since the last release, {LAST_RELEASE}")


def _changed_since(base: str) -> list[str]:
    tracked = _paths("diff", "--name-only", "--no-renames", base, "--")
    return tracked + _paths("ls-files", "--others", "--exclude-standard")


def _paths(command: str, *arguments: str) -> list[str]:
    return _git(command, "-z", *arguments).split("\0")[:-1]


def _ask(*arguments: str) -> str:
    try:
        return _git(*arguments).strip()
    except GitError:
        return ""


def _git(*arguments: str) -> str:
    done = subprocess.run(
        ["git", *arguments], cwd=ROOT, capture_output=True, text=True, check=False
    )
    if done.returncode:
        raise GitError(done.stderr.strip())
    return done.stdout
