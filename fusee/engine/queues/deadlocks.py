"""Find the runs that wait for each other's slots (QU-16).

A search begins at the bounds that keep runs waiting, and follows the runs that have their slots.
It never visits a backlog, and needs neither code nor key, so a server can do it too. It reports
only the deadlocks that no loan of a slot can end (QU-17).
"""

from collections.abc import Mapping
from itertools import islice
from typing import NamedTuple

import msgspec

from fusee.base.errors import RunStoreDamaged
from fusee.engine.outbox.links import read_links
from fusee.engine.queues.loans import Loan, LoanPlanner
from fusee.engine.queues.policy import QueuePolicy, RunKey
from fusee.engine.queues.wait_graph import Wait, cycles_in, find_blocked
from fusee.engine.runs.run_state import RunState
from fusee.journal.pieces import Scan, pieces
from fusee.record.group import last_queued
from fusee.record.kinds import ChildLink, Queued, QueueStage
lazy from fusee.engine.runs.run_table import RunTable

CYCLES_MAX = 10
MEMBERS_MAX = 20
"""How many cycles are reported, and how many runs of each are named."""


class Bound(msgspec.Struct, frozen=True):
    """The concurrency of a queue or, with a key, its concurrency for that key."""

    queue: str
    key: int | None = None


Node = Bound | RunKey
_FREE: Wait[Node] = Wait()


class _Facts(NamedTuple):
    """What the journal of an open run says after so many turns."""

    turns: int
    first_ordinal: int
    waiting: Queued | None
    awaited: tuple[ChildLink, ...]


class DeadlockFinder:
    """Searches the queues of one reign. The runs change between the pieces of a search.

    So a wait counts only if two searches in a row have found it. All such waits existed together
    between the two searches.
    """

    def __init__(self, table: RunTable, queues: Mapping[str, QueuePolicy]) -> None:
        self.deadlocks: list[str] = []
        """The members of each cycle, as a sentence."""
        self._table = table
        self._queues = queues
        self._blocked: dict[Node, Wait[Node]] = {}
        self._facts: dict[RunKey, _Facts] = {}
        self._earlier_facts: dict[RunKey, _Facts] = {}
        """Those of the previous search, which spare the reading of unchanged journals."""
        self._holders: dict[Bound, list[Node]] = {}

    def _roots(self) -> list[Node]:
        """Return the bounds that keep a run waiting."""
        roots: list[Node] = []
        for name, queue in self._queues.items():
            if queue.waiting:
                roots += [Bound(name)] if 0 < queue.rule.concurrency <= len(queue.slots) else []
                roots += (Bound(name, key) for key in queue.full_keys)
        return roots

    def search(self) -> Scan[tuple[bool, list[Loan]]]:
        """Update `deadlocks`. Return whether the next search must confirm a wait, and the loans."""
        self._earlier_facts, self._facts = self._facts, {}
        roots, before = self._roots(), self._blocked
        yield from self._index_holders()
        found = yield from find_blocked(roots, self._wait_of)
        same = {node: wait for node, wait in found.items() if before.get(node) == wait}
        confirmed = yield from find_blocked(list(same), lambda node: same.get(node, _FREE))
        self._blocked, self._earlier_facts, self._holders = found, {}, {}
        planner = yield from self._plan_loans(confirmed)
        left = confirmed
        if planner.loans:
            for run in planner.below_lenders:  # The other runs may borrow a slot after these.
                del same[run]
            left = yield from find_blocked(list(same), lambda node: same.get(node, _FREE))
        self.deadlocks = [_text_of(cycle) for cycle in islice(cycles_in(left), CYCLES_MAX)]
        return len(confirmed) < len(found), planner.loans

    def _plan_loans(self, blocked: Mapping[Node, Wait[Node]]) -> Scan[LoanPlanner]:
        awaited: dict[RunKey, list[RunKey]] = {}
        waiting: dict[RunKey, Queued] = {}
        holders: dict[str, dict[RunKey, None]] = {}
        for node, wait in blocked.items():
            runs = [one for one in wait.on if not isinstance(one, Bound) and one in blocked]
            if isinstance(node, Bound):
                holders.setdefault(node.queue, {}).update(dict.fromkeys(runs))
            elif (record := self._facts[node].waiting) is not None:
                waiting[node] = record
            else:
                awaited[node] = runs
            yield
        planner = LoanPlanner(self._table, awaited, waiting)
        for name, runs_of_queue in holders.items():
            if (queue := self._queues.get(name)) is not None:
                yield from planner.plan(queue, runs_of_queue)
        return planner

    def is_unchanged(self, run: RunKey) -> bool:
        """Return whether a run is still as the last search has found it."""
        before = self._facts.get(run)
        return before is not None and self._facts_of(run) == before

    def _index_holders(self) -> Scan[None]:
        self._holders = {}
        holders = self._holders
        for name, queue in list(self._queues.items()):
            is_full = 0 < queue.rule.concurrency <= len(queue.slots)
            for piece in pieces(list(queue.slots.items()) if is_full or queue.full_keys else []):
                for run, key in piece:
                    holders.setdefault(Bound(name), []).append(run)
                    holders.setdefault(Bound(name, key), []).append(run)
                yield

    def _wait_of(self, node: Node) -> Wait[Node]:
        if not isinstance(node, Bound):
            try:
                return self._wait_of_run(node)
            except RunStoreDamaged, msgspec.MsgspecError, UnicodeDecodeError:
                return _FREE  # Whoever needs the run reports the damage.
        if (queue := self._queues.get(node.queue)) is None:
            return _FREE
        size = queue.rule.concurrency if node.key is None else queue.rule.concurrency_per_key
        return Wait(tuple(self._holders.get(node, ())), size) if size else _FREE

    def _wait_of_run(self, node: RunKey) -> Wait[Node]:
        if (facts := self._facts_of(node)) is None:
            return _FREE
        if facts.waiting is not None:
            name, key = facts.waiting.options.name, facts.waiting.options.key
            queue = self._queues.get(name)
            if queue is None or node in queue.slots:  # It has its slot in advance.
                return _FREE
            return Wait((Bound(name, key), Bound(name)), 1, facts.waiting.order)
        children = tuple(self._run_of(link) for link in facts.awaited)
        return Wait(children, len(children), facts.turns) if children else _FREE

    def _run_of(self, link: ChildLink) -> Node:
        """Return the run whose end a link waits for. `_wait_of` finds out whether it is open."""
        last = self._table.peek_last_ordinal(link.workflow_id)
        facts = None if last == link.ordinal else self._facts_of((link.workflow_id, last))
        is_awaited = facts is not None and (link.is_next or facts.first_ordinal <= link.ordinal)
        return link.workflow_id, last if is_awaited else link.ordinal

    def _facts_of(self, key: RunKey) -> _Facts | None:
        """Return the facts of an open run, or None if it has ended or its code is at work."""
        table = self._table
        run = table.remembered(key[0])
        if run is None:
            row = table.index.row(*key)
            turns = 0 if row is None or row.status else row.turns
        elif isinstance(run, RunState) and run.is_open and run.ordinal == key[1]:
            turns = len(run.groups) if run.program is None or run.is_parked else 0
        else:
            turns = 0
        if not turns:
            return None
        facts = self._facts.get(key) or self._earlier_facts.get(key)
        if facts is None or facts.turns != turns:
            found = table.peek(*key)
            if not isinstance(found, RunState) or not found.is_open:
                return None
            facts = _read_facts(found)
        self._facts[key] = facts
        return facts


def _read_facts(run: RunState) -> _Facts:
    queued = last_queued(run.groups)
    waiting = queued if queued is not None and queued.stage == QueueStage.WAITING else None
    positions = run.parked().awaited if run.is_parked else None
    awaited: tuple[ChildLink, ...] = ()
    if positions is not None:
        links = read_links(run)
        keys = [links.awaited.get(position) for position in positions or links.awaited]
        if None not in keys:
            awaited = tuple(links.children[key] for key in keys if key is not None)
    return _Facts(len(run.groups), run.first_ordinal, waiting, awaited)


def _text_of(cycle: list[Node]) -> str:
    """Say what each member of a cycle waits for, beginning with the run that sorts first."""
    first = min(node for node in cycle if not isinstance(node, Bound))
    index = cycle.index(first)
    parts: list[str] = []
    queue = ""
    for node in (*cycle[index + 1 :], *cycle[: index + 1]):
        if isinstance(node, Bound):
            queue = node.queue
            continue
        verb = f"waits in queue {queue!r} for the slot of" if queue else "awaits"
        parts.append(f"{verb} {_name_of(node)}")
        queue = ""
    if len(parts) > MEMBERS_MAX:
        parts[MEMBERS_MAX - 1 :] = [f"waits for {len(parts) - MEMBERS_MAX:,} more runs"]
    return f"{_name_of(first)} {', which '.join(parts)}"


def _name_of(run: RunKey) -> str:
    return repr(f"{run[0]}/{run[1]}")  # An ID may hold any character.
