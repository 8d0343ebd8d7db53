"""Calls of other replicas, carried out by the engine that leads.

What the origin has checked against its own workflows is checked again against those of this
process, before anything is appended: two releases may run side by side (rule CA-3).
"""

from __future__ import annotations

import asyncio
from collections import Counter, defaultdict
from typing import TYPE_CHECKING, Any

import msgspec

from fusee.base.errors import (
    AlreadyFinished,
    AlreadyRunning,
    DecodeError,
    EngineError,
    EngineStopped,
    NotPrimary,
    Overloaded,
    PayloadMismatch,
    UnknownWorkflow,
)
from fusee.base.limits import (
    ADMIN_ANSWER_BYTES_MAX,
    ANSWER_PART_BYTES_MAX,
    CALLS_AWAY_MAX,
    WAITING_CALLS_MAX,
)
from fusee.base.names import check_id
from fusee.embed.outgoing import SEND_AGAIN_S
from fusee.engine.admission import StartPolicy
from fusee.engine.listing import Wanted
from fusee.record.failure import encode_failure
from fusee.record.group import encode_records
from fusee.record.kinds import Started
from fusee.wire.calls import (
    Answer,
    Began,
    Count,
    Delete,
    Elsewhere,
    Newest,
    Outcomes,
    Part,
    Query,
    Refused,
    Result,
    Runs,
    Show,
    Signal,
    Start,
    Taken,
    Unread,
    Value,
    encode,
)

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.embed.client import Client
    from fusee.embed.programs import Registry
    from fusee.sdk.workflow import Workflow
    from fusee.wire.calls import Answered, Asked, Call, CallTransport

_encode = msgspec.msgpack.Encoder().encode
_CALLS_MAX = CALLS_AWAY_MAX + WAITING_CALLS_MAX
"""What one origin may have here; it counts itself, so more is a bug of it."""


class Serving:
    """Answers calls that travelled here."""

    def __init__(
        self,
        here: Client,
        leads: Callable[[], bool],
        registry: Registry,
        transport: CallTransport,
        *,
        replica: str,
        python: str,
        version: str,
    ) -> None:
        self._here = here
        self._leads = leads
        self._registry = registry
        self._transport = transport
        self._replica = replica
        self._python = python
        self._version = version
        self._calls: dict[tuple[int, int], asyncio.Task[None]] = {}
        self._counts: Counter[int] = Counter()
        """So many of them are of the replica in each slot."""
        self._taken: dict[tuple[int, int], asyncio.Future[None]] = {}
        """Of large answers: whether the last part has arrived."""
        self._lines: defaultdict[int, asyncio.Lock] = defaultdict(asyncio.Lock)
        """Held by the one answer to a slot that waits for room; the others wait behind it."""

    def called(self, slot: int, call: Call) -> None:
        """A replica asks for something. It is answered, unless it hangs up before."""
        if not self._leads():
            answer = Answer(call.number, Elsewhere(may_have_begun=False))
            if self._transport.send(slot, encode(answer)):
                return
        key = slot, call.number
        if key in self._calls or self._counts[slot] >= _CALLS_MAX:
            self._transport.hang_up(slot, "calls without end")
            return
        task = asyncio.get_running_loop().create_task(self._serve(slot, call))
        self._calls[key] = task
        self._counts[slot] += 1
        task.add_done_callback(lambda _: self._served(slot, call.number))

    def _served(self, slot: int, number: int) -> None:
        del self._calls[slot, number]
        self._counts[slot] -= 1

    def forget(self, slot: int, number: int) -> None:
        """Nobody waits for a call any more."""
        task = self._calls.get((slot, number))
        if task is not None:
            task.cancel()

    def more(self, slot: int, number: int) -> None:
        """A part of an answer has arrived."""
        taken = self._taken.get((slot, number))
        if taken is not None and not taken.done():
            taken.set_result(None)

    def disconnected(self, slot: int) -> None:
        """A replica cannot be answered any more; it asks again, here or elsewhere."""
        for (origin, _), task in list(self._calls.items()):
            if origin == slot:
                task.cancel()

    def close(self) -> None:
        """Carry out nothing any more."""
        for task in list(self._calls.values()):
            task.cancel()

    # ------------------------------------------------------------ one call

    async def _serve(self, slot: int, call: Call) -> None:
        timeout_s = None if call.timeout_ms is None else call.timeout_ms / 1000
        limit = asyncio.timeout(timeout_s)
        answered: Answered
        try:
            async with limit:
                answered = await self._carry_out(call.asked)
        except (NotPrimary, EngineStopped):
            answered = Elsewhere(may_have_begun=True)
        except Exception as error:
            if limit.expired():
                return  # The origin has given up at the same time.
            # An error that has stopped the engine is no answer.
            stopped = self._here.core.closing
            answered = Elsewhere(may_have_begun=True) if stopped else _refusal(error)
        await self._answer(slot, call.number, answered)

    async def _answer(self, slot: int, number: int, answered: Answered) -> None:
        data = encode(Answer(number, answered))
        if len(data) > ADMIN_ANSWER_BYTES_MAX:
            error = Overloaded(
                f"the answer has {len(data):,} bytes, more than travels between replicas: ask for"
                f" less, or ask on the primary, replica {self._replica}"
            )
            data = encode(Answer(number, _refusal(error)))
        if len(data) <= ANSWER_PART_BYTES_MAX:
            await self._send(slot, data)
        else:
            await self._send_parts(slot, number, data)

    async def _send(self, slot: int, data: bytes) -> None:
        """Send when there is room: whoever asked may wait for ever for an answer that is dropped.

        Where the connection has ended that is told (PL-4), and `disconnected` cancels this.
        """
        line = self._lines[slot]
        if line.locked() or not self._transport.send(slot, data):
            async with line:
                while not self._transport.send(slot, data):  # noqa: ASYNC110 - another thread writes
                    await asyncio.sleep(SEND_AGAIN_S)

    async def _send_parts(self, slot: int, number: int, data: bytes) -> None:
        """Send an answer that is larger than a frame: lists of runs are, and whole journals."""
        key, last = (slot, number), (len(data) - 1) // ANSWER_PART_BYTES_MAX
        try:
            for place in range(last + 1):
                start = place * ANSWER_PART_BYTES_MAX
                some = data[start : start + ANSWER_PART_BYTES_MAX]
                taken = self._taken[key] = asyncio.get_running_loop().create_future()
                await self._send(slot, encode(Part(number, some, place == last)))
                if place == last:
                    return
                await taken  # One part at a time: an answer must not fill the line.
        finally:
            self._taken.pop(key, None)

    async def _carry_out(self, asked: Asked | Unread) -> Answered:
        here = self._here
        match asked:
            case Start():
                return await self._start(asked)
            case Signal(workflow_id, ordinal, name, payload, signal_id, since):
                return Taken(
                    await here.signal(workflow_id, ordinal, name, payload, signal_id, since)
                )
            case Query(workflow_id, ordinal, name, payload):
                return Value(await here.query(workflow_id, ordinal, name, payload))
            case Delete(workflow_id, ordinal):
                return Value(_encode(await here.delete(workflow_id, ordinal)))
            case Result(workflow_id, ordinal):
                return Value(encode_records([await here.ended(workflow_id, ordinal)]))
            case Show(workflow_id, ordinal, with_journal=True):
                return Value(_encode(await here.show(workflow_id, ordinal)))
            case Show(workflow_id, ordinal):
                return Value(_encode((await here.describe(workflow_id, ordinal), ())))
            case Newest(workflow_id):
                return Value(_encode(await here.newest(workflow_id)))
            case Runs(query, limit, cursor, keys):
                return Value(_encode(await here.runs(Wanted(query, limit, cursor, keys))))
            case Count(query, keys):
                return Value(_encode(await here.count(Wanted(query, keys=keys))))
            case Outcomes(outcomes):
                await here.accept_outcomes(outcomes)
                return Value(b"")
            case Unread(text):
                raise EngineError(
                    f"the primary, replica {self._replica} of release {self._version}, does not"
                    f" understand this call: {text}"
                )

    async def _start(self, asked: Start) -> Began:
        check_id(asked.workflow_id, what="workflow ID")
        known = self._here.core.table.of_request(asked.workflow_id, asked.request_id)
        # A primary of another release may have begun the run, and its answer be lost.
        retention_s = self._checked_workflow(asked).retention_s if known is None else 0
        started = Started(
            asked.workflow,
            asked.version,
            asked.input,
            asked.request_id,
            self._here.core.log.now_us(),
            self._python,
            self._version,
            retention_s,
            attributes=asked.attributes,
        )
        policy = StartPolicy(asked.on_conflict, asked.reuse)
        admitted = await self._here.start(asked.workflow_id, started, policy)
        return Began(admitted.run.ordinal, admitted.started_by_me, admitted.input_differs)

    def _checked_workflow(self, asked: Start) -> Workflow[Any, Any]:
        """Return the workflow of a start, which this process has and whose input it reads."""
        workflow = self._registry.find(asked.workflow, asked.version)
        if workflow is None:
            known = ", ".join(self._registry.versions(asked.workflow)) or "none"
            raise UnknownWorkflow(
                f"workflow {asked.workflow}@{asked.version} is not registered with the primary,"
                f" replica {self._replica} (registered versions: {known}): roll out the release"
                " that has it to all replicas before it is started"
            )
        try:
            workflow.signature.decode_call(asked.input)
        except DecodeError as error:
            text = f"the primary, replica {self._replica}, reads other arguments: {error}"
            raise PayloadMismatch(text) from None
        return workflow


def _refusal(error: Exception) -> Refused:
    """Return an error as it travels. The run that it tells of travels as its ordinal."""
    ordinal = 0
    if isinstance(error, AlreadyRunning | AlreadyFinished):
        run: Any = error.run
        ordinal, error.run = run.ordinal, None
    return Refused(encode_failure(error.with_traceback(None)), ordinal)
