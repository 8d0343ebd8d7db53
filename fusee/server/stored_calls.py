"""Keep the starts and signals of clients that do not wait for a worker, and have them executed.

    stored ──committed──> waiting ──first of its ID──> sent ──executed──> deleted
                             ^──── no answer, or a temporary error ──┴──refused──> kept

A start in a queue also waits for the earlier starts of its lane. Memory has only the number, the
size, the workflow and the lane of each waiting call. The log has the rest (SQ-1 to SQ-8).
"""

import asyncio
from collections import Counter, deque
from dataclasses import dataclass, field
from functools import partial
from heapq import heappop, heappush
from itertools import islice, takewhile
from sys import intern

import msgspec
from msgspec.structs import replace

from fusee.api.encryption import KEY_NEEDED
from fusee.api.requests import (
    ChangeStoredCallRequest,
    ExecuteStoredRequest,
    ListStoredCallsRequest,
    StoreCallRequest,
    StoredOutcome,
)
from fusee.base.checksum import shard_of
from fusee.base.durations import instant
from fusee.base.errors import KeyMissing, Overloaded, RunStoreDamaged
from fusee.base.format_levels import OLDEST_LEVEL
from fusee.base.limits import MIB
from fusee.base.logging import logger
from fusee.base.worker_report import StuckCalls
from fusee.client.deferred_starts import holds_lane
from fusee.client.forwarding import value_of
from fusee.engine.commands.start import storage_full_error
from fusee.engine.encryption.policy import has_marker
from fusee.engine.encryption.stored_keys import newest_key_id
from fusee.engine.runs.hidden_runs import hidden_groups
from fusee.engine.runs.run_table import REFUSED_CALLS_ID, WAITING_CALLS_ID
from fusee.engine.stored_calls import StoredCallInfo, find_call, hidden_id_of, read_calls
from fusee.record.group import encode_deletion
from fusee.record.kinds import CallStored
from fusee.server.routing import CallRouter, reply_of
from fusee.server.session import Fleet, PendingCall, printable
from fusee.server.stored_lanes import StoredLanes
from fusee.wire.worker_messages import Answer, Retry
lazy from fusee.base.ids import Ticket
lazy from fusee.runtime.parts import EngineParts
lazy from fusee.server.keys import KeyInUse
lazy from fusee.server.leases import LeaseTable
lazy from fusee.server.shared_log import SharedLog

LOGGER = logger("fusee.server")
WAITING_MAX, WAITING_BYTES_MAX = 100_000, 1024 * MIB
UNSTAFFED_SHARE = 0.9
"""Calls for fleets without workers may fill only this much, so that the other fleets go on."""
REFUSED_MAX, REFUSED_RETENTION_S = 100_000, 30 * 86_400
SENT_MAX, SENT_BYTES_MAX = 32, MIB
"""How many calls of one lease are with its owner. One call may exceed the size."""
LOADED_MAX = 500
"""How many calls a new primary reads in one iteration of its loop."""
PAUSE_NS_MIN, PAUSE_NS_MAX = 1_000_000_000, 60_000_000_000
STUCK_NS = 60_000_000_000
"""A call that has failed for less than this may only be waiting for the end of a deploy."""
_encode = msgspec.msgpack.Encoder().encode


_Call = tuple[int, int, str]
"""The number and the size of a call, and the workflow that it starts, or ""."""


@dataclass(slots=True)
class _Line:
    """The waiting calls of one workflow ID."""

    calls: deque[_Call] = field(default_factory=deque[_Call])
    """Oldest first."""
    shard: int = 0
    """The index of the lease in whose window the first is sent."""
    may_have_begun: bool = False
    """Whether a worker may have executed the first."""
    is_sent: bool = False
    """Whether the first is with a worker, or its deletion is under way."""
    is_behind_lane: bool = False
    """Whether the first waits for an earlier start of its lane."""
    pause_ns: int = 0
    error: str = ""
    """The temporary error of the first."""


class StoredCalls:
    """The stored calls during one reign."""

    def __init__(
        self,
        parts: EngineParts,
        log: SharedLog,
        leases: LeaseTable,
        router: CallRouter,
        key: KeyInUse,
    ) -> None:
        self._core = parts.core
        self._clock = parts.environment.clock
        self._log = log
        self._leases = leases
        self._router = router
        self._key = key
        self._key_of_data: str | None = None
        self._lines: dict[str, _Line] = {}
        self._ends: dict[str, asyncio.Event] = {}
        """By ID, what a reader of a stream waits for: the end of the first call."""
        self._lanes = StoredLanes()
        self._ready: dict[int, dict[str, None]] = {}
        """By lease, the IDs whose first call can be sent."""
        self._paused: list[tuple[int, str]] = []
        """A heap of the IDs that wait after a temporary error, each with the end of its pause."""
        self._failing_since_ns: dict[str, int] = {}
        """The IDs whose first call has failed for another cause than lack of room, oldest first."""
        self._without_workers_ns = self._clock.monotonic_ns()
        """When the server last had no worker."""
        self._sent: Counter[int] = Counter()
        self._sent_bytes: Counter[int] = Counter()
        self.count = self._size_bytes = self.refused_count = 0
        self.loaded = asyncio.Event()
        self.is_loaded = False
        self._unread = read_calls(parts.core.table, is_refused=False)
        self._is_closed = False
        router.waits_for_stored = self._is_behind
        self.load_some()

    def close(self) -> None:
        """Send nothing more, because the reign has ended."""
        self._is_closed = True
        self.loaded.set()

    # ------------------------------------------------------------ a new primary

    def load_some(self) -> None:
        """Read the next calls that an earlier primary has left. Raises `RunStoreDamaged`."""
        found = list(islice(self._unread, LOADED_MAX))
        for number, call in found:
            line = self._lines.setdefault(call.workflow_id, _Line(may_have_begun=True))
            line.calls.appendleft(_entry_of(number, call))
            self._lanes.add(call.lane, number, call.workflow_id, is_oldest=True)
            self._count(1, len(call.call))
        if len(found) == LOADED_MAX:
            self._core.wake()
            return
        self.is_loaded = True
        self.loaded.set()
        for workflow_id in sorted(self._lines, key=lambda one: self._lines[one].calls[0]):
            self._offer(workflow_id)

    # ------------------------------------------------------------ clients and operators

    def check(self, request: StoreCallRequest) -> None:
        """Raise `StorageFull`, `Overloaded` or `KeyMissing` if a call must not be acknowledged."""
        # A repeated start may be stored already, and a refusal would say that it is not.
        if self._core.storage_full and request.version is not None and not request.is_retry:
            raise storage_full_error()
        fullness = max(
            (self.count + 1) / WAITING_MAX,
            (self._size_bytes + len(request.call)) / WAITING_BYTES_MAX,
        )
        if fullness > 1 or (fullness > UNSTAFFED_SHARE and self._lacks_workers(request)):
            raise Overloaded(
                f"{self.count:,} stored calls with {self._size_bytes:,} bytes wait for a worker,"
                " and the server keeps no more; nothing was done. See `fusee calls list`"
            )
        if not request.key_ids:
            if has_marker(self._core):
                raise KeyMissing(KEY_NEEDED)
            return
        if not self._key.key_id and self._key_of_data is None:
            self._key_of_data = newest_key_id(self._core.table)
        in_use = self._key.key_id or self._key_of_data
        if in_use and in_use not in request.key_ids:
            text = f"the workers encrypt with key {in_use}, which this client lacks"
            raise KeyMissing(f"{text}; give it their key file", in_use)

    def _lacks_workers(self, request: StoreCallRequest) -> bool:
        leases, workflow = self._leases, "" if request.version is None else request.name
        if not leases.fleets.is_divided:
            return False
        return not leases.fleet_at(self._lease_for(request.workflow_id, workflow)).is_staffed

    def store(self, request: StoreCallRequest) -> Ticket:
        """Append a client's call."""
        call = CallStored(
            self._core.log.now_us(),
            request.workflow_id,
            request.name,
            request.version,
            request.call,
            is_encrypted=bool(request.key_ids),
            is_repeat=request.is_retry,
            lane=request.lane,
        )
        return self._append_waiting(call, [])

    def change(self, request: ChangeStoredCallRequest) -> bool:
        """Append the retry or the deletion of a call, and return whether the call exists."""
        number, is_refused = request.number, request.is_refused
        call = find_call(self._core.table, number, is_refused=is_refused)
        if call is None:
            return False
        deletion = _deletion(number, is_refused=is_refused)
        if request.retries:
            again = replace(call, at_us=self._core.log.now_us(), is_repeat=True, refusal="")
            self._append_waiting(again, [deletion])
        else:
            ticket = self._log.append_own_groups([deletion])
            if not is_refused:
                self._core.gate.when(ticket, self._on_discarded, (call, number))
        return True

    def _on_discarded(self, discarded: tuple[CallStored, int]) -> None:
        call, number = discarded
        workflow_id, entry = call.workflow_id, _entry_of(number, call)
        line = self._lines.get(workflow_id)
        if line is None or entry not in line.calls:
            return
        if line.calls[0] != entry:
            line.calls.remove(entry)
            self._count(-1, -len(call.call))
            self._leave_lane(number)
        elif not line.is_sent:
            self._ready.get(line.shard, {}).pop(workflow_id, None)
            self._paused = sorted(one for one in self._paused if one[1] != workflow_id)
            self._on_ended(workflow_id)

    def describe(self, request: ListStoredCallsRequest) -> list[StoredCallInfo]:
        """Return a page of the calls, newest first."""
        found = read_calls(self._core.table, is_refused=request.is_refused, before=request.before)
        return [
            StoredCallInfo(
                number,
                instant(self._core.corrections.real_us(call.at_us)),
                call.workflow_id,
                _kind_of(call),
                call.name,
                call.refusal or self._error_of(number, call),
            )
            for number, call in islice(found, request.limit)
        ]

    def stuck(self) -> StuckCalls | None:
        """Return the calls that keep failing although workers are connected, if any (SQ-8)."""
        latest_ns = self._clock.monotonic_ns() - STUCK_NS
        if not self._leases.workers or self._without_workers_ns > latest_ns:
            return None
        since_ns = self._failing_since_ns
        stuck = list(takewhile(lambda one: since_ns[one] <= latest_ns, since_ns))
        if not stuck:
            return None
        return StuckCalls(len(stuck), stuck[0], printable(self._lines[stuck[0]].error))

    def _error_of(self, number: int, call: CallStored) -> str:
        line = self._lines.get(call.workflow_id)
        return line.error if line is not None and line.calls[0][0] == number else ""

    def _append_waiting(self, call: CallStored, others: list[tuple[str, bytes]]) -> Ticket:
        last = self._log.last_ordinal(WAITING_CALLS_ID)
        (group,) = hidden_groups(WAITING_CALLS_ID, last, [call], [], OLDEST_LEVEL)
        ticket = self._log.append_own_groups([(WAITING_CALLS_ID, group), *others])
        self._count(1, len(call.call))
        stored = call.workflow_id, _entry_of(last + 1, call), call.lane
        self._core.gate.when(ticket, self._on_stored, stored)
        return ticket

    def _on_stored(self, stored: tuple[str, _Call, int]) -> None:
        workflow_id, entry, lane = stored
        line = self._lines.setdefault(workflow_id, _Line())
        line.calls.append(entry)
        if holds_lane(line.error):
            self._lanes.add(lane, entry[0], workflow_id)
        if len(line.calls) == 1:
            self._offer(workflow_id)

    def _count(self, count: int, size_bytes: int) -> None:
        self.count += count
        self._size_bytes += size_bytes

    async def wait_for_earlier(self, call: PendingCall, workflow_id: str) -> None:
        """Wait while a call that is not routed is behind the stored calls of an ID (SQ-4)."""
        while not self._is_closed and self._is_behind(call, workflow_id):
            if self.is_loaded:
                await self._ends.setdefault(workflow_id, asyncio.Event()).wait()
            else:
                await self.loaded.wait()

    def _is_behind(self, call: PendingCall, workflow_id: str = "") -> bool:
        """Return whether a client's call must wait for calls that were stored before it (SQ-4)."""
        if callable(call.origin) or call.origin.takes_shards:
            return False  # A stored call may itself wait for an operator, or for another run.
        if not self.is_loaded:
            return True
        line = self._lines.get(call.workflow_id or workflow_id)
        if line is None:
            return False
        call.after_stored = call.after_stored or line.calls[-1][0]
        return line.calls[0][0] <= call.after_stored

    # ------------------------------------------------------------ workers

    def send_all(self) -> None:
        """End all pauses, because the workers or the calls have changed."""
        self.tick(until_ns=self._clock.monotonic_ns() + PAUSE_NS_MAX)

    def tick(self, until_ns: int = 0) -> None:
        """Send the calls whose pause has ended, and any that an owner could not take earlier."""
        if not self._leases.workers:
            self._without_workers_ns = self._clock.monotonic_ns()
        until_ns = until_ns or self._clock.monotonic_ns()
        while self._paused and self._paused[0][0] <= until_ns:
            self._add_ready(heappop(self._paused)[1])
        for shard in list(self._ready):
            self._send_ready(shard)

    def place_again(self, fleet: Fleet | None = None) -> None:
        """Choose the leases of the ready calls again, or only of the signals that wait in a fleet.

        A signal for an ID without a run may go to any fleet, and that may have lost its workers.
        """
        for shard in [one for one in self._ready if fleet is None or one in fleet.leases]:
            for workflow_id in list(self._ready[shard]):
                if fleet is None or not self._lines[workflow_id].calls[0][2]:
                    del self._ready[shard][workflow_id]
                    self._add_ready(workflow_id)

    def count_by_fleet(self) -> Counter[str]:
        """Return how many IDs have a call that waits for a worker of each fleet."""
        counts: Counter[str] = Counter()
        for shard, ready in self._ready.items():
            if ready:
                counts[self._leases.fleet_at(shard).name] += len(ready)
        return counts

    def _lease_for(self, workflow_id: str, workflow: str) -> int:
        code = (workflow, "") if workflow else None
        try:
            return self._router.lease_for(PendingCall(lambda end: None, 0, workflow_id, b"", code))
        except RunStoreDamaged:  # Sending the call reports it.
            return shard_of(workflow_id, self._core.table.shard_count)

    def _add_ready(self, workflow_id: str) -> None:
        line = self._lines[workflow_id]
        line.shard = self._lease_for(workflow_id, line.calls[0][2])
        self._ready.setdefault(line.shard, {})[workflow_id] = None

    def _offer(self, workflow_id: str) -> None:
        self._make_ready(workflow_id)
        self._send_ready(self._lines[workflow_id].shard)

    def _make_ready(self, workflow_id: str) -> None:
        line = self._lines[workflow_id]
        line.is_behind_lane = self._lanes.must_wait(line.calls[0][0])
        if not line.is_behind_lane:
            self._add_ready(workflow_id)

    def _leave_lane(self, number: int, *, may_send: bool = True) -> None:
        """Let the next start of a call's lane go ahead, now or at the next tick (SQ-7)."""
        following = self._lanes.remove(number)
        if following is not None and self._lines[following].is_behind_lane:
            self._make_ready(following)
            if may_send:
                self._send_ready(self._lines[following].shard)

    def _send_ready(self, shard: int) -> None:
        has_owner = self._leases.owner_of(shard) is not None
        for workflow_id in list(islice(self._ready.get(shard, ()), SENT_MAX if has_owner else 0)):
            is_full = self._sent[shard] >= SENT_MAX or self._sent_bytes[shard] >= SENT_BYTES_MAX
            if self._is_closed or is_full:
                return
            del self._ready[shard][workflow_id]
            try:
                self._send(workflow_id, shard)
            except RunStoreDamaged as error:
                self._pause(workflow_id, f"RunStoreDamaged: {error}", is_answer=False)
        if not self._ready.get(shard):
            self._ready.pop(shard, None)

    def _send(self, workflow_id: str, shard: int) -> None:
        line = self._lines[workflow_id]
        number, size_bytes, _ = line.calls[0]
        call = find_call(self._core.table, number, is_refused=False)
        if call is None:  # An operator has discarded it while it was sent.
            line.is_sent = True
            ticket = self._log.append_own_groups([_deletion(number, is_refused=False)])
            self._core.gate.when(ticket, self._on_ended, workflow_id)
            return
        is_repeat = call.is_repeat or line.may_have_begun
        request = ExecuteStoredRequest(workflow_id, call.call, call.is_encrypted, is_repeat)
        code = None if call.version is None else (call.name, call.version)
        self._sent[shard] += 1
        self._sent_bytes[shard] += size_bytes
        line.is_sent, on_end = True, partial(self._on_answer, call, request, shard)
        self._router.route(PendingCall(on_end, 0, workflow_id, _encode(request), code, size_bytes))

    def _on_answer(
        self, call: CallStored, request: ExecuteStoredRequest, shard: int, end: Answer | Retry
    ) -> None:
        self._sent[shard] -= 1
        self._sent_bytes[shard] -= len(call.call)
        if self._is_closed:
            return
        if isinstance(end, Retry):
            line = self._lines[call.workflow_id]
            line.may_have_begun, line.is_sent = line.may_have_begun or end.may_have_begun, False
            self._add_ready(call.workflow_id)  # For the next tick.
            return
        try:
            outcome = request.result_of(value_of(reply_of(end.reply)))
        except Exception as error:  # The worker has not reached the call itself.
            outcome = StoredOutcome(f"{type(error).__name__}: {error}", is_temporary=True)
        if outcome.is_temporary:
            self._pause(call.workflow_id, outcome.error)
        else:
            self._end(call, outcome.error)

    def _pause(self, workflow_id: str, error: str, *, is_answer: bool = True) -> None:
        line = self._lines[workflow_id]
        line.error, line.pause_ns = error, min(max(2 * line.pause_ns, PAUSE_NS_MIN), PAUSE_NS_MAX)
        line.is_sent = False
        if error.partition(":")[0] == Overloaded.__name__:
            self._failing_since_ns.pop(workflow_id, None)
        else:
            self._failing_since_ns.setdefault(workflow_id, self._clock.monotonic_ns())
        if not self._paused:
            LOGGER.diagnose(
                "stored-call-waits", "a stored call for %r waits: %s", workflow_id, error
            )
        heappush(self._paused, (self._clock.monotonic_ns() + line.pause_ns, workflow_id))
        if not holds_lane(error):
            for number, *_ in list(line.calls):
                self._leave_lane(number, may_send=is_answer)

    def _end(self, call: CallStored, refusal: str) -> None:
        """Delete the first call of an ID, and keep a copy if it was refused (SQ-3)."""
        number = self._lines[call.workflow_id].calls[0][0]
        groups = [_deletion(number, is_refused=False)]
        if refusal:
            last = self._log.last_ordinal(REFUSED_CALLS_ID)
            kept = replace(call, at_us=self._core.log.now_us(), refusal=refusal)
            oldest = [last + 1 - REFUSED_MAX] if last >= REFUSED_MAX else []
            added = hidden_groups(
                REFUSED_CALLS_ID,
                last,
                [kept],
                oldest,
                OLDEST_LEVEL,
                retention_s=REFUSED_RETENTION_S,
            )
            ticket = self._log.append_own_groups(
                groups + [(REFUSED_CALLS_ID, one) for one in added]
            )
            self._core.gate.when(ticket, self._report, (last + 1, kept))
        else:
            ticket = self._log.append_own_groups(groups)
        self._core.gate.when(ticket, self._on_ended, call.workflow_id)
        self._leave_lane(number)

    def _report(self, refused: tuple[int, CallStored]) -> None:
        number, call = refused
        self.refused_count += 1
        LOGGER.diagnose(
            "stored-call-refused",
            "the stored %s %r for %r was refused (%s); to repeat it, run `fusee calls retry %d`",
            _kind_of(call),
            call.name,
            call.workflow_id,
            call.refusal,
            number,
        )

    def _on_ended(self, workflow_id: str) -> None:
        """Go on with an ID's next call. Only now can no primary repeat the last one (SQ-2)."""
        line = self._lines.pop(workflow_id)
        calls, shards = line.calls, {line.shard: None}
        number, size_bytes, _ = calls.popleft()
        self._failing_since_ns.pop(workflow_id, None)
        self._count(-1, -size_bytes)
        if (ended := self._ends.pop(workflow_id, None)) is not None:
            ended.set()
        if calls:
            self._lines[workflow_id] = _Line(calls)
            self._make_ready(workflow_id)
            if not self._lines[workflow_id].is_behind_lane:
                shards[self._lines[workflow_id].shard] = None
        self._leave_lane(number)
        for shard in () if self._is_closed else shards:
            self._router.send_queued(shard)
            self._send_ready(shard)


def _entry_of(number: int, call: CallStored) -> _Call:
    return number, len(call.call), "" if call.version is None else intern(call.name)


def _kind_of(call: CallStored) -> str:
    return "signal" if call.version is None else "start"


def _deletion(number: int, *, is_refused: bool) -> tuple[str, bytes]:
    hidden_id = hidden_id_of(is_refused=is_refused)
    return hidden_id, encode_deletion(hidden_id, number)
