"""`Run`: a handle of one run, held by whoever talks to it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Generic, TypeVar, overload

from fusee.api.requests import Caller, Query, Result, Show, Signal
from fusee.base.durations import seconds
from fusee.base.format_levels import call_at_level
from fusee.client.results import outcome_of
from fusee.sdk.messages import Asking, Sending, query_of, signal_of

if TYPE_CHECKING:
    from fusee.engine.describe import JournalEntry, RunInfo
    from fusee.record.codec.payload import Codec
    from fusee.sdk.retry import Duration

R = TypeVar("R")
T = TypeVar("T")
I = TypeVar("I")  # noqa: E741 - input, as in the documentation
O = TypeVar("O")  # noqa: E741 - output


class Run(Generic[R]):
    """One run of a workflow. Cheap, stateless; cancelling a wait on it never touches the run."""

    __slots__ = ("_client", "_codec", "id", "input_differs", "ordinal", "started_by_me")

    def __init__(
        self,
        client: Caller,
        workflow_id: str,
        ordinal: int | None,
        codec: Codec,
        *,
        started_by_me: bool = False,
        input_differs: bool = False,
    ) -> None:
        self._client = client
        self._codec = codec
        self.id = workflow_id
        """The workflow ID."""
        self.ordinal = ordinal
        """Which run of the ID, from 1; None is the newest at each call."""
        self.started_by_me = started_by_me
        """Whether this call started the run, not an earlier one."""
        self.input_differs = input_differs
        """Whether the run was found instead of started, and has another input than was given."""

    def __repr__(self) -> str:
        return f"<run {self.id}{'' if self.ordinal is None else f'/{self.ordinal}'}>"

    async def result(self, timeout: Duration | None = None) -> R:
        """Wait for the run's result; return it once it is durable.

        Raises `WorkflowFailed` from the workflow's own exception, `WorkflowTerminated`,
        `WorkflowCancelled`, `RunNotFound`; TimeoutError when `timeout` passes first.
        """
        timeout_s = None if timeout is None else seconds(timeout)
        ordinal, closed = await self._client.call(Result(self.id, self.ordinal, timeout_s))
        value: R = outcome_of(f"{self.id}/{ordinal}", closed, self._codec)
        return value

    @overload
    async def signal(self, signal: Sending[None], /, *, signal_id: str | None = None) -> None: ...
    @overload
    async def signal(
        self, signal: Sending[T], value: T, /, *, signal_id: str | None = None
    ) -> None: ...
    @overload
    async def signal(
        self, signal: str, value: Any = None, /, *, signal_id: str | None = None
    ) -> None: ...
    async def signal(
        self, signal: Sending[Any] | str, value: Any = None, /, *, signal_id: str | None = None
    ) -> None:
        """Send a signal; return once it is durable.

        The same `signal_id` twice is one signal. Raises `WorkflowFinished`, `RunNotFound`,
        `Backlogged`, and `EncodeError` for a value of another type.
        """
        typed = signal_of(signal)
        payload = call_at_level(self._client.format_level, typed.encode, value)
        await self._client.call(Signal(self.id, self.ordinal, typed.name, payload, signal_id))

    @overload
    async def query(self, query: Asking[None, O], /) -> O: ...
    @overload
    async def query(self, query: Asking[I, O], value: I, /) -> O: ...
    @overload
    async def query(self, query: str, value: Any = None, /) -> Any: ...
    async def query(self, query: Asking[Any, Any] | str, value: Any = None, /) -> Any:
        """Ask the run; the answer comes once the state it reads is durable.

        Raises `UnknownHandler`, `QueryFailed` from the handler's exception, `RunHeld`,
        `RunNotFound`.
        """
        typed = query_of(query)
        level = self._client.format_level
        payload = b"" if value is None else call_at_level(level, typed.encode, value)
        answer = await self._client.call(Query(self.id, self.ordinal, typed.name, payload))
        return typed.decode(answer)

    async def describe(self) -> RunInfo:
        """Return what the run is and what it waits for. Raises `RunNotFound`."""
        return (await self._client.call(Show(self.id, self.ordinal)))[0]

    async def journal(self, *, full_inputs: bool = True) -> list[JournalEntry]:
        """Return the run's operations in the order its code called them. Raises `RunNotFound`.

        Large inputs may be stored as differences from earlier ones. The newest 256 MiB of them
        are rebuilt, or none with `full_inputs=False`; see `JournalEntry.input_base` for the others.
        """
        request = Show(self.id, self.ordinal, with_journal=True, full_inputs=full_inputs)
        return (await self._client.call(request))[1]
