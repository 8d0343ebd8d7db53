"""React when a replica becomes the primary or a backup, and connect it to the group's calls."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from fusee.base.clock import FOREVER_NS
from fusee.base.errors import EngineStopped, NotPrimary, RunStoreDamaged
from fusee.base.limits import HANDOVER_GRACE_S
from fusee.base.logging import logger
from fusee.client.forwarded_handler import ForwardedRequestHandler
from fusee.client.outcome_forwarder import OutcomeForwarder
from fusee.client.router import RequestRouter
from fusee.client.start_check import KnownCode
from fusee.engine.commit_log import BackupRole, GroupCommitLog, PrimaryRole
from fusee.engine.residency.crash_loop import CrashLoopGuard, TrialStart
from fusee.engine.residency.stall_reports import StalledReign
from fusee.engine.roles import Roles
from fusee.runtime.backends.handover import Handover
lazy from fusee.engine.projection.recovery import Recovery
lazy from fusee.engine.runs.run_index import RunIndex
lazy from fusee.executor.attempt import Attempt
lazy from fusee.executor.lag_admission import MeasureLag
lazy from fusee.node.admin.handover import HandoverCallback
lazy from fusee.node.quiescence import QuiesceCallback
lazy from fusee.runtime.parts import EngineParts
lazy from fusee.wire.calls import CallTransport

LOGGER = logger("fusee")


@dataclass(frozen=True, slots=True)
class Membership:
    """What a `RoleController` needs from the node of its replica."""

    log: GroupCommitLog
    fold: Recovery
    """Applies the log's committed batches to the run table while this replica is a backup."""
    calls: CallTransport
    name: str
    """The name of this replica, for messages."""
    on_handover: Callable[[HandoverCallback], None]
    """Sets the function that takes an operator's request for a handover."""
    is_store_going: Callable[[], bool] = lambda: False
    """Whether the run store is being replaced by another replica's (C-17)."""
    measure_lag: MeasureLag | None = None
    """Measures how late the node's thread runs; None where the node has no thread (ST-10)."""
    withhold_permits_ns: int = 0
    """For how long a new primary hands out no permit of a limit (LM-4)."""
    on_quiesce: Callable[[QuiesceCallback], None] = lambda callback: None
    """Sets the function that lets the running steps finish before an epoch ends (HO-6)."""
    stalled_reign: Callable[[], int] = lambda: -1
    """Returns the last reign that has ended because the node's thread stood still (CL-5)."""
    note_closing: Callable[[], None] = lambda: None
    """Tells the node that this replica is closing, and is therefore no successor (GN-20)."""
    follows_hang: Callable[[], bool] = lambda: False
    """Whether the previous primary has handed over because its application hung (PG-8)."""


class RoleController:
    """The `Controller` of a replica: it follows the group, or leads it and executes the runs."""

    def __init__(self, parts: EngineParts, membership: Membership) -> None:
        core, loop, runner = parts.core, parts.loop, parts.runner
        self.local = parts.create_dispatcher(self._check_takes_calls, membership.log.confirm)
        self.roles = self._create_roles(parts, membership)
        self._core = core
        self._loop = loop
        self._runner = runner
        self._withhold_permits_ns = membership.withhold_permits_ns
        self._ticks = parts.ticks
        self._wake = wake = parts.pump.wake
        self._check_usable = parts.check_usable
        self._stalled_reign = membership.stalled_reign
        self._log = membership.log
        self._is_closing = False
        self._note_closing = membership.note_closing
        self._follows_hang = membership.follows_hang
        self._reign, self._led_us = 0, 0
        """The latest reign of this replica, and when its engine began to lead in it."""
        self._trials: dict[tuple[str, int], TrialStart] = {}
        self._is_store_going = membership.is_store_going
        self._damaged: RunIndex | None = None
        """A damaged store. The engine stops following until it has been replaced (C-17)."""
        handler = ForwardedRequestHandler(
            self.local,
            lambda: self.roles.takes_calls,
            self._known_code(parts),
            membership.calls,
            replica=membership.name,
        )
        self.router = RequestRouter(
            self.local, self.roles, membership.calls, handler, loop, parts.check_usable
        )
        clock = parts.environment.clock
        self.handover = Handover(self.local, self.roles, membership.log, runner, loop, clock)
        self.forwarder = OutcomeForwarder(core, self.roles, self.router.forward_outcomes, loop)
        if membership.measure_lag is not None:
            runner.admit_by_lag(membership.measure_lag)
        membership.on_handover(self.handover.request_handover)
        membership.on_quiesce(self.handover.quiesce)
        membership.log.follow(self.change_role, lambda op: wake())

    def _known_code(self, parts: EngineParts) -> KnownCode | None:
        return KnownCode(parts.core, parts.registry, parts.config.accept_unknown_workflows)

    def _create_roles(self, parts: EngineParts, membership: Membership) -> Roles:
        return Roles(parts.scheduler, membership.log, membership.fold)

    @property
    def leads(self) -> bool:
        """See `Controller.leads`."""
        return self.roles.leads

    @property
    def folded_op(self) -> int:
        """See `Controller.folded_op`."""
        return self.roles.folded_op

    def after_iteration(self) -> None:
        """On a backup, tick the services after every iteration."""
        if self._core.draining:
            # A backup iterates only to fold batches, and its store reads them from the same cache.
            self._ticks.make_due()

    async def drain(self, drain_s: float) -> None:
        """Hand over if this replica is the primary, then wait for the step functions.

        A later call hands over again, in case this replica has been elected since.
        """
        if self._is_closing and not self.roles.leads:  # A closing engine never begins to lead.
            self._log.hand_over(None, lambda: None)
        self._is_closing = True
        deadline = self._loop.time() + drain_s
        self._note_closing()
        # Only half of the time, because all runs of the group wait for the handover (HO-3).
        await self.handover.leave(drain_s / 2)
        await self._runner.idle(deadline - self._loop.time())

    async def send_outcomes(self, timeout_s: float) -> None:
        """Do nothing: a closing replica forwards no outcomes."""

    def change_role(self, role: PrimaryRole | BackupRole) -> None:
        """Become the primary or a backup. Called in order with the commits."""
        has_led, was_replaced = self.roles.leads, self.roles.is_replaced
        running = [attempt for attempt in self._runner.running if not attempt.is_lost]
        stalled = self._stall() if self.roles.takes_calls else None
        self.roles.stalled_steps = None if stalled is None else stalled.ended
        if isinstance(role, PrimaryRole):
            self._reign = role.reign
        ended = self.roles.change(role)
        if self.roles.is_replaced and not was_replaced:
            LOGGER.diagnose(
                "replica-replaced",
                "this replica was replaced or removed: its calls fail, and the other replicas will"
                " refuse it. Once the group has a primary, shut it down for good",
            )
        if has_led:
            self.local.fail_waiters(self._not_primary())
            self.forwarder.deposed(ended, running, stalled)
            if self._withhold_permits_ns and (limited := self._limited_attempts()):
                delay_s = self._withhold_permits_ns / 1e9
                self._loop.call_later(delay_s, self._warn_of_overruns, limited)
        self.router.role_changed()
        self._wake()

    def _limited_attempts(self) -> list[Attempt]:
        """Return the attempts whose functions run here under a concurrency limit."""
        local = (one for one in self._runner.running if one.has_permits and not one.task.pool)
        return [
            one
            for one in local
            if any(not rule.per_us for rule, _ in one.task.call.options.limits or ())
        ]

    def _warn_of_overruns(self, attempts: list[Attempt]) -> None:
        """Warn of the functions that have outlasted the next primary's wait (LM-4)."""
        if self.roles.leads or self._runner.closing:
            return
        for attempt in attempts:
            if attempt.has_permits:
                LOGGER.diagnose(
                    "step-outlives-engine",
                    "step '%s' of run %s still runs on this former primary, so the new one may"
                    " exceed its limit; make the function stop when it is cancelled",
                    attempt.task.name,
                    attempt.task.run_key,
                    run_key=attempt.task.run_key,
                )

    def _stall(self) -> StalledReign | None:
        """Describe the reign that is ending, if a stall has ended it."""
        if self._stalled_reign() != self._reign:
            return None
        return StalledReign(self._reign, self._led_us, self._core.log.now_us(), self._trials, [])

    def follow(self, *, is_slowed: bool) -> None:
        """On a backup, fold the committed batches. After an election, lead once they are folded."""
        index = self._core.table.index
        if self.roles.leads or index is self._damaged:
            return
        try:
            if self.roles.catch_up(is_slowed=is_slowed):
                self._wake()
        except RunStoreDamaged as error:
            if not self._is_store_going():
                raise
            # Stopping would also stop the node before that store arrives, on every restart.
            self._damaged = index
            LOGGER.error(
                "this replica waits for the run store of another one, because its own is damaged:"
                " %s",
                error,
            )
            # A reign that has begun only in part must take no call and record nothing (RS-42).
            self.step_down()
            return
        if self.roles.leads:
            self._led_us, guard = self._core.log.now_us(), self._core.crash_guard
            self._trials = guard.stall_trials if isinstance(guard, CrashLoopGuard) else {}
            if isinstance(guard, CrashLoopGuard) and self._follows_hang():
                for shard in range(self._core.table.shard_count):
                    guard.note_hangs(shard, is_explained=True, hangs=())
            self._withhold_permits()
            self.forwarder.deliver()
            self.router.role_changed()

    def _withhold_permits(self) -> None:
        """Give the previous primary the time to notice its end and stop its functions (LM-4)."""
        table = self._core.table
        has_others = self._core.log.may_act_until_ns < FOREVER_NS
        has_runs = table.index.last_number or next(table.in_memory(), None) is not None
        if has_others and has_runs and self._withhold_permits_ns:
            self._runner.permits.withhold(self._withhold_permits_ns)

    def step_down(self) -> bool:
        """Begin a handover if this is the primary; return whether it is a backup now (RS-20)."""
        if self.roles.takes_calls:
            self.handover.request_handover(None, HANDOVER_GRACE_S, _ignore_cut_off)
        return not self.roles.leads

    def _check_takes_calls(self) -> None:
        """Raise unless this engine is open and may execute requests itself."""
        self._check_usable()
        if not self.roles.takes_calls:
            raise self._not_primary()

    def stop(self, error: EngineStopped) -> None:
        """See `Controller.stop`."""
        self.local.stop(error)
        self.handover.stop()
        self.forwarder.stop()
        self.router.stop(error)

    def _not_primary(self) -> NotPrimary:
        if self.roles.is_leaving:
            return NotPrimary("this replica is handing over the lead")
        primary = self.roles.primary
        who = "no replica leads yet" if primary is None else f"the replica in slot {primary} leads"
        return NotPrimary(f"{who}; this one follows", primary)


def _ignore_cut_off(cut_off: object) -> None:
    """No operator waits for the list of functions that were cut off; they are in the log."""
