"""Build the tree of runs that are linked to one run, for display.

    trip-9/3                      the requested run
    ├─ parent      season-2/1     the run that started it, without that run's links
    ├─ child       flight-9/1     its children, and their links
    ├─ signalled   hotel-9/1      the newest run of each other ID that it has signalled, likewise
    ├─ continues   trip-9/2       the earlier and later runs of its chain, all at one depth
    └─ continues   trip-9/1

The module is pure: the caller of `grow` looks up the runs that it yields. A run that appears again
is listed but not followed, so cycles are harmless. The size of the tree is bounded.
"""

from collections.abc import Generator

import msgspec

from fusee.base.limits import TREE_RUNS_MAX
from fusee.engine.reports.describe import RunInfo

CONTINUES, CONTINUED_BY, SIGNALLED = "continues", "continued by", "signalled"
PARENT, CHILD = "parent", "child"


class Branch(msgspec.Struct, frozen=True):
    """One line of the tree: a run, and its link to the line above it.

    `depth` is 0 for the requested run. If `run` is None, the line has no children: the run is
    listed further up (`is_above`), or it was deleted.
    """

    depth: int
    link: str
    id: str
    ordinal: int | None = None
    run: RunInfo | None = None
    is_above: bool = False


class RunTree(msgspec.Struct, frozen=True):
    """The lines of a tree in depth-first order. `is_cut` means that the size limit was reached."""

    branches: list[Branch]
    is_cut: bool = False


def grow(
    root: RunInfo, runs_max: int = TREE_RUNS_MAX
) -> Generator[tuple[str, int | None], RunInfo | None, RunTree]:
    """Yield the ID and ordinal of each run to look up. Send back its description, or None."""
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
    """Return the links of a run, in reverse order of display."""
    # A chain may be long and its runs are peers, so they all get the same depth.
    beside = max(branch.depth, 1)
    links: list[Branch] = []
    if branch.link == PARENT:
        return links
    if run.continues is not None and branch.link in ("", CONTINUES):
        links.append(Branch(beside, CONTINUES, run.id, run.continues))
    if run.continued_as is not None and branch.link in ("", CONTINUED_BY, CHILD):
        links.append(Branch(beside, CONTINUED_BY, run.id, run.continued_as))
    below, children = branch.depth + 1, {child.id for child in run.children}
    signalled = [name for name in run.signalled if name not in children]
    links += [Branch(below, SIGNALLED, name) for name in reversed(signalled)]
    links += [Branch(below, CHILD, child.id, child.ordinal) for child in reversed(run.children)]
    if run.parent is not None and not branch.link:
        links.append(Branch(below, PARENT, run.parent, run.parent_ordinal))
    return links
