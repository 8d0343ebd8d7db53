"""Count the permits of limits for all workers (SV-11).

Only the use of slow rates is recorded. A worker declares its permits at the start of each session,
and the permits of an ended session stay taken until its lease has lapsed or its worker is back.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from itertools import count
from typing import Any, cast
lazy import asyncio

from fusee.base.durations import LATEST_US
from fusee.base.limits import LIMIT_NAMES_MAX, LIMIT_SIZE_MAX, NAME_BYTES_MAX, PERMIT_REQUESTS_MAX
from fusee.engine.commands.limits import load_limits
from fusee.engine.steps.permits import LimitUse, PermitTable
from fusee.engine.steps.stored_rates import load_rates
from fusee.executor.limiter import DELAY_S_MIN
from fusee.server.session import Session, SessionError
from fusee.wire.worker_messages import EndReason, PermitsGranted
lazy from fusee.base.clock import Clock
lazy from fusee.engine.core import Core
lazy from fusee.record.kinds import LimitRule
lazy from fusee.server.leases import LeaseTable, LeaseTiming
lazy from fusee.wire import worker_messages as messages


@dataclass(slots=True, eq=False)
class _Holder:
    """The requests of one session."""

    session: Session
    rank: int
    """Higher for a later session."""
    numbers: dict[int, bool] = field(default_factory=dict[int, bool])
    """Its requests, and whether each has its permits."""


_Waiter = tuple[_Holder, int]


class PermitService:
    """The permits of one reign."""

    def __init__(
        self,
        core: Core,
        leases: LeaseTable,
        timing: LeaseTiming,
        *,
        loop: asyncio.AbstractEventLoop,
        clock: Clock,
        guarded: Callable[[Callable[[], None]], None],
    ) -> None:
        self._core = core
        self._loop = loop
        self._guarded = guarded
        self._timing = timing
        self._monotonic_ns = clock.monotonic_ns
        self._table: PermitTable[_Waiter] = PermitTable(
            self._monotonic_ns, self._on_grant, self._call_at, lambda rule, first: None
        )
        self._holders: dict[Session, _Holder] = {}
        self._ended: list[_Holder] = []
        self._ranks = count()
        self._definers: dict[str, _Holder] = {}
        """For each limit, the session whose definition applies."""
        self._timer: asyncio.TimerHandle | None = None
        self._timer_due_ns = 0
        self._undeclared = {lease.holder for lease in leases.shards if lease.holder}
        """The workers that had leases in the previous reign, and have not declared permits yet."""
        if self._undeclared:
            self._table.withhold(leases.inherited_until_ns - self._monotonic_ns())
        self._idle_table = core.permits
        core.replace_permits(cast("PermitTable[Any]", self._table))
        load_limits(core)
        load_rates(core, hashes_keys=False)

    def close(self) -> None:
        """End the reign."""
        self._core.replace_permits(self._idle_table)
        self._table.use_store(None)
        if self._timer is not None:
            self._timer.cancel()

    # ------------------------------------------------------------ messages

    def declare(self, session: Session, message: messages.DeclarePermits) -> None:
        """Take a worker's limits and its permits, in place of those of its earlier sessions."""
        if session in self._holders:
            raise SessionError(EndReason.BAD_MESSAGE, "a session declares its permits once")
        holder = self._holders[session] = _Holder(session, next(self._ranks))
        self._table.register([self._define(holder, rule) for rule in message.rules])
        for held in message.held:
            uses = self._admit(holder, held)
            holder.numbers[held.number] = True
            self._table.adopt((holder, held.number), uses)
        for earlier in [one for one in self._ended if one.session.worker_id == session.worker_id]:
            self._lapse(earlier)
        if session.worker_id in self._undeclared:
            self._undeclared.remove(session.worker_id)
            if not self._undeclared:
                self._table.end_withholding()

    def request(self, session: Session, message: messages.RequestPermits) -> None:
        """Queue a request. Raises `SessionError`."""
        holder = self._holder_of(session)
        uses = self._admit(holder, message)
        holder.numbers[message.number] = False
        self._table.request((holder, message.number), uses)

    def note_started(self, session: Session, message: messages.PermitsUsed) -> None:
        """Use up the tokens of an attempt whose function has started."""
        holder = self._holder_of(session)
        if not holder.numbers.get(message.number):
            raise SessionError(EndReason.BAD_MESSAGE, f"request {message.number} has no permits")
        self._table.started((holder, message.number))

    def take_back(self, session: Session, message: messages.ReturnPermits) -> None:
        """End a request, whether or not it was granted."""
        holder = self._holder_of(session)
        holder.numbers.pop(message.number, None)
        if not self._table.withdraw((holder, message.number)):
            self._table.release((holder, message.number))

    def _holder_of(self, session: Session) -> _Holder:
        holder = self._holders.get(session)
        if holder is None:
            raise SessionError(EndReason.BAD_MESSAGE, "a session must first declare its permits")
        return holder

    def _admit(self, holder: _Holder, message: messages.RequestPermits) -> list[LimitUse]:
        if message.number in holder.numbers:
            raise SessionError(EndReason.BAD_MESSAGE, f"permit number {message.number} is in use")
        if len(holder.numbers) >= PERMIT_REQUESTS_MAX:
            text = f"a session may have {PERMIT_REQUESTS_MAX:,} requests for permits"
            raise SessionError(EndReason.FLOODING, text)
        uses = {(r.name, key): LimitUse(self._define(holder, r), key) for r, key in message.uses}
        return list(uses.values())

    def _define(self, holder: _Holder, rule: LimitRule) -> LimitRule:
        """Check a definition. That of the newest session applies, so a deploy can change it."""
        has_sizes = 0 <= rule.size <= LIMIT_SIZE_MAX and 0 <= rule.burst <= LIMIT_SIZE_MAX
        if not (has_sizes and 0 <= rule.per_us <= LATEST_US and len(rule.name) <= NAME_BYTES_MAX):
            raise SessionError(EndReason.BAD_MESSAGE, f"the limit {rule.name[:100]!r} is not valid")
        definer = self._definers.get(rule.name)
        if definer is None or definer.session.is_ended or definer.rank < holder.rank:
            self._definers[rule.name] = holder
            self._table.redefine(rule)
        return rule

    def _on_grant(self, waiter: _Waiter) -> None:
        holder, number = waiter
        holder.numbers[number] = True
        holder.session.send(PermitsGranted(number))

    # ------------------------------------------------------------ sessions that end

    def on_ended(self, session: Session) -> None:
        """Drop the waiting requests of a session. Its functions may still be running."""
        holder = self._holders.pop(session, None)
        if holder is not None:
            for number in [number for number, has in holder.numbers.items() if not has]:
                del holder.numbers[number]
                self._table.withdraw((holder, number))
            if holder.numbers:
                self._ended.append(holder)

    def tick(self) -> None:
        """Take back the permits of leases that have lapsed."""
        oldest_ns = self._monotonic_ns() - self._timing.lapse_ns
        for holder in [one for one in self._ended if one.session.heartbeat_ns <= oldest_ns]:
            self._lapse(holder)
        if len(self._definers) > 4 * LIMIT_NAMES_MAX:  # Code may make up names without end.
            known = self._table.rule_of
            self._definers = {name: one for name, one in self._definers.items() if known(name)}

    def _lapse(self, holder: _Holder) -> None:
        self._ended.remove(holder)
        for number in holder.numbers:
            self._table.started((holder, number))  # The worker may have used its tokens.
            self._table.release((holder, number))
        holder.numbers.clear()

    # ------------------------------------------------------------ time

    def _call_at(self, due_ns: int) -> None:
        if self._timer is not None:
            if self._timer_due_ns <= due_ns:
                return
            self._timer.cancel()
        delay_s = max((due_ns - self._monotonic_ns()) / 1e9, DELAY_S_MIN)
        on_timer = partial(self._guarded, self._on_timer)
        self._timer, self._timer_due_ns = self._loop.call_later(delay_s, on_timer), due_ns

    def _on_timer(self) -> None:
        self._timer = None
        self._table.advance()
        if (due_ns := self._table.next_due_ns) is not None:
            self._call_at(due_ns)
