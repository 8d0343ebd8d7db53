"""`UpdateHandle`: the handle through which an application waits for the result of one update."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any, Generic, Protocol, TypeVar

from fusee.api.requests import Caller, NewestRequest, UpdateResultRequest
from fusee.base.durations import seconds
from fusee.base.errors import UpdateRejected
from fusee.client.updates import result_of
from fusee.engine.runs.update_index import UpdateReply, UpdateStage
lazy from fusee.sdk.messages import Update
lazy from fusee.sdk.retry import Duration

O = TypeVar("O")  # noqa: E741 - output


class UpdatedRun(Protocol):
    """What an update's handle reads of its `Run`."""

    @property
    def id(self) -> str:
        """The workflow ID."""
        ...

    @property
    def ordinal(self) -> int | None:
        """The run's ordinal; None for the newest run of the ID."""
        ...


class UpdateHandle(Generic[O]):
    """A handle for one update of a run. `Run.start_update` and `Run.get_update` return it.

    Cancelling a call on it never cancels the update.
    """

    __slots__ = ("_client", "_reply", "_run", "_update", "id")

    def __init__(
        self,
        client: Caller,
        run: UpdatedRun,
        update: Update[Any, O],
        update_id: str,
        reply: UpdateReply | None = None,
    ) -> None:
        self._client = client
        self._run = run
        self._update = update
        self._reply = reply
        self.id = update_id
        """The update's ID, with which `Run.get_update` returns a handle again."""

    def __repr__(self) -> str:
        return f"<update {self._update.name!r} of {self._run.id} with the ID {self.id!r}>"

    async def result(self, timeout: Duration | None = None) -> O:
        """Wait for the handler to end, and return its result once that is durable.

        Args:
            timeout: How long to wait. The default is no limit.

        Raises:
            UpdateFailed: The handler raised an exception, or the run was cancelled, failed or was
                terminated before the handler returned. `__cause__` says which.
            RunNotFound: There is no such run, or it has no update with this ID.
            UpdateRejected: The handle is from `get_update`, and the run has refused the update.
            TimeoutError: `timeout` has passed. The update itself continues.
        """
        run, update = self._run, self._update
        reply = await reply_within(
            self._wait, timeout, f"update {update.name!r} of {run.id!r} did not end"
        )
        return update.decode_result(payload_of(run, update.name, reply))

    async def _wait(self) -> UpdateReply:
        reply, run = self._reply, self._run
        if reply is not None and reply.stage is not UpdateStage.ACCEPTED:
            return reply
        ordinal = run.ordinal if reply is None else reply.ordinal
        if ordinal is None:
            ordinal = await self._client.call(NewestRequest(run.id))
        return await self._client.call(UpdateResultRequest(run.id, ordinal, self.id))


async def reply_within(
    call: Callable[[], Awaitable[UpdateReply]], timeout: Duration | None, failure: str
) -> UpdateReply:
    """Make a call about an update. After `timeout`, raise a `TimeoutError` that says `failure`."""
    if timeout is None:
        return await call()
    timeout_s = seconds(timeout)
    try:
        async with asyncio.timeout(timeout_s):
            return await call()
    except TimeoutError:
        raise TimeoutError(
            f"{failure} within {timeout_s:g} s, and may still take effect; a call with the same"
            " update_id waits for it again"
        ) from None


def payload_of(run: UpdatedRun, name: str, reply: UpdateReply) -> bytes:
    """Return the payload of an update's result, or raise. A refusal gets the run's handle."""
    try:
        return result_of(run.id, name, reply)
    except UpdateRejected as error:
        error.run = run
        raise
