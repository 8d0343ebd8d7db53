"""Following, leading, and losing the lead: what an engine does as its replica changes roles.

    Following            fold committed batches, pulled in order; run nothing, answer nothing
    Leading              fold up to the start of the reign, then take calls and wake the runs
    Following            after a reign: take back what is undecided, in one call, and fold again

After a deposition the engine equals one that was rebuilt from the committed log (LD-2, V-12).
A backup is given decided batches only (E-1), and may be behind them until it is to lead (E-3).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.checksum import NO_HASH
from fusee.base.ids import OpNumber, Ticket
from fusee.engine.commit_log import Leading
from fusee.engine.inbox import keep_arrived
from fusee.engine.lifecycle import detach, unwind_some
from fusee.engine.outcome_transfer import collect_uncommitted, transferable
from fusee.engine.projection.undo import take_back
from fusee.engine.run_state import RunState
from fusee.engine.run_table import DamagedTable

if TYPE_CHECKING:
    from fusee.engine.commit_log import Following, GroupCommitLog
    from fusee.engine.core import Core
    from fusee.engine.projection.recovery import Recovery
    from fusee.engine.run_index import RunIndex
    from fusee.engine.scheduler import Scheduler
    from fusee.wire.calls import StepOutcome

FOLD_BYTES_MAX = 1 << 20
"""How much one look folds: some milliseconds of the application's loop."""
UNWOUND_MAX = 20
"""The code of how many runs one look unwinds, after a deposition: 0.1 ms each."""
RUNS_READ_MAX = 50
"""How many runs of the store one look reads back, when an engine has begun."""
DUES_READ_MAX = 200
"""Of how many runs one look reads the due times, after a deposition."""


class Roles:
    """Binds an engine to a log that others may lead. It begins as a follower."""

    def __init__(self, scheduler: Scheduler, log: GroupCommitLog, fold: Recovery) -> None:
        core = scheduler.core
        assert fold.table is core.table, "what is folded is what the engine knows"
        assert fold.dues is not None, "who may lead knows what is due"
        self.leads = False
        self.is_leaving = False
        """It leads, and hands over the lead: nothing new begins (HO-1)."""
        self.primary: int | None = None
        """The slot of who leads, None while nobody knows, and where it is this process."""
        self.is_replaced = False
        """Another one has the slot of its replica."""
        self._core = core
        self._scheduler = scheduler
        self._log = log
        self._fold = fold
        self._dues = fold.dues
        self._awaited: Leading | None = None
        """A reign that begins once everything before it is folded."""
        self._taken_op: int | None = None
        """Where the last store stood that came from another replica."""
        core.draining = True
        core.gate.end_reign()

    @property
    def folded_op(self) -> OpNumber:
        """The last batch that was folded; while this process leads, the last before its reign."""
        return OpNumber(self._fold.op)

    def storable_op(self) -> OpNumber:
        """Return up to where the run store may know the log (RS-1, C-2)."""
        known_op = self._log.committed_op if self.leads else self.folded_op
        return min(known_op, self._log.whole_op)

    @property
    def takes_calls(self) -> bool:
        """Whether calls are answered here; else they wait, or go to who leads."""
        return self.leads and not self.is_leaving

    def leave(self) -> None:
        """Begin nothing any more: the lead is about to be handed over. Only losing it ends this.

        What functions have brought is recorded, also where it waits for a turn (DR-9).
        """
        assert self.leads, "only who leads can leave"
        self.is_leaving = self._core.draining = True
        # Whatever has arrived has made its run ready, so the others need no look.
        for run in self._core.ready:
            if run.is_open:
                keep_arrived(self._core, run)

    def change(self, role: Leading | Following) -> list[StepOutcome]:
        """Take up a role. What has to be undone is undone when this returns.

        Where a reign ends, return the outcomes of finished functions that it did not commit.
        """
        if isinstance(role, Leading):
            assert not self.leads, "one reign ends before the next begins"
            self._awaited, self.primary = role, None
            return []
        self._awaited, self.is_replaced = None, role.is_replaced
        self.primary = None if role.is_replaced else role.primary
        return self._lose() if self.leads else []

    def catch_up(self, *, is_slowed: bool = False) -> bool:
        """Fold what is committed, a bounded piece of it; return whether to look again soon.

        While the run store is behind, `is_slowed`, only who is to lead folds (RS-25).
        Raises `DamagedTable` when a batch does not fit, which stops the replica (E-4).
        """
        if self.leads or self._core.closing:
            return False
        fold = self._fold
        awaited = self._awaited
        waits = is_slowed and awaited is None
        batches = () if waits else self._log.read(OpNumber(fold.op + 1), FOLD_BYTES_MAX)
        for batch in batches:
            if awaited is not None and batch.op >= awaited.start_op:
                break  # A mark, which the node has put into its new reign.
            fold.apply(batch)
        if awaited is not None and fold.op >= awaited.start_op - 1:
            self._check_store(awaited)
            self._lead()
            return False
        is_unwound = not unwind_some(self._core, UNWOUND_MAX)
        self._scheduler.load_stored_runs(RUNS_READ_MAX)
        is_back = not self._scheduler.has_stored_runs
        has_more = bool(batches and self._log.read(OpNumber(fold.op + 1), 1))
        return self._dues.read(DUES_READ_MAX) or has_more or not is_unwound or not is_back

    def begin_anew(self, index: RunIndex) -> None:
        """Go on from the store of another replica: this one was behind all logs (C-13)."""
        assert not self.leads, "who leads has no need of it"
        self._scheduler.replace_store(index)
        self._fold.op = self._taken_op = index.applied_op
        self._dues.begin(())

    # ------------------------------------------------------------ the two changes

    def _check_store(self, reign: Leading) -> None:
        """Raise where the store ends with a batch that the group has given up since (V-14)."""
        op, index = self._fold.op, self._core.table.index
        if op == self._taken_op:
            return  # It is decided, and may be a mark of this very reign.
        if op < reign.start_op:
            if op != index.applied_op or index.applied_hash == NO_HASH:
                return
            found = self._log.read(OpNumber(op), 1)
            if not found or found[0].hash == index.applied_hash:
                return
        raise DamagedTable(f"the run store has a batch {op} that the log of the group does not")

    def _lead(self) -> None:
        """Everything inherited is known: take calls now, and wake the runs by and by."""
        core, dues = self._core, self._dues
        # Left over only if it was deposed a moment ago. No run may have code twice.
        unwind_some(core, len(core.detached))
        while self._scheduler.has_stored_runs:
            self._scheduler.load_stored_runs(RUNS_READ_MAX)
        while dues.read(DUES_READ_MAX):
            pass
        self._awaited = None
        self.leads = True
        core.gate.begin_reign(self._log.committed)
        core.draining = False
        self._scheduler.begin_reign(dues)
        dues.end()

    def _lose(self) -> list[StepOutcome]:
        """Another replica leads: what is undecided has never been, and nothing of it runs."""
        core = self._core
        self.leads = self.is_leaving = False
        core.draining = True
        core.gate.end_reign()
        self._scheduler.end_reign()
        if core.meter is not None:
            core.meter.end_reign()
        undecided = self._log.take_undecided()
        uncommitted = collect_uncommitted(core, undecided)
        in_memory = [run for run in core.table.in_memory() if isinstance(run, RunState)]
        for run in [*in_memory, *core.ready]:  # Copies that are only asked are in no table.
            _leave_memory(core, run)
        core.table.awaited.clear()
        core.ready.clear()
        core.starting.clear()
        core.steps.cut_off()
        take_back(core.table, undecided)
        for run in core.table.open_runs():
            run.parked_op = min(run.parked_op, self._log.committed_op)
        self._fold.op = self._log.committed_op
        self._dues.begin(core.table.open_runs())
        return transferable(uncommitted)


def _leave_memory(core: Core, run: RunState) -> None:
    """Leave of a run what its committed records say, and nothing that rests on this reign."""
    run.timers.clear()
    detach(core, run)
    run.in_flight = {}  # Whatever these attempts still report is not recorded here (LD-3).
    run.interrupted = None
    run.queries.clear()
    run.held = None
    run.queued = run.viewing = False
    run.blocked_turns = 0
    run.last_ticket = Ticket(0)
