"""Choose the slots that deadlocked runs lend to their descendants (QU-17).

A run that only awaits its descendants does no work. So one of them may work in its place, and no
more runs work than the bounds allow. The lender must not wake before the borrower ends. It would if
another of its descendants ran meanwhile, so a search makes at most one loan below each lender.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from fusee.base.errors import RunStoreDamaged
from fusee.engine.queues.policy import QueuePolicy, RunKey, Waiter
from fusee.engine.runs.control import state_of
from fusee.engine.runs.run_state import RunState
lazy from fusee.engine.runs.run_table import RunTable
lazy from fusee.journal.pieces import Scan
lazy from fusee.record.kinds import Queued


class Loan(NamedTuple):
    """A run that has a slot, and the waiting run that is to borrow it, with its last record."""

    lender: RunKey
    waiter: Waiter
    waiting: Queued


class LoanPlanner:
    """Plans the loans of one search, among the runs that it has proved to be blocked."""

    def __init__(
        self,
        table: RunTable,
        awaited: Mapping[RunKey, Sequence[RunKey]],
        waiting: Mapping[RunKey, Queued],
    ) -> None:
        """Each blocked run either has `awaited` children, or is `waiting` for a slot."""
        self.loans: list[Loan] = []
        self._table, self._awaited, self._waiting = table, awaited, waiting
        self.below_lenders: set[RunKey] = set()
        """The lenders of this search, and all runs that they await."""

    def plan(self, queue: QueuePolicy, holders: Iterable[RunKey]) -> Scan[None]:
        """Add a loan for each of these holders of a queue's slots that can make one."""
        lenders = yield from self._lenders_of(queue)
        if lenders is None:
            return
        for holder in holders:
            if holder[0] in lenders:
                continue
            below = yield from self._runs_below(holder)
            if below and (run := self._borrower(queue, holder, below)) is not None:
                record = self._waiting[run]
                self.loans.append(Loan(holder, Waiter(run, record.order, holder[0]), record))
                self.below_lenders.update(below)

    def _lenders_of(self, queue: QueuePolicy) -> Scan[set[str] | None]:
        """Return the IDs whose slots are lent, or None if the run store cannot tell."""
        for run in [run for run, lender in queue.lenders.items() if lender is None]:
            try:
                found = self._table.peek(*run)
            except RunStoreDamaged:
                return None
            lender = state_of(found).lender if isinstance(found, RunState) else ""
            if lender and run in queue.slots:
                queue.lenders[run] = lender
            else:
                queue.lenders.pop(run, None)
            yield
        return {lender for lender in queue.lenders.values() if lender}

    def _runs_below(self, holder: RunKey) -> Scan[list[RunKey]]:
        """Return a run and all that it awaits, or nothing if another loan may wake it."""
        runs, seen = [holder], {holder}
        for run in runs:
            if run in self.below_lenders:
                return []
            new = [one for one in dict.fromkeys(self._awaited.get(run, ())) if one not in seen]
            runs += new
            seen.update(new)
            yield
        return runs

    def _borrower(self, queue: QueuePolicy, holder: RunKey, below: list[RunKey]) -> RunKey | None:
        """Return the first waiting run that needs nothing but the holder's slot."""
        waiting = {run: self._waiting[run] for run in below if run in self._waiting}
        if holder not in queue.slots or any(
            record.options.name != queue.rule.name for record in waiting.values()
        ):
            return None
        # A run of another key may be admitted in its turn, and then wake the holder beside a
        # borrower. The key of that borrower must therefore have room for both.
        has_one_key = {record.options.key for record in waiting.values()} == {queue.slots[holder]}
        return min(
            (
                run
                for run, one in waiting.items()
                if has_one_key or queue.has_room_for(one.options.key)
            ),
            key=lambda run: (-waiting[run].options.priority, waiting[run].order),
            default=None,
        )
