"""The calls of an engine in a group: answered here while it leads, else by the primary.

Each says what it asks, and what makes it the same call when `carrier` sends it again. A backup
answers nothing by itself (Q-10).
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any

import msgspec

from fusee.base.errors import EngineError, NotPrimary, RunNotFound
from fusee.base.names import check_id
from fusee.embed.answers import (
    RunAt,
    closed_of,
    count_of,
    deleted_of,
    found_of,
    ordinal_of,
    payload_of,
    shown_of,
)
from fusee.embed.carrier import CALL_S, Carrier
from fusee.embed.ends import outcome_of, within
from fusee.embed.outgoing import Outgoing
from fusee.embed.shared_ends import SharedEnds
from fusee.engine.deleting import Deleted
from fusee.engine.listing import Found, RunCount
from fusee.engine.messages import committed_ordinal
from fusee.engine.views import JournalEntry, RunInfo
from fusee.record.kinds import Closed
from fusee.wire.calls import (
    Answer,
    BadCall,
    Began,
    Call,
    Count,
    Delete,
    Forget,
    More,
    Newest,
    Outcomes,
    Part,
    Query,
    Result,
    Runs,
    Show,
    Signal,
    Start,
    Taken,
    decode,
    unread,
)

if TYPE_CHECKING:
    from fusee.embed.client import Client
    from fusee.embed.serving import Serving
    from fusee.engine.admission import StartPolicy
    from fusee.engine.listing import Wanted
    from fusee.engine.roles import Roles
    from fusee.record.kinds import Started
    from fusee.record.payload import Codec
    from fusee.sdk.retry import Duration
    from fusee.wire.calls import Asked, CallTransport, Said, StepOutcome


class Led(msgspec.Struct, frozen=True):
    """What a start led to, wherever it was carried out."""

    run: Any
    started_by_me: bool
    input_differs: bool


class GroupClient:
    """Takes the calls of one engine of a group, on its loop."""

    def __init__(
        self,
        here: Client,
        roles: Roles,
        transport: CallTransport,
        serving: Serving,
        loop: asyncio.AbstractEventLoop,
        check_usable: Callable[[], None],
    ) -> None:
        self._here = here
        self._roles = roles
        self._transport = transport
        self._serving = serving
        self._check_usable = check_usable
        self._outgoing = Outgoing(transport, loop)
        self._carrier = Carrier(roles, self._outgoing, loop, check_usable)
        self._ends = SharedEnds(loop)
        transport.listen(self._hear, self._disconnected)

    # ------------------------------------------------------------ what happens around it

    def role_changed(self) -> None:
        """Another replica leads, this one does, or nobody: whoever waits looks again."""
        primary = self._roles.primary
        self._outgoing.lose(lambda slot: slot != primary)
        self._carrier.role_changed()

    def stop(self, error: EngineError) -> None:
        """The engine has stopped: every waiter hears it."""
        self._serving.close()
        self._outgoing.stop(error)
        self._carrier.stop()

    def _hear(self, slot: int, data: bytes) -> None:
        try:
            said: Said | None = decode(data)
            if isinstance(said, Part):
                said = self._outgoing.take_part(slot, said)
        except BadCall as error:
            said = unread(data, error)
            if said is None:
                self._transport.hang_up(slot, str(error))
        match said:
            case Call():
                self._serving.called(slot, said)
            case Forget(number):
                self._serving.forget(slot, number)
            case More(number):
                self._serving.more(slot, number)
            case Answer():
                self._outgoing.answered(slot, said)
            case _:
                pass  # The rest of it is on its way.

    def _disconnected(self, slot: int) -> None:
        self._serving.disconnected(slot)
        self._outgoing.lose(lambda lost: lost == slot)

    # ------------------------------------------------------------ calls

    async def start(
        self,
        workflow_id: str,
        started: Started,
        policy: StartPolicy,
        *,
        is_acknowledged: bool = True,
    ) -> Led:
        """Begin a run, or find the one the policy leads to; return once that is durable.

        It always waits for that: who asks for the result next may ask another primary.
        """
        asked = Start(
            workflow_id,
            started.workflow,
            started.version,
            started.input,
            started.request_id,
            policy.on_conflict,
            policy.reuse,
            started.attributes,
        )

        async def here() -> Led:
            admitted = await self._here.start(workflow_id, started, policy)
            return Led(admitted.run, admitted.started_by_me, admitted.input_differs)

        def read(began: Began) -> Led:
            return Led(RunAt(began.ordinal), began.started_by_me, began.input_differs)

        return await self._carrier.carry(asked, here, read, identity=started.request_id.hex())

    async def signal(
        self,
        workflow_id: str,
        ordinal: int | None,
        name: str,
        payload: bytes,
        signal_id: str | None,
    ) -> bool:
        """Send a signal; return whether its id was known with another value."""
        given = self._here.entropy(16).hex() if signal_id is None else signal_id
        unique = check_id(given, what="signal_id")
        self._check_usable()
        # The newest run now: sent again after a failover, the signal must not reach a later one.
        if ordinal is not None or signal_id is None:  # No run before has an id made just now.
            newest = ordinal or max(1, committed_ordinal(self._here.core, workflow_id))
        else:
            try:
                newest = await self._newest(workflow_id)
            except RunNotFound as error:
                newest = error.gone or 1

        def trip(since: int) -> tuple[Asked, Callable[[], Awaitable[bool]]]:
            asked = Signal(workflow_id, ordinal, name, payload, unique, since)
            return asked, partial(self._here.signal, *msgspec.structs.astuple(asked))

        def read(taken: Taken) -> bool:
            return taken.input_differs

        return await self._carrier.carry(*trip(0), read, identity=unique, again=trip(newest))

    async def delete(self, workflow_id: str, ordinal: int | None) -> Deleted:
        """Delete a run that has ended."""
        if ordinal is None:
            # The newest run now: sent again after a failover, the call must not mean a later one.
            try:
                ordinal = await self._newest(workflow_id)
            except RunNotFound as error:
                if error.gone:
                    return Deleted(error.gone, was_there=False)
                raise
        return await self._carrier.carry(
            Delete(workflow_id, ordinal),
            lambda: self._here.delete(workflow_id, ordinal),
            deleted_of,
            identity=f"{workflow_id}/{ordinal}",
        )

    async def forward_outcomes(self, outcomes: list[StepOutcome]) -> None:
        """Offer step outcomes to the primary, however long it takes until there is one."""
        here = partial(self._here.accept_outcomes, outcomes)
        await self._carrier.carry(
            Outcomes(outcomes), here, lambda _: None, wait_s=None, has_waited=True
        )

    async def query(
        self, workflow_id: str, ordinal: int | None, name: str, payload: bytes
    ) -> bytes:
        """Ask a run."""
        return await self._carrier.carry(
            Query(workflow_id, ordinal, name, payload),
            lambda: self._here.query(workflow_id, ordinal, name, payload),
            payload_of,
        )

    async def show(
        self, workflow_id: str, ordinal: int | None
    ) -> tuple[RunInfo, list[JournalEntry]]:
        """Return the description and the operations of a run, both of one moment."""
        return await self._carrier.carry(
            Show(workflow_id, ordinal, with_journal=True),
            lambda: self._here.show(workflow_id, ordinal),
            shown_of,
        )

    async def _newest(self, workflow_id: str, wait_s: float | None = CALL_S) -> int:
        here = partial(self._here.newest, workflow_id)
        return await self._carrier.carry(Newest(workflow_id), here, ordinal_of, wait_s=wait_s)

    async def describe(self, workflow_id: str, ordinal: int | None) -> RunInfo:
        """Describe a run."""
        return await self._carrier.carry(
            Show(workflow_id, ordinal, with_journal=False),
            lambda: self._here.describe(workflow_id, ordinal),
            lambda value: shown_of(value)[0],
        )

    async def journal(self, workflow_id: str, ordinal: int | None) -> list[JournalEntry]:
        """Return a run's operations."""
        return (await self.show(workflow_id, ordinal))[1]

    async def runs(self, wanted: Wanted) -> Found:
        """Return one page of a list."""
        return await self._carrier.carry(
            Runs(wanted.query, wanted.limit, wanted.cursor, wanted.keys),
            lambda: self._here.runs(wanted),
            found_of,
        )

    async def count(self, wanted: Wanted) -> RunCount:
        """Count runs."""
        return await self._carrier.carry(
            Count(wanted.query, wanted.keys),
            lambda: self._here.count(wanted),
            count_of,
        )

    async def result(
        self, workflow_id: str, ordinal: int | None, codec: Codec, timeout: Duration | None
    ) -> Any:
        """Wait for a run to end; return its value. However many wait, one of them asks."""
        ordinal, closed = await within(self._end_of(workflow_id, ordinal), timeout, workflow_id)
        return outcome_of(f"{workflow_id}/{ordinal}", closed, codec)

    async def _end_of(self, workflow_id: str, ordinal: int | None) -> tuple[int, Closed]:
        if ordinal is None:
            # The newest run now: a later one must not answer for it after a failover.
            ordinal = await self._newest(workflow_id, wait_s=None)
        return ordinal, await self._ended(workflow_id, ordinal)

    async def _ended(self, workflow_id: str, ordinal: int) -> Closed:
        if was_taken := self._roles.takes_calls:
            with suppress(NotPrimary):
                return await self._here.ended(workflow_id, ordinal)

        def ask() -> Coroutine[Any, Any, Closed]:
            return self._carrier.carry(
                Result(workflow_id, ordinal),
                lambda: self._here.ended(workflow_id, ordinal),
                closed_of,
                wait_s=None,
                has_waited=was_taken,
            )

        return await self._ends.wait(workflow_id, ordinal, ask)
