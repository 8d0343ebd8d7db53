"""Take each call to the owner of its shard, and its answer back to its origin (SV-9).

The server does not read these calls, and never repeats one. If a call ends without an answer, its
origin gets `Retry`, because only the origin knows how to make the second attempt take effect once.
With fleets, `IdPins` chooses among the owners of a shard.
"""

from collections.abc import Callable

import msgspec
from msgspec.structs import replace

from fusee.api.envelopes import Unread
from fusee.base.checksum import shard_of
from fusee.base.errors import FuseeError, Overloaded, RunStoreDamaged, UnknownWorkflow
from fusee.base.fleets import no_worker_in
from fusee.base.limits import (
    KIB,
    QUEUED_CALL_BYTES_MAX,
    QUEUED_CALLS_MAX,
    ROUTED_CALLS_MAX,
    SESSION_CALL_BYTES_MAX,
    SESSION_CALLS_MAX,
)
from fusee.server.lookups import size_of, state_for_call
from fusee.server.pins import IdPins
from fusee.server.session import Fleet, PendingCall, Session, SessionError
from fusee.values.failure.encode import encode_failure
from fusee.wire.body import body_decoder
from fusee.wire.calls import CallReply, ErrorReply
from fusee.wire.frame import BadFrame
from fusee.wire.worker_messages import (
    NO_WORKER,
    AdminCall,
    Answer,
    Call,
    Code,
    EndReason,
    Forget,
    Retry,
    RoutedCall,
)
lazy from fusee.base.clock import Clock
lazy from fusee.engine.runs.run_table import RunTable
lazy from fusee.server.leases import LeaseTable
lazy from fusee.server.shared_log import SharedLog

QUEUED_NS_MAX = 2_000_000_000
"""A call waits this long for an owner. Then its origin decides whether to go on waiting."""
ABANDONED_NS_MAX = 30_000_000_000
"""How long a start pins its ID after its origin has given it up. Its owner has read it by then."""
SMALL_ANSWER_BYTES = 1 * KIB
"""A larger answer is not queued for a congested origin, which asks again instead (SV-12)."""
_NO_OWNER = "the shard of this ID has no owner that takes calls; see `fusee cluster status`"
_BEHIND_STORED = "calls that were stored for this ID must be executed first; see `fusee calls list`"
_decode_reply = body_decoder(CallReply)
_encode = msgspec.msgpack.Encoder().encode


def no_worker_has(code: Code, which: str = "") -> UnknownWorkflow:
    """Return the error for a workflow version that is missing. `which` restricts the workers."""
    name = "@".join(filter(None, code))
    return UnknownWorkflow(f"no connected worker {which}has the workflow {name}; start one")


def reply_of(encoded: bytes) -> CallReply | Unread:
    """Decode the reply in a worker's answer."""
    try:
        reply: CallReply = _decode_reply(encoded)
    except BadFrame as error:
        return Unread(str(error))
    return reply


class CallRouter:
    """The calls of one reign."""

    def __init__(self, table: RunTable, log: SharedLog, leases: LeaseTable, clock: Clock) -> None:
        self._table = table
        self._log = log
        self._leases = leases
        self._clock = clock
        self._queues: dict[int, dict[PendingCall, None]] = {}
        """By lease, the calls that wait for an owner, oldest first."""
        self._fleets = leases.fleets
        self._pins = IdPins(log, leases)
        self._abandoned: dict[PendingCall, int] = {}
        """The starts that pin their IDs although nobody waits for them, each with its end."""
        self.on_waiting: Callable[[Fleet, str], None] = lambda fleet, subject: None
        """Called when a call for an ID or a workflow finds its fleet without a worker."""
        self._queued_count = self._queued_bytes = 0
        self._last_number = 0
        self.waits_for_stored: Callable[[PendingCall], bool] = lambda call: False
        """Returns whether a call must wait for the stored calls of its ID (SQ-4)."""
        self.answer_without_worker: Callable[[PendingCall], bool] = lambda call: False
        """Gets a session's call for a vacant shard, and returns whether it takes it (SV-17)."""

    # ------------------------------------------------------------ origins

    def accept(self, session: Session, message: Call) -> PendingCall | None:
        """Register a session's call, or refuse it as too much. Raises `SessionError`."""
        if message.number in session.calls:
            raise SessionError(EndReason.BAD_MESSAGE, f"call number {message.number} is in use")
        if len(session.calls) >= SESSION_CALLS_MAX:
            text = f"a session may have {SESSION_CALLS_MAX:,} unanswered calls"
            raise SessionError(EndReason.FLOODING, text)
        request = message.request
        call = PendingCall(
            session,
            message.number,
            message.workflow_id,
            request,
            message.code,
            len(request),
            message.source_id,
        )
        session.calls[call.number] = call
        session.call_bytes += call.size_bytes
        if session.call_bytes > SESSION_CALL_BYTES_MAX:
            self._refuse(call, "this connection's unanswered calls are too large")
            return None
        return call

    def lease_for(self, call: PendingCall) -> int:
        """Return the index of the lease to which a call would go. Raises `RunStoreDamaged`."""
        assert call.workflow_id is not None
        if self._fleets.is_divided:
            return self._pins.place(call)[0]
        return shard_of(call.workflow_id, self._table.shard_count)

    def route(self, call: PendingCall) -> None:
        """Send a call to the owner of its ID, or queue it until there is one."""
        assert call.workflow_id is not None
        call.shard = shard_of(call.workflow_id, self._table.shard_count)
        if self._try_send(call) or self._answer_if_vacant(call):
            return
        # A fleet without workers must leave room for the calls of the others.
        share = 2 if self._fleets.is_divided and not self._is_staffed(call) else 1
        is_full = share * self._queued_bytes + call.size_bytes > QUEUED_CALL_BYTES_MAX
        if is_full or share * self._queued_count >= QUEUED_CALLS_MAX:
            self._refuse(call, "too many calls wait for a worker")
            return
        call.queued_ns = self._clock.monotonic_ns()
        self._queues.setdefault(call.shard, {})[call] = None
        self._queued_count += 1
        self._queued_bytes += call.size_bytes

    def relay(self, call: PendingCall, worker: Session) -> None:
        """Send an operator's encrypted request to a worker, which has the key."""
        call.shard = -1
        worker.send(AdminCall(self._assign(call, worker), call.request), call.size_bytes)

    def send_to_code(self, call: PendingCall) -> None:
        """Send a call without an ID to a worker that has its code (SV-18)."""
        assert call.code is not None
        home = self._fleets.home_of(call.code[0])
        able = [one for one in home.eligible() if call.code in one.retentions_s]
        able = able or [one for one in self._leases.eligible() if call.code in one.retentions_s]
        if not able and self._fleets.is_divided and call.code in home.known_code():
            self.on_waiting(home, call.code[0])
            self.finish(call, Retry(1, False, no_worker_in(home.name), fleet=home.name))
            return
        if not able:
            self._fail(call, no_worker_has(call.code, "that can check the arguments for others "))
            return
        worker = min(able, key=lambda one: (one.is_leaving, one.is_congested, len(one.routed)))
        if worker.is_congested or len(worker.routed) >= ROUTED_CALLS_MAX:
            self._refuse(call, "the workers that have this workflow are busy")
            return
        call.shard = -1
        worker.send(RoutedCall(self._assign(call, worker), "", call.request), call.size_bytes)

    def forget(self, call: PendingCall) -> None:
        """Drop a call whose origin no longer waits. This has no effect on one that has ended."""
        if call.is_pinning and (call.code or call.source_id) and call not in self._abandoned:
            # Its start may be on its way to the log, so the ID stays pinned (FL-3).
            self._leave_origin(call)
            call.origin = lambda end: None
            self._abandoned[call] = self._clock.monotonic_ns() + ABANDONED_NS_MAX
            return
        if call.owner is not None:
            call.owner.send(Forget(call.owner_number))
        if call.cancel is not None:
            call.cancel()
        self._remove(call)

    def finish(self, call: PendingCall, end: Answer | Retry) -> None:
        """Pass the end of a call, under any number, to its origin."""
        self._remove(call)
        origin = call.origin
        if callable(origin):
            origin(end)
        elif isinstance(end, Retry):
            origin.send(replace(end, number=call.number))
        elif origin.is_congested and len(end.reply) > SMALL_ANSWER_BYTES:
            origin.send(Retry(call.number, True, "this connection reads its answers too slowly"))
        else:
            origin.send(Answer(call.number, end.reply), len(end.reply))

    # ------------------------------------------------------------ owners

    def on_answer(self, session: Session, end: Answer | Retry) -> None:
        """Take an owner's answer. One for a call that was forgotten or retried is ignored."""
        call = session.routed.get(end.number)
        if call is not None:
            self.finish(call, end)

    def on_released(self, session: Session, shard: int) -> None:
        """Let the origins retry the calls that the previous owner of a shard has not answered."""
        for call in [call for call in session.routed.values() if call.shard == shard]:
            session.send(Forget(call.owner_number))
            self.finish(call, Retry(1, True, "the shard of this ID has moved"))

    def on_ended(self, session: Session) -> None:
        """Drop the calls that a session has made, and end those that it was sent."""
        for call in list(session.calls.values()):
            self.forget(call)
        for call in list(session.routed.values()):
            self.finish(call, Retry(1, True, f"the session of worker {session.name[:200]} ended"))

    def send_queued(self, shard: int) -> None:
        """Send those of a shard's queued calls that its owner can take now."""
        if self._fleets.is_divided or self._leases.owner_of(shard) is not None:
            for call in list(self._queues.get(shard, ())):
                self._try_send(call)

    def check_queues(self, *, is_final: bool = False) -> None:
        """Send what can be sent, and give back the calls that have waited too long, or all."""
        oldest_ns = self._clock.monotonic_ns() - QUEUED_NS_MAX
        abandoned = self._abandoned
        while abandoned and next(iter(abandoned.values())) <= oldest_ns + QUEUED_NS_MAX:
            self.forget(next(iter(abandoned)))
        text = _NO_OWNER if self._leases.workers else NO_WORKER
        for shard in list(self._queues):
            self.send_queued(shard)
            for call in list(self._queues.get(shard, ())):
                if call.queued_ns > oldest_ns and not is_final:
                    break
                if self._fleets.is_divided and not self._is_staffed(call):
                    self.finish(call, self._retry_of_fleet(call))
                    continue
                why = _BEHIND_STORED if self._leases.workers and call.after_stored else text
                self.finish(call, Retry(1, False, why, self._leases.is_vacant(shard)))

    def queued_in(self, fleet: Fleet) -> int:
        """Return how many calls wait here for an owner in a fleet."""
        return sum(len(calls) for shard, calls in self._queues.items() if shard in fleet.leases)

    # ------------------------------------------------------------ fleets

    def _is_staffed(self, call: PendingCall) -> bool:
        return self._leases.fleet_at(call.shard).is_staffed

    def _place(self, call: PendingCall) -> bool:
        """Choose the lease of a call, and return whether it may go there now."""
        shard, may_go = self._pins.place(call)
        if shard != call.shard and call in (queue := self._queues.get(call.shard, {})):
            self._queues.setdefault(shard, {})[call] = queue.pop(call)
            if not queue:
                del self._queues[call.shard]
        call.shard = shard
        return may_go

    def _must_return(self, call: PendingCall) -> bool:
        """Return whether a call would wait for its fleet, and use up its origin's room (FL-7)."""
        if callable(call.origin):
            return False
        owner = self._leases.owner_of(call.shard)
        return not self._is_staffed(call) if owner is None else self._leases.is_silent(owner)

    def _retry_of_fleet(self, call: PendingCall) -> Retry:
        fleet, is_vacant = self._leases.fleet_at(call.shard), self._leases.is_vacant(call.shard)
        if is_vacant and call.code is not None and self._is_unknown(call.code[0], fleet):
            text = f"no fleet has the workflow {call.code[0][:200]!r}; start a worker that has it"
            return Retry(1, False, text, is_vacant, fleet.name, is_unknown=True)
        # The start of a workflow that this fleet lacks waits for a move, and not for this fleet.
        if call.code is None or any(name == call.code[0] for name, _ in fleet.known_code()):
            self.on_waiting(fleet, call.workflow_id or "")
        return Retry(1, False, no_worker_in(fleet.name), is_vacant, fleet.name)

    def _is_unknown(self, workflow: str, fleet: Fleet) -> bool:
        """Return whether the default fleet gets a start only because no fleet has its workflow."""
        if fleet is not self._fleets.default or not self._leases.workers:
            return False
        return all(name != workflow for one in self._fleets for name, _ in one.known_code())

    # ------------------------------------------------------------ one call

    def _try_send(self, call: PendingCall) -> bool:
        """Send a call, or end it. Return False if it must wait."""
        if self._fleets.is_divided:
            try:
                if not self._place(call):
                    return False
            except RunStoreDamaged as error:
                self._fail(call, error)
                return True
            if self._must_return(call):
                if not self._answer_if_vacant(call):
                    self.finish(call, self._retry_of_fleet(call))
                return True
        owner, code = self._leases.owner_of(call.shard), call.code
        lacks_code = code is not None and (owner is None or code not in owner.code)
        if code is not None and lacks_code and self._leases.moves_for(call.shard, code):
            return False
        if owner is None or owner.is_congested or len(owner.routed) >= ROUTED_CALLS_MAX:
            return False
        if self.waits_for_stored(call):
            return False
        assert call.workflow_id is not None
        try:
            state = state_for_call(self._table, call.workflow_id)
        except RunStoreDamaged:
            state = None  # The owner's look-up reports it, unless the owner has the run.
        self._log.note_state(call.workflow_id, state)
        self._dequeue(call)
        number, is_from_operator = self._assign(call, owner), callable(call.origin)
        routed = RoutedCall(number, call.workflow_id, call.request, state, is_from_operator)
        owner.send(routed, call.size_bytes + size_of(state))
        call.request = b""
        if self._fleets.is_divided:
            self._pins.add(call, owner.fleet)
        return True

    def _answer_if_vacant(self, call: PendingCall) -> bool:
        is_vacant = not callable(call.origin) and self._leases.is_vacant(call.shard)
        if is_vacant and not self.waits_for_stored(call) and self.answer_without_worker(call):
            self._dequeue(call)
            return True
        return False

    def _assign(self, call: PendingCall, owner: Session) -> int:
        self._last_number += 1
        call.owner, call.owner_number = owner, self._last_number
        owner.routed[call.owner_number] = call
        return call.owner_number

    def _refuse(self, call: PendingCall, why: str) -> None:
        self._fail(call, Overloaded(f"{why}; nothing was done, so try again later"))

    def _fail(self, call: PendingCall, error: FuseeError) -> None:
        self.finish(call, Answer(1, _encode(ErrorReply(encode_failure(error)))))

    def _leave_origin(self, call: PendingCall) -> None:
        origin = call.origin
        if not callable(origin) and origin.calls.get(call.number) is call:
            del origin.calls[call.number]
            origin.call_bytes -= call.size_bytes

    def _remove(self, call: PendingCall) -> None:
        self._leave_origin(call)
        if call.is_pinning:
            self._pins.remove(call)
            self._abandoned.pop(call, None)
        if call.owner is not None:
            del call.owner.routed[call.owner_number]
        call.owner = call.cancel = None
        self._dequeue(call)

    def _dequeue(self, call: PendingCall) -> None:
        queue = self._queues.get(call.shard)
        if queue is not None and call in queue:
            del queue[call]
            self._queued_count -= 1
            self._queued_bytes -= call.size_bytes
            if not queue:
                del self._queues[call.shard]
