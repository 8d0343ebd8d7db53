"""`Run`: the handle through which an application talks to one run."""

from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Generic, Literal, TypeVar, cast, get_args, overload

from fusee.api.requests import (
    EVERY_POSITION,
    Caller,
    ControlRequest,
    ControlVerb,
    NewestRequest,
    QueryRequest,
    ResetRequest,
    ResultRequest,
    RetryRequest,
    ShowRequest,
    SignalRequest,
    UpdateRequest,
)
from fusee.base.durations import seconds
from fusee.base.errors import RunNotFound
from fusee.base.names import check_id, check_name
from fusee.base.run_rules import call_at_level
from fusee.client.actor import ACTOR, attributed
from fusee.client.results import outcome_of, within
from fusee.client.updates import send_update
from fusee.embed.update_handle import UpdateHandle, payload_of, reply_within
from fusee.engine.reset_types import Reapply
from fusee.engine.runs.update_index import UpdateStage
from fusee.sdk.messages import (
    QueryCaller,
    SignalSender,
    Update,
    UpdateSender,
    query_of,
    signal_of,
    update_of,
)
lazy from fusee.embed.streams import StreamItem, StreamReader, StreamRestart, latest
lazy from fusee.engine.reports.describe import JournalEntry, RunInfo
lazy from fusee.sdk.retry import Duration
lazy from fusee.sdk.streams import StreamSource, stream_of
lazy from fusee.values.codec.payload import Codec

R = TypeVar("R")


@dataclass(frozen=True, slots=True)
class SignalDropped:
    """The run already has a signal with this ID and another name or value, and keeps that one."""

    signal_id: str
    """The ID that both signals were sent with."""


class Run(Generic[R]):
    """A handle for one run of a workflow. `Engine.start` and `Engine.get` return it.

    A handle is cheap and holds no state of the run. Cancelling a call on it never cancels the run.
    """

    __slots__ = (
        "_after",
        "_client",
        "_codec",
        "_is_from_reset",
        "id",
        "input_differs",
        "ordinal",
        "started_by_me",
    )

    def __init__(
        self,
        client: Caller,
        workflow_id: str,
        ordinal: int | None,
        codec: Codec,
        started_by_me: bool = False,
        input_differs: bool = False,
        *,
        after: int | None = None,
    ) -> None:
        self._after = after
        """For a debounced start whose run does not exist yet, the run that it will follow.

        It is 0 if the server has stored the start, so that this run is not known.
        """
        self._client = client
        self._codec = codec
        self._is_from_reset = False
        """Whether `reset` or `retry` has returned the handle, which then reads only new items."""
        self.id = workflow_id
        """The workflow ID."""
        self.ordinal = ordinal
        """Which run of the ID this is, counted from 1. None means the newest at each call."""
        self.started_by_me = started_by_me
        """Whether the `start` that returned this handle created the run, rather than found it."""
        self.input_differs = input_differs
        """Whether `start` found an existing run whose input differs from the one given.

        It is False if that run continues an earlier one, whose input the engine does not compare.
        """

    def __repr__(self) -> str:
        return f"<run {self.id}{'' if self.ordinal is None else f'/{self.ordinal}'}>"

    async def result(self, timeout: Duration | None = None) -> R:
        """Wait for the run to end, and return its result once that is durable.

        If the run continues as a new one, or was reset or retried, this waits for the last run of
        the chain.

        Args:
            timeout: How long to wait. The default is no limit.

        Raises:
            WorkflowFailed: The workflow raised an exception, which is the `__cause__`.
            WorkflowTerminated: The run was terminated.
            WorkflowCancelled: The run was cancelled.
            WorkflowTimedOut: The run reached its time limit.
            RunNotFound: There is no such run.
            TimeoutError: `timeout` has passed. The run itself continues.
        """
        timeout_s = None if timeout is None else seconds(timeout)
        if self._after == 0:
            return await within(self._result_of_stored_debounce(), timeout_s, self.id)
        if self._after is not None:
            request = ResultRequest(self.id, self._after, timeout_s, is_next=True)
            return cast(
                "R", outcome_of(self.id, (await self._client.call(request))[1], self._codec)
            )
        ordinal, closed = await self._client.call(ResultRequest(self.id, self.ordinal, timeout_s))
        value: R = outcome_of(f"{self.id}/{ordinal}", closed, self._codec)
        return value

    async def _result_of_stored_debounce(self) -> R:
        """Wait for the newest run, and for any that its end starts, which then has the input."""
        newest = ResultRequest(self.id, None)
        ordinal, closed = await self._client.call(newest)
        with suppress(RunNotFound):  # The run was deleted, and none has followed it.
            ordinal, closed = await self._client.call(newest)
        value: R = outcome_of(f"{self.id}/{ordinal}", closed, self._codec)
        return value

    @overload
    async def signal(
        self, signal: SignalSender[None], /, *, signal_id: str | None = None
    ) -> SignalDropped | None: ...
    @overload
    async def signal[T](
        self, signal: SignalSender[T], value: T, /, *, signal_id: str | None = None
    ) -> SignalDropped | None: ...
    @overload
    async def signal(
        self, signal: str, value: Any = None, /, *, signal_id: str | None = None
    ) -> SignalDropped | None: ...
    async def signal(
        self, signal: SignalSender[Any] | str, value: Any = None, /, *, signal_id: str | None = None
    ) -> SignalDropped | None:
        """Send a signal to the run, and return once the signal is durable.

        Args:
            signal: The signal's definition, or its name.
            value: The signal's value.
            signal_id: Makes the call safe to retry: the run receives only the first signal with
                this ID.

        Returns:
            None if the run has this signal, and `SignalDropped` if it has another under this ID.

        Raises:
            WorkflowFinished: The run has ended.
            RunNotFound: There is no such run.
            Backlogged: The run has too many unread signals.
            EncodeError: The value does not have the signal's type.
        """
        typed = signal_of(signal)
        payload = call_at_level(self._client.format_level, typed.encode, value)
        request = SignalRequest(self.id, self.ordinal, typed.name, payload, signal_id)
        if ACTOR.get() is not None:
            request = attributed(request)
        input_differs = await self._client.call(request)
        return SignalDropped(signal_id or "") if input_differs else None

    @overload
    async def query[O](self, query: QueryCaller[None, O], /) -> O: ...
    @overload
    async def query[I, O](self, query: QueryCaller[I, O], value: I, /) -> O: ...
    @overload
    async def query(self, query: str, value: Any = None, /) -> Any: ...
    async def query(self, query: QueryCaller[Any, Any] | str, value: Any = None, /) -> Any:
        """Call a query handler of the run, and return its answer once the state it read is durable.

        Args:
            query: The query's definition, or its name.
            value: The handler's argument, if it takes one.

        Raises:
            UnknownHandler: The run has registered no handler for this query.
            QueryFailed: The handler raised an exception, which is the `__cause__`.
            RunHeld: The run is held, so its code cannot answer.
            RunNotFound: There is no such run.
        """
        typed = query_of(query)
        level = self._client.format_level
        payload = b"" if value is None else call_at_level(level, typed.encode, value)
        answer = await self._client.call(QueryRequest(self.id, self.ordinal, typed.name, payload))
        return typed.decode(answer)

    @overload
    def read[T](
        self, stream: StreamSource[T], /, *, after: int | None = None, restarts: Literal[False]
    ) -> StreamReader[StreamItem[T]]: ...
    @overload
    def read[T](
        self,
        stream: StreamSource[T],
        /,
        *,
        after: int | None = None,
        restarts: bool | Literal["all"] = True,
    ) -> StreamReader[StreamItem[T] | StreamRestart]: ...
    @overload
    def read(
        self, stream: str, /, *, after: int | None = None, restarts: Literal[False]
    ) -> StreamReader[StreamItem[Any]]: ...
    @overload
    def read(
        self, stream: str, /, *, after: int | None = None, restarts: bool | Literal["all"] = True
    ) -> StreamReader[StreamItem[Any] | StreamRestart]: ...
    def read(
        self,
        stream: StreamSource[Any] | str,
        /,
        *,
        after: int | None = None,
        restarts: bool | Literal["all"] = True,
    ) -> StreamReader[Any]:
        """Return an iterator over a stream's items: `async for item in run.read(tokens)`.

        It yields each durable item once and in order, and waits for further ones, also across a
        failover. It goes on with the run that continues, resets or retries this one. It ends with
        the last of those runs, however that ends; `result` says how. The errors come from the
        iteration.

        Args:
            stream: The stream's definition, or its name.
            after: The offset of the last item that you have. The default, or 0, begins with the
                first item of this run.
            restarts: Whether to also yield a `StreamRestart` when a step begins again, or a reset
                or a retry takes items back. `"all"` means the same as True.

        Raises:
            RunNotFound: There is no such run, or a run with unread items was deleted.
            ValueError: No item of this chain of runs has the offset `after`.
            DecodeError: A value does not have the stream's type.
            KeyMissing: A value is encrypted with a key that this engine lacks.
        """
        reader: StreamReader[Any] = StreamReader(
            self._client,
            self.id,
            self.ordinal,
            stream_of(stream),
            after=after,
            restarts=restarts,
            follows=self._after,
        )
        return reader._without_earlier_runs() if self._is_from_reset else reader  # pyright: ignore[reportPrivateUsage]

    @overload
    async def latest[T](
        self, stream: StreamSource[T], /, *, timeout: Duration | None = None
    ) -> T: ...
    @overload
    async def latest(self, stream: str, /, *, timeout: Duration | None = None) -> Any: ...
    async def latest(
        self, stream: StreamSource[Any] | str, /, *, timeout: Duration | None = None
    ) -> Any:
        """Return the newest durable value of a stream. If it has none yet, wait for the first.

        The value may come from any kept run of the chain that continue-as-new, resets and retries
        make. An item that a restart, a reset or a retry has made void does not count, unless its
        step has begun again with heartbeat details.

        Args:
            stream: The stream's definition, or its name.
            timeout: How long to wait. The default is no limit, and 0 does not wait for a value.

        Raises:
            TimeoutError: `timeout` has passed. The run itself continues.
            WorkflowFinished: The run has ended, and the stream has no item that counts.
            RunNotFound: There is no such run.
            DecodeError: The value does not have the stream's type.
            KeyMissing: The value is encrypted with a key that this engine lacks.
        """
        typed, timeout_s = stream_of(stream), None if timeout is None else seconds(timeout)
        return await latest(self._client, self.id, self.ordinal, typed, timeout_s, self._after)

    async def cancel(self, reason: str = "") -> None:
        """Ask the run to stop, and return once the request is durable.

        The workflow gets `asyncio.CancelledError` where it waits, and may clean up with any
        operation. If it lets the error escape, the run ends as cancelled; use `result` to wait for
        that. A held or paused run gets the error when its code runs again. A second request has no
        effect.

        Args:
            reason: The message of the `CancelledError`. At most 1,000 characters.

        Raises:
            WorkflowFinished: The run has ended.
            RunNotFound: There is no such run.
        """
        await self._control("cancel", reason)

    async def terminate(self, reason: str = "") -> None:
        """End the run at once, without running its code, and return once that is durable.

        No `finally` block runs. Running steps are asked to stop, and their results are dropped.
        The argument and the errors are those of `cancel`.
        """
        await self._control("terminate", reason)

    async def pause(self, reason: str = "") -> None:
        """Stop the run from advancing until `resume` is called; return once that is durable.

        Running steps finish, but no step and no retry starts. Signals are buffered, queries are
        answered, and the run's timeout still applies. The argument and the errors are those of
        `cancel`.
        """
        await self._control("pause", reason)

    async def resume(self, reason: str = "") -> None:
        """Let a paused run continue. This has no effect on a run that is not paused.

        The argument and the errors are those of `cancel`.
        """
        await self._control("resume", reason)

    async def retry(
        self,
        reason: str = "",
        *,
        accept_inputs: bool = False,
        start: Literal["repeat", "new"] | None = None,
    ) -> Run[R]:
        """Continue a failed, timed-out or held run after a fix, and return once that is durable.

        Finished steps are not repeated. If the failure of a step was the last thing that the code
        received, the step runs again with the same idempotency key and the same input. A failed run
        continues as the next run of its ID. A run that is open and not held is left as it is.
        If the time limit has passed, the next run gets a fresh one of the same length.

        Args:
            reason: Why; `describe` shows it. At most 1,000 characters.
            accept_inputs: If the run is held for a moved or changed input, stop comparing the
                inputs of the calls that it has made so far. Its code then gets their results by
                position, and may repeat one of those calls.
            start: If the run is held for `start-taken-as-new`, whether its start repeats one that a
                restore has lost. With "repeat", its transactional steps return the stored results
                of equal calls. With "new", they write again.

        Returns:
            A handle for the run that continues.

        Raises:
            ResetRefused: The run has ended in another way, or a later start has used its ID.
            RunNotFound: There is no such run.
        """
        if type(accept_inputs) is not bool:
            raise TypeError(f"accept_inputs={accept_inputs!r}: pass True or False")
        if start not in (None, "repeat", "new"):
            raise ValueError(f'start={start!r}: pass "repeat" or "new"')
        newest = await self._client.call(NewestRequest(self.id))
        member = self.ordinal or newest
        request = RetryRequest(
            self.id, newest, None, member, accepts_inputs=accept_inputs, start=start or ""
        )
        ordinal = (await self._client.call(attributed(request, reason))).ordinal
        return self._successor(self.id, ordinal)

    async def reset(
        self,
        *,
        to: int | str,
        new_id: str | None = None,
        reapply: Reapply = "all",
        version: str | None = None,
        repeat_effects: bool = False,
        reason: str = "",
    ) -> Run[R]:
        """Start the next run of this ID from a position of this run's journal.

        The new run keeps the results before the position. Operations from there on get new
        idempotency keys, so their effects may happen twice. If this run is open, it is terminated.
        If its time limit has passed, the new run gets a fresh one of the same length.

        Args:
            to: The first operation to run again: its position, or its name if that is unique.
            new_id: Start the new run under this unused ID instead, and leave this run as it is.
                Any run can then be the source, and every step that runs gets a key of the new ID.
            reapply: Which of the messages that the code had not read at the position go to the new
                run: signals and updates ("all"), "signals" or "none".
            version: Another version of the workflow for the new run.
            repeat_effects: Confirms that operations with effects may run again.
            reason: Why; `describe` of the new run shows it. At most 1,000 characters.

        Returns:
            A handle for the new run, once its start is durable.

        Raises:
            ResetNotConfirmed: Operations with effects would run again; the message names them.
            ResetRefused: The journal has no such position, the version is not registered, the
                run is not the newest of its ID, or `new_id` is in use.
            RunNotFound: There is no such run.
        """
        if new_id is not None:
            check_id(new_id, what="new ID")
        if isinstance(to, str):
            check_name(to, what="name of an operation")
        elif type(to) is not int:
            raise TypeError(
                f"to={to!r}: give a position from `run.journal()`, or an operation's name"
            )
        elif not 1 <= to <= EVERY_POSITION:
            raise ValueError(f"to={to!r}: positions count from 1; see `run.journal()`")
        if reapply not in get_args(Reapply):
            raise ValueError(f"reapply={reapply!r}: choose 'all', 'signals' or 'none'")
        if version is not None:
            check_name(version, what="workflow version")
        # Fix the ordinal now, so that a repeated request cannot reset the run that it has started.
        ordinal = self.ordinal
        if ordinal is None:
            newest: int = await self._client.call(NewestRequest(self.id))
            ordinal = newest
        confirmed_to = EVERY_POSITION if repeat_effects else 0
        reset = ResetRequest(self.id, ordinal, None, to, reapply, version, confirmed_to)
        request = attributed(reset if new_id is None else reset.into(new_id), reason)
        ordinal = (await self._client.call(request)).ordinal
        return self._successor(new_id or self.id, ordinal)

    def _successor(self, workflow_id: str, ordinal: int) -> Run[R]:
        run: Run[R] = Run(self._client, workflow_id, ordinal, self._codec)
        run._is_from_reset = True
        return run

    async def _control(self, verb: ControlVerb, reason: str) -> None:
        await self._client.call(attributed(ControlRequest(self.id, self.ordinal, verb), reason))

    @overload
    async def update[O](
        self,
        update: UpdateSender[None, O],
        /,
        *,
        update_id: str | None = None,
        timeout: Duration | None = None,
    ) -> O: ...
    @overload
    async def update[I, O](
        self,
        update: UpdateSender[I, O],
        value: I,
        /,
        *,
        update_id: str | None = None,
        timeout: Duration | None = None,
    ) -> O: ...
    @overload
    async def update(
        self,
        update: str,
        value: Any = None,
        /,
        *,
        update_id: str | None = None,
        timeout: Duration | None = None,
    ) -> Any: ...
    async def update(
        self,
        update: UpdateSender[Any, Any] | str,
        value: Any = None,
        /,
        *,
        update_id: str | None = None,
        timeout: Duration | None = None,
    ) -> Any:
        """Send an update to the run, and return its handler's result once that is durable.

        Args:
            update: The update's definition, or its name.
            value: The handler's argument.
            update_id: Makes the call safe to retry: the handler runs once for this ID, and every
                call with the ID gets its outcome, even after the run has ended.
            timeout: How long to wait. The default is no limit.

        Raises:
            UpdateRejected: The validator refused the update, or the run is finishing.
            UpdateFailed: The handler raised an exception, or the run was cancelled, failed or was
                terminated before the handler returned. `__cause__` says which.
            UnknownHandler: The run has registered no handler for this update.
            WorkflowFinished: The run has ended.
            RunNotFound: There is no such run.
            Backlogged: The run has 256 updates in flight.
            EncodeError: The value does not have the update's input type.
            DecodeError: The value does not have the input type that the run's own code expects.
            TimeoutError: `timeout` has passed. The update itself continues.
        """
        typed = update_of(update)
        payload = call_at_level(self._client.format_level, typed.encode_input, value)
        return await self._send_update(typed, payload, update_id, timeout)

    async def _send_update(
        self,
        typed: Update[Any, Any],
        payload: bytes,
        update_id: str | None,
        timeout: Duration | None,
    ) -> Any:
        request = UpdateRequest(self.id, self.ordinal, typed.name, payload, update_id)
        failure = f"update {typed.name!r} of {self.id!r} did not end"
        reply = await reply_within(lambda: send_update(self._client, request), timeout, failure)
        return typed.decode_result(payload_of(self, typed.name, reply))

    @overload
    async def start_update[O](
        self,
        update: UpdateSender[None, O],
        /,
        *,
        update_id: str | None = None,
        timeout: Duration | None = None,
    ) -> UpdateHandle[O]: ...
    @overload
    async def start_update[I, O](
        self,
        update: UpdateSender[I, O],
        value: I,
        /,
        *,
        update_id: str | None = None,
        timeout: Duration | None = None,
    ) -> UpdateHandle[O]: ...
    @overload
    async def start_update(
        self,
        update: str,
        value: Any = None,
        /,
        *,
        update_id: str | None = None,
        timeout: Duration | None = None,
    ) -> UpdateHandle[Any]: ...
    async def start_update(
        self,
        update: UpdateSender[Any, Any] | str,
        value: Any = None,
        /,
        *,
        update_id: str | None = None,
        timeout: Duration | None = None,
    ) -> UpdateHandle[Any]:
        """Send an update to the run, and return a handle once its acceptance is durable.

        The arguments and the errors are those of `update`, except that `timeout` limits only the
        wait for the acceptance, and that only the handle's `result` raises `UpdateFailed`.
        """
        typed = update_of(update)
        payload = call_at_level(self._client.format_level, typed.encode_input, value)
        request = UpdateRequest(self.id, self.ordinal, typed.name, payload, update_id)
        failure = f"update {typed.name!r} of {self.id!r} was not accepted"
        reply = await reply_within(lambda: self._client.call(request), timeout, failure)
        if reply.stage is UpdateStage.REFUSED:
            payload_of(self, typed.name, reply)  # It raises the refusal.
        return UpdateHandle(self._client, self, typed, reply.update_id, reply)

    @overload
    def get_update[O](self, update: UpdateSender[Any, O], update_id: str, /) -> UpdateHandle[O]: ...
    @overload
    def get_update(self, update: str, update_id: str, /) -> UpdateHandle[Any]: ...
    def get_update(
        self, update: UpdateSender[Any, Any] | str, update_id: str, /
    ) -> UpdateHandle[Any]:
        """Return a handle for an update that was sent earlier. This sends and checks nothing.

        Args:
            update: The update's definition, which gives the result its type, or its name.
            update_id: The ID that the update was sent with, or `UpdateHandle.id`.

        Raises:
            ValueError: The ID is not valid.
        """
        update_id = check_id(update_id, what="update_id")
        return UpdateHandle(self._client, self, update_of(update), update_id)

    async def describe(self) -> RunInfo:
        """Return the run's status and what it is waiting for.

        Raises:
            RunNotFound: There is no such run.
        """
        return (await self._client.call(ShowRequest(self.id, self.ordinal)))[0]

    async def journal(self, *, full_inputs: bool = True) -> list[JournalEntry]:
        """Return the run's operations, in the order in which its code called them.

        Args:
            full_inputs: Large inputs may be stored as differences from earlier ones. True rebuilds
                the newest 256 MiB of them, and False none. See `JournalEntry.input_base` for those
                that are not rebuilt.

        Raises:
            RunNotFound: There is no such run.
        """
        request = ShowRequest(self.id, self.ordinal, with_journal=True, full_inputs=full_inputs)
        return (await self._client.call(request))[1]
