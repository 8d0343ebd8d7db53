"""Ask git which paths have changed, and how many commits there are.

Both answers depend only on the checkout, so every clean clone of a commit runs the same stages.
"""

from __future__ import annotations

import subprocess

from ci import ROOT

LATEST_HOURS = 4


class GitError(Exception):
    """Git could not answer. The message is git's own."""


def count_commits() -> int:
    """Return the number of commits up to `HEAD`."""
    return int(_git("rev-list", "--count", "HEAD"))


def changed_paths(base: str | None) -> list[str]:
    """Return the paths that differ from `base`, whether or not they are committed.

    The default base is the last commit that is at least `LATEST_HOURS` older than `HEAD`.
    """
    if base is None:
        limit = int(_git("log", "-1", "--format=%ct")) - LATEST_HOURS * 3600
        base = _git("rev-list", "-1", "--first-parent", f"--min-age={limit}", "HEAD").strip()
    if base:
        tracked = _git("diff", "-z", "--name-only", "--no-renames", base, "--")
    else:
        tracked = _git("ls-files", "-z")
    return (tracked + _git("ls-files", "-z", "--others", "--exclude-standard")).split("\0")[:-1]


def _git(*arguments: str) -> str:
    done = subprocess.run(
        ["git", *arguments], cwd=ROOT, capture_output=True, text=True, check=False
    )
    if done.returncode:
        raise GitError(done.stderr.strip())
    return done.stdout
