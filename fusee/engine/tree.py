"""A run and the runs that it is linked with, as a tree that people can read.

    trip-9/3                  the run that was asked for
    ├─ signalled   hotel-9/1      whoever runs now under the IDs it has sent signals to, and theirs
    ├─ continues   trip-9/2       the runs before and behind it in its chain, side by side
    └─ continues   trip-9/1

Pure: who drives `grow` looks at the runs that it names. A run that comes again is named and not
followed, so links may go round in circles; and there is a bound.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from fusee.base.limits import TREE_RUNS_MAX
from fusee.engine.describe import RunInfo

if TYPE_CHECKING:
    from collections.abc import Generator

CONTINUES, CONTINUED_BY, SIGNALLED = "continues", "continued by", "signalled"


class Branch(msgspec.Struct, frozen=True):
    """One line: a run, and how the one above it leads here.

    `depth` is 0 for the run that was asked for. Without `run` the line ends here: `is_above` says
    that the run stands further above; else it is gone.
    """

    depth: int
    link: str
    id: str
    ordinal: int | None = None
    run: RunInfo | None = None
    is_above: bool = False


class RunTree(msgspec.Struct, frozen=True):
    """All lines, each behind the one that leads to it. `is_cut`: there are more."""

    branches: list[Branch]
    is_cut: bool = False


def grow(
    root: RunInfo, runs_max: int = TREE_RUNS_MAX
) -> Generator[tuple[str, int | None], RunInfo | None, RunTree]:
    """Yield the ID and ordinal of each run to look at; expect its description, None for none."""
    branches = [Branch(0, "", root.id, root.ordinal, root)]
    seen = {(root.id, root.ordinal)}
    ahead = _links(branches[0], root)
    while ahead:
        if len(branches) == runs_max:
            return RunTree(branches, is_cut=True)
        branch = ahead.pop()
        run = yield branch.id, branch.ordinal
        if run is not None:
            key = run.id, run.ordinal
            is_above = key in seen
            seen.add(key)
            found = None if is_above else run
            branch = Branch(branch.depth, branch.link, *key, found, is_above)
            if found is not None:
                ahead += _links(branch, found)
        branches.append(branch)
    return RunTree(branches)


def _links(branch: Branch, run: RunInfo) -> list[Branch]:
    """Return where a run leads to, the last one first."""
    # Side by side: a chain of runs may be long, and none of them is more than another.
    beside = max(branch.depth, 1)
    links: list[Branch] = []
    if run.continues is not None and branch.link in ("", CONTINUES):
        links.append(Branch(beside, CONTINUES, run.id, run.continues))
    if run.continued_as is not None and branch.link in ("", CONTINUED_BY):
        links.append(Branch(beside, CONTINUED_BY, run.id, run.continued_as))
    links += [Branch(branch.depth + 1, SIGNALLED, name) for name in reversed(run.signalled)]
    return links
