"""What the engine does when its replica becomes the primary or a backup.

    as a backup        apply committed batches in order; run no code and answer no call
    becoming primary   apply the batches before the new reign, then take calls and wake the runs
    when deposed       undo the undecided groups in one call, then continue as a backup

A deposed engine equals one that was rebuilt from the committed log (LD-2, V-12). A backup gets only
committed batches (E-1), and may lag behind them until it is elected (E-3).
"""

from collections.abc import Sequence

from fusee.base.checksum import NO_HASH
from fusee.base.ids import OpNumber, Ticket
from fusee.engine.commit_log import AtomicGroup, BackupRole, GroupCommitLog, PrimaryRole
from fusee.engine.runs.lifecycle import detach, unwind_some
from fusee.engine.runs.run_state import RunState
from fusee.engine.runs.run_table import DamagedTable, RunTable
from fusee.engine.served_builds import forget_unless_served
from fusee.engine.steps.outcome_transfer import (
    collect_uncommitted,
    ended_positions,
    pending_attempts,
    transferable,
)
from fusee.engine.turns.inbox import record_inbox
from fusee.record.group import CLOSES, DELETES, DISMISSAL_MARKS, ITEMS, OUTBOX, STARTS, decode_group
lazy from fusee.engine.core import Core
lazy from fusee.engine.projection.recovery import Recovery
lazy from fusee.engine.runs.run_index import RunIndex
lazy from fusee.engine.scheduler import RunScheduler
lazy from fusee.wire.calls import StepAttempt, StepOutcome

FOLD_BYTES_MAX = 1 << 20
"""How much one `catch_up` applies. This takes a few milliseconds of the application's loop."""
UNWOUND_MAX = 20
"""How many programs one `catch_up` unwinds after a deposition, at 0.1 ms each."""
RUNS_READ_MAX = 50
"""How many active runs one `catch_up` reads from the store after the engine has opened."""
DUES_READ_MAX = 200
"""For how many runs one `catch_up` reads the due times after a deposition."""


class Roles:
    """Connects an engine to a replicated log. The engine starts as a backup."""

    def __init__(self, scheduler: RunScheduler, log: GroupCommitLog, fold: Recovery) -> None:
        core = scheduler.core
        assert fold.table is core.table, "batches are applied to the engine's own table"
        assert fold.dues is not None, "a possible primary tracks due times"
        self.leads = False
        self.is_leaving = False
        """This replica is the primary and its reign is ending, so no new work starts (HO-1)."""
        self.primary: int | None = None
        """The primary's slot; None if it is unknown, or if it is this replica."""
        self.is_replaced = False
        """Another replica has taken this one's slot."""
        self.stalled_steps: list[StepAttempt] | None = None
        """If a list, the next deposition adds the steps whose end it has not committed (CL-5)."""
        self._core = core
        self._scheduler = scheduler
        self._log = log
        self._fold = fold
        self._dues = fold.dues
        self._awaited: PrimaryRole | None = None
        """The reign that begins once all earlier batches are applied."""
        self._taken_op: int | None = None
        """The applied op of the last run store that another replica sent."""
        core.end_reign()

    @property
    def folded_op(self) -> OpNumber:
        """The last applied batch. On a primary, the last batch before its reign."""
        return OpNumber(self._fold.op)

    def storable_op(self) -> OpNumber:
        """Return the last batch that the run store may apply (RS-1, C-2)."""
        known_op = self._log.committed_op if self.leads else self.folded_op
        return min(known_op, self._log.whole_op)

    @property
    def takes_calls(self) -> bool:
        """Whether this replica answers calls. Otherwise they wait, or go to the primary."""
        return self.leads and not self.is_leaving

    def leave(self) -> None:
        """Start no new work, because the reign is about to end. Only a deposition ends this.

        Step outcomes that still wait for a turn are recorded (DR-9).
        """
        assert self.leads, "only the primary can hand over"
        if self._core.crash_guard is not None:
            self._core.crash_guard.end_trials()
        self.is_leaving = self._core.draining = True
        self._core.requeue_replays()
        # Every run with an outcome in its inbox is in the ready queue.
        for run in self._core.ready:
            if run.is_open:
                record_inbox(self._core, run)

    def change(self, role: PrimaryRole | BackupRole) -> list[StepOutcome]:
        """Take a new role. A deposed engine has undone its undecided groups when this returns.

        After a deposition, returns the outcomes of finished steps that were not committed.
        """
        if isinstance(role, PrimaryRole):
            assert not self.leads, "one reign ends before the next begins"
            self._awaited, self.primary = role, None
            return []
        self._awaited, self.is_replaced = None, role.is_replaced
        self.primary = None if role.is_replaced else role.primary
        return self._become_backup() if self.leads else []

    def catch_up(self, *, is_slowed: bool = False) -> bool:
        """On a backup, apply a bounded amount of committed batches; return whether more work is
        left.

        While the run store lags (`is_slowed`), only a replica that was elected applies any (RS-25).
        Raises `DamagedTable` if a batch contradicts the run table, which stops the replica (E-4).
        """
        if self.leads or self._core.closing:
            return False
        fold = self._fold
        awaited = self._awaited
        waits = is_slowed and awaited is None
        batches = () if waits else self._log.read(OpNumber(fold.op + 1), FOLD_BYTES_MAX)
        for batch in batches:
            if awaited is not None and batch.op >= awaited.start_op:
                break  # A mark batch that the node has already written in the new reign.
            fold.apply(batch)
        if awaited is not None and fold.op >= awaited.start_op - 1:
            self._check_store(awaited)
            self._become_primary()
            return False
        is_unwound = not unwind_some(self._core, UNWOUND_MAX)
        self._scheduler.load_stored_runs(RUNS_READ_MAX)
        is_back = not self._scheduler.has_stored_runs
        has_more = bool(batches and self._log.read(OpNumber(fold.op + 1), 1))
        return self._dues.read(DUES_READ_MAX) or has_more or not is_unwound or not is_back

    def switch_store(self, index: RunIndex) -> None:
        """Start again from another replica's store: no log reaches back to this one's (C-13)."""
        assert not self.leads, "a primary never replaces its store"
        self._scheduler.replace_store(index)
        self._fold.op = self._taken_op = index.applied_op
        self._dues.begin(())

    # ------------------------------------------------------------ the two changes

    def _check_store(self, reign: PrimaryRole) -> None:
        """Raise if the store's last batch is one that the group has since discarded (V-14)."""
        op, index = self._fold.op, self._core.table.index
        if op == self._taken_op:
            return  # That batch is committed, and may even be a mark batch of this reign.
        if op < reign.start_op:
            if op != index.applied_op or index.applied_hash == NO_HASH:
                return
            found = self._log.read(OpNumber(op), 1)
            if not found or found[0].hash == index.applied_hash:
                return
        raise DamagedTable(f"the run store has applied a batch {op} that is not in the group's log")

    def _become_primary(self) -> None:
        """Become the primary: take calls now, and replay the inherited runs gradually."""
        core, dues = self._core, self._dues
        # Programs are left only right after a deposition. A run must not have two.
        unwind_some(core, len(core.detached))
        while self._scheduler.has_stored_runs:
            self._scheduler.load_stored_runs(RUNS_READ_MAX)
        while dues.read(DUES_READ_MAX):
            pass
        self._awaited = None
        self.leads = True
        core.begin_reign()
        self._scheduler.begin_reign(dues)
        dues.end()
        forget_unless_served(core, core.build)

    def _become_backup(self) -> list[StepOutcome]:
        """Become a backup: undo the undecided groups, and stop all code and step functions."""
        core = self._core
        self.leads = self.is_leaving = False
        core.end_reign()
        self._scheduler.end_reign()
        if core.meter is not None:
            core.meter.end_reign()
        undecided = self._log.take_undecided()
        uncommitted = collect_uncommitted(core, undecided)
        ended = {} if self.stalled_steps is None else ended_positions(core, undecided)
        in_memory = [run for run in core.table.in_memory() if isinstance(run, RunState)]
        for run in [*in_memory, *core.ready]:  # Copies for queries are in no table.
            _reset_to_records(core, run)
        core.table.awaited.clear()
        core.ready.clear()
        core.starting.clear()
        core.steps.cut_off()
        undo_groups(core.table, undecided)
        for run in core.table.open_runs():
            run.parked_op = min(run.parked_op, self._log.committed_op)
        self._fold.op = self._log.committed_op
        self._dues.begin(core.table.open_runs())
        if self.stalled_steps is not None:
            for run, positions in ended.items():
                self.stalled_steps += pending_attempts(
                    run, positions, with_completions=True
                ).values()
        return transferable(uncommitted)


def _reset_to_records(core: Core, run: RunState) -> None:
    """Reduce a run to its records, dropping all state that belongs to the ended reign."""
    run.timers.clear()
    detach(core, run)
    run.in_flight = {}  # Late results of these attempts are not recorded here (LD-3).
    run.interrupted = None
    run.heartbeats = run.completions = run.begun = None
    run.queries = ()
    run.updates = None
    core.table.end_hold(run)
    run.links = run.streams = run.writers = None
    run.queued = run.viewing = False
    run.blocked_turns = 0
    run.last_ticket = Ticket(0)


def undo_groups(table: RunTable, undecided: Sequence[AtomicGroup]) -> None:
    """Remove groups from the table. `undecided` lists them oldest first.

    Groups are undone newest first, so each is the last of its run. An undone start removes the run,
    and an undone end reopens it. The undo must be exact: the next primary may keep any of these
    groups, which then arrive again as committed batches (LD-2).
    """
    for atomic in reversed(undecided):
        for _, encoded in reversed(atomic):
            _undo_group(table, encoded)


def _undo_group(table: RunTable, encoded: bytes) -> None:
    group = decode_group(encoded)
    if group.marks & DELETES:
        return  # A deletion changes the table only when it commits (RS-15).
    if group.marks == ITEMS:
        return  # Readers get items only when they commit (IT-3).
    if group.marks in DISMISSAL_MARKS:
        return  # A dismissal changes only the store (RS-50).
    if group.marks == OUTBOX:
        table.sending[group.workflow_id, group.ordinal] = None
        return
    run = table.find(group.workflow_id, group.ordinal)
    assert isinstance(run, RunState), "a run stays whole until its end is committed"
    records = run.groups.pop()
    assert records == bytes(group.records), f"run {run.key} ends with another group"
    if group.marks & CLOSES:
        table.undo_close(run)
        table.sending.pop((group.workflow_id, group.ordinal), None)
    if group.marks & STARTS:
        assert not run.groups, "a run begins with its start"
        table.undo_start(run)
    else:
        run.read_parked()
