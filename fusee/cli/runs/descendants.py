"""Find the descendants of runs, and an order of deletion that keeps them reachable (BK-8).

The run store gives each run of a child the attribute `parent`, which is only an ID. An ID may have
been started several times, so the child's description says which of its runs is the parent.

The unit is a chain: a run with those that continue, reset or retry it. They share their children.

A run that was only signalled or awaited is no descendant, and neither is a reset to a new ID. If a
child is deleted already, the search still finds the children of that child's first run, provided
that the deleted child is among its parent's first 200 children. If a child and its own child are
both deleted, the search misses the descendants below them.
"""

import functools
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from fusee.admin.messages import CALLS_MAX, RefusalKind
from fusee.api.requests import ListRunsRequest, ShowRequest
from fusee.base.limits import PAGE_RUNS_MAX, QUERY_BYTES_MAX
from fusee.cli.exit_codes import CommandFailed
from fusee.client.bulk import RunRef
from fusee.engine.reports.describe import RunInfo, RunListRow, RunStatus
from fusee.record.attributes import PARENT
from fusee.search.expressions import Among, QueryField, Search, text_of
lazy from fusee.cli.target.caller import Target

IDS_MAX = 500
"""How many IDs one query names."""
_IDS_BYTES_MAX = QUERY_BYTES_MAX - 100


class _Links(NamedTuple):
    """What the search needs of a run's description."""

    first: int
    """The ordinal of the first run of its chain."""
    is_open: bool
    parent: RunRef | None
    children: tuple[RunRef, ...]


@dataclass(eq=False)
class _Chain:
    """The runs of one chain that are to be deleted."""

    id: str
    first: int
    last: int
    runs: list[RunRef] = field(default_factory=list[RunRef])
    """Empty for a child that is deleted already, and that only leads to its own children."""
    parent: _Chain | None = None
    is_open: bool = False


class Family:
    """Some runs that have ended, with all their descendants."""

    def __init__(self, target: Target, roots: Sequence[RunRef]) -> None:
        self.runs: set[RunRef] = set()
        """The roots and their descendants."""
        self.open: list[RunRef] = []
        """The descendants that have not ended."""
        self._target = target
        self._links: dict[RunRef, _Links | None] = {}
        self._chains: dict[str, dict[int, _Chain]] = defaultdict(dict)
        """By ID, and then by the ordinal of the first run."""
        ids = self._add(self._described(roots))
        while ids:
            children = list(self._children(ids))
            ids = self._add([(run, links) for run, links, _ in children if run not in self.runs])
            for run, links, parent in children:
                self._chains[run.id][links.first].parent = parent

    def generations(self, *, is_deleting: bool) -> Iterator[list[RunRef]]:
        """Yield the runs that can be deleted, children before their parents.

        It leaves out each chain that is open or has a descendant that remains. With `is_deleting`,
        the caller deletes each list before it takes the next, and this looks which children remain.
        """
        chains = [chain for of_id in self._chains.values() for chain in of_id.values()]
        children = dict.fromkeys(chains, 0)
        for chain in chains:
            if chain.parent is not None:
                children[chain.parent] += 1
        ready = [chain for chain in chains if not children[chain]]
        while ready := [chain for chain in ready if not chain.is_open]:
            if is_deleting:  # A child may have refused its deletion, or been retried meanwhile.
                busy = {parent for _, _, parent in self._children(one.id for one in ready)}
                ready = [chain for chain in ready if chain not in busy]
            yield [run for chain in ready for run in chain.runs]
            parents = [chain.parent for chain in ready if chain.parent is not None]
            for parent in parents:
                children[parent] -= 1
            ready = [parent for parent in dict.fromkeys(parents) if not children[parent]]

    def _add(self, found: Sequence[tuple[RunRef, _Links]]) -> list[str]:
        """Add runs to their chains. Return the IDs whose children must now be listed."""
        ids: list[str] = []
        named: dict[RunRef, _Chain] = {}
        for run, links in found:
            chain = self._chain(run.id, links.first)
            chain.last = max(chain.last, run.ordinal or 0)
            chain.runs.append(run)
            chain.is_open |= links.is_open
            self.runs.add(run)
            self.open += [run] if links.is_open else []
            ids.append(run.id)
            named |= dict.fromkeys(links.children, chain)
        # A child often reaches the end of its retention first. Its own children still count.
        self._described(list(named))
        for child, parent in named.items():
            if self._links[child] is None:
                self._chain(child.id, child.ordinal or 0).parent = parent
                ids.append(child.id)
        return ids

    def _chain(self, workflow_id: str, first: int) -> _Chain:
        return self._chains[workflow_id].setdefault(first, _Chain(workflow_id, first, first))

    def _children(self, ids: Iterable[str]) -> Iterator[tuple[RunRef, _Links, _Chain]]:
        """Yield each run that a known chain of one of these IDs has started, with that chain."""
        rows = rows_with(self._target, PARENT, ids)
        for run, links in self._described([RunRef(row.id, row.ordinal) for row in rows]):
            if (parent := links.parent) is not None:
                for chain in self._chains[parent.id].values():
                    if chain.first <= (parent.ordinal or 0) <= chain.last:
                        yield run, links, chain
                        break

    def _described(self, runs: Sequence[RunRef]) -> list[tuple[RunRef, _Links]]:
        """Return those of the runs that exist, with their links. This needs no encryption key."""
        unknown = [run for run in runs if run not in self._links]
        for start in range(0, len(unknown), CALLS_MAX):
            some = unknown[start : start + CALLS_MAX]
            requests = [ShowRequest(run.id, run.ordinal, hides_data=True) for run in some]
            outcomes = self._target.call_together(requests)
            for run, request, outcome in zip(some, requests, outcomes, strict=True):
                try:
                    info, _ = (outcome or functools.partial(self._target.call, request))()
                    self._links[run] = _links_of(info)
                except CommandFailed as failure:
                    if failure.kind != RefusalKind.NOT_FOUND:
                        raise
                    self._links[run] = None
        return [(run, links) for run in runs if (links := self._links[run]) is not None]


def _links_of(info: RunInfo) -> _Links:
    parent = None if info.parent is None else RunRef(info.parent, info.parent_ordinal)
    # A reset to a new ID copies the records about children that belong to its source.
    started = [] if info.forked_from else [one for one in info.children if one.close_policy]
    children = tuple(RunRef(one.id, one.ordinal) for one in started)
    is_open = info.status is RunStatus.RUNNING
    return _Links(info.first_of_chain or info.ordinal, is_open, parent, children)


def rows_with(target: Target, name: str, ids: Iterable[str]) -> Iterator[RunListRow]:
    """Yield the runs whose field `name` is one of these IDs."""
    for some in _in_queries(dict.fromkeys(ids)):
        query, cursor = text_of(Search(Among(QueryField(name), some))), None
        while True:
            page = target.call(ListRunsRequest(query, PAGE_RUNS_MAX, cursor))
            yield from page.rows
            if (cursor := page.cursor) is None:
                break


def _in_queries(ids: Iterable[str]) -> Iterator[tuple[str, ...]]:
    """Split IDs into groups that each fit into a query."""
    some: list[str] = []
    size_bytes = 0
    for one in ids:
        quoted_bytes = len(one.encode()) + one.count("'") + len("'', ")
        if len(some) == IDS_MAX or size_bytes + quoted_bytes > _IDS_BYTES_MAX:
            yield tuple(some)
            some, size_bytes = [], 0
        some.append(one)
        size_bytes += quoted_bytes
    if some:
        yield tuple(some)
