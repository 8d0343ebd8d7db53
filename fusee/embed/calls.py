"""The calls that start, find and delete runs. `Engine` and the simulator both inherit them."""

from collections.abc import Callable, Iterable, Mapping
from typing import Any, Self

from msgspec.structs import replace

from fusee.api.requests import Caller, CountRunsRequest, DeleteRequest
from fusee.base.names import check_id, check_ordinal
from fusee.base.run_rules import call_at_level
from fusee.client.actor import attributed
from fusee.client.match import matching
from fusee.embed.completions import CompletionCalls
from fusee.embed.limits import Limits
from fusee.embed.run_handle import Run
from fusee.embed.run_list import RunList
from fusee.sdk.messages import SignalSender, UpdateSender, signal_of, update_of
from fusee.values.codec.payload import codec_for
from fusee.wire.calls import StartMessage
lazy from fusee.admin.run_tree import tree_of
lazy from fusee.embed.bulk import Bulk, NamedRun
lazy from fusee.embed.options import StartOptions
lazy from fusee.embed.queues import Queues
lazy from fusee.embed.schedules import Schedules
lazy from fusee.engine.command_types import OnConflict, Reuse
lazy from fusee.engine.reports.list_types import BulkResult, RunCount
lazy from fusee.engine.reports.tree import RunTree
lazy from fusee.sdk.interceptors import InterceptorChain
lazy from fusee.sdk.ops.search import SearchChange
lazy from fusee.sdk.queues import Queue
lazy from fusee.sdk.retry import Duration
lazy from fusee.sdk.workflow import Workflow


class StartView:
    """Something that starts runs, and has views with other options: an engine or an outbox."""

    _options: StartOptions

    def options(
        self,
        *,
        on_conflict: OnConflict | None = None,
        reuse: Reuse | None = None,
        version: str | None = None,
        request_id: str | None = None,
        search: Iterable[SearchChange] | None = None,
        delay: Duration | None = None,
        timeout: Duration | None = None,
        timeout_grace: Duration | None = None,
        memo: Mapping[str, Any] | None = None,
        queue: Queue | str | None = None,
        priority: int | None = None,
        queue_timeout: Duration | None = None,
        debounce: Duration | None = None,
        debounce_max: Duration | None = None,
        wait_for_worker: bool | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> Self:
        """Return a view whose starts use the given options.

        An option that is left out keeps its value from this view.

        Args:
            on_conflict: What to do if a run of the ID is open. "fail" (the default) raises
                `AlreadyRunning`, "use_existing" returns that run, and "terminate_existing"
                terminates it and starts a new one.
            reuse: What to do if the last run of the ID has ended, whatever `on_conflict` says.
                A new run calls every step again, with new idempotency keys. So by default a start
                raises `AlreadyFinished`, unless that run ended without completing and before any
                operation with effects. "allow_failed_only" starts a new run unless that one
                completed, "allow" always starts one, and "reject" never does.
            version: The version of the workflow to start. The default is the version of the
                definition that is passed to `start`.
            request_id: Makes the start safe to retry: starts with the same workflow ID and request
                ID create one run.
            search: The initial search attributes of new runs, such as `[customer.set("anna")]`; see
                `SearchKey`.
            delay: How long a new run waits before its code begins. The run exists at once, and
                buffers signals.
            timeout: The time limit of a new run, from the end of its delay or from its admission.
                It includes the runs that continue it. At the limit the run is cancelled, and it
                ends as timed out.
            timeout_grace: How long the code may clean up after `timeout`, before the run is closed
                without it. The default is 30 s.
            memo: JSON values that `describe()` shows, up to 32 KiB. They cannot be searched or
                changed.
            queue: The queue in which a new run waits for a slot, such as `reports.key(customer)`,
                or its name. The default is that of the workflow.
            priority: From -1000 to 1000. A queue admits higher priorities first. The default is 0.
            queue_timeout: How long a new run may wait in its queue. It then ends as timed out.
            debounce: Begin the run only when no start of its ID has come for this long, with the
                newest input. If a run of the ID has begun, one next run follows it.
            debounce_max: The longest time for which further starts can put a debounced run off.
            wait_for_worker: With False, a client's `start`, `signal_with_start` and `Run.signal`
                return once the server has stored the call, also while no worker is connected. A
                refusal is then reported to operators, not raised. An engine that runs workflows
                executes the call as usual.
            headers: Strings that a new run passes on to its steps and children, such as a tenant.
                They may have 8 KiB in all. An `Interceptor` can add to them.

        Raises:
            ValueError: An option has an invalid value.
        """
        options = self._options.updated(on_conflict, reuse, version, request_id, search)
        if headers is not None:
            options = options.with_headers(headers)
        if wait_for_worker is not None:
            options = replace(options, waits_for_worker=wait_for_worker)
        return self._with_options(
            options.with_run_options(
                delay,
                timeout,
                timeout_grace,
                memo,
                (queue, priority, queue_timeout),
                debounce,
                debounce_max,
            )
        )

    def _with_options(self, options: StartOptions) -> Self:
        view = object.__new__(type(self))
        view.__dict__.update(self.__dict__)
        view._options = options
        return view


class EngineCalls(StartView, CompletionCalls):
    """The calls of an engine. A subclass supplies `_start`, `_new_id` and `_client`."""

    @property
    def schedules(self) -> Schedules:
        """The schedules, which start runs at the times of a calendar."""
        return Schedules(self)

    @property
    def queues(self) -> Queues:
        """Lists the queues of runs, and pauses, resumes and resizes them."""
        return Queues(self._client, self._new_id)

    @property
    def limits(self) -> Limits:
        """Lists the engine's concurrency limits and rate limits, and changes them at run time."""
        return Limits(self._client, self._new_id)

    async def start[**P, R](
        self, workflow: Workflow[P, R], workflow_id: str, /, *args: P.args, **kwargs: P.kwargs
    ) -> Run[R]:
        """Start a run, and return its handle once the start is durable.

        Args:
            workflow: A workflow that was passed to `Engine.open`.
            workflow_id: Your name for this work, 1 to 512 bytes. An ID has at most one open run.
            *args: The workflow's arguments after `ctx`.
            **kwargs: The workflow's keyword arguments.

        Raises:
            AlreadyRunning: A run of this ID is open. The error's `run` is its handle.
            AlreadyFinished: The `reuse` option forbids another run. The error's `run` is the handle
                of the last one.
            UnknownWorkflow: The workflow or its version is not registered; in server mode, with
                any connected worker.
            PayloadMismatch: The arguments do not match the workflow's signature.
            EncodeError: An argument cannot be stored.
            StorageFull: The disk is nearly full.
            UnknownQueue: No code has declared the queue.
            Overloaded: The engine or the queue has too much work waiting. Nothing was started.
            NoQuorum: In a group, no primary answered for 30 s. Nothing was started.
            OutcomeUnknown: In a group, the run may have been started. Retry with the error's
                `request_id`.
        """
        return await self._start(workflow, workflow_id, args, kwargs, is_acknowledged=True)

    async def run[**P, R](
        self, workflow: Workflow[P, R], workflow_id: str, /, *args: P.args, **kwargs: P.kwargs
    ) -> R:
        """Start a run and return its result.

        It takes the arguments of `start`, and raises the errors of `start` and `Run.result`.
        """
        # The result waits for a later ticket than the start, so it acknowledges both.
        run = await self._start(workflow, workflow_id, args, kwargs, is_acknowledged=False)
        del args, kwargs  # They are stored, and the wait may be long.
        return await run.result()

    async def signal_with_start[**P, R, T](
        self,
        workflow: Workflow[P, R],
        workflow_id: str,
        signal: SignalSender[T] | str,
        value: T,
        /,
        *args: P.args,
        **kwargs: P.kwargs,
    ) -> Run[R]:
        """Start a run and send it a signal. The two become durable together, or not at all.

        With `options(on_conflict="use_existing")`, an open run of the ID gets the signal instead.
        The `request_id` option is also the signal's ID, and makes the whole call safe to retry. The
        errors are those of `start` and `Run.signal`.

        Args:
            workflow: A workflow that was passed to `Engine.open`.
            workflow_id: The ID of the run.
            signal: The signal's definition, or its name.
            value: The signal's value, or None if it has none.
            *args: The workflow's arguments after `ctx`.
            **kwargs: The workflow's keyword arguments.
        """
        typed, request_id = signal_of(signal), self._options.request_id or self._new_id()
        payload = call_at_level(self._client().format_level, typed.encode, value)
        is_id_given = self._options.request_id is not None
        message = StartMessage(False, typed.name, payload, request_id, is_id_given=is_id_given)
        return await self.options(request_id=request_id)._start(
            workflow, workflow_id, args, kwargs, is_acknowledged=True, message=message
        )

    async def update_with_start[**P, R, T, A](
        self,
        workflow: Workflow[P, R],
        workflow_id: str,
        update: UpdateSender[T, A] | str,
        value: T,
        /,
        *args: P.args,
        **kwargs: P.kwargs,
    ) -> tuple[Run[R], A]:
        """Start a run and send it an update. The two become durable together, or not at all.

        With `options(on_conflict="use_existing")`, an open run of the ID gets the update instead.
        The `request_id` option is also the update's ID, and makes the whole call safe to retry. The
        errors are those of `start` and `Run.update`. If the update is rejected, the run still
        exists, and `UpdateRejected.run` is its handle.

        Args:
            workflow: A workflow that was passed to `Engine.open`.
            workflow_id: The ID of the run.
            update: The update's definition, or its name.
            value: The handler's argument, or None if it takes none.
            *args: The workflow's arguments after `ctx`.
            **kwargs: The workflow's keyword arguments.

        Returns:
            The run's handle, and the handler's result.
        """
        typed, request_id = update_of(update), self._options.request_id or self._new_id()
        payload = call_at_level(self._client().format_level, typed.encode_input, value)
        is_id_given = self._options.request_id is not None
        message = StartMessage(True, typed.name, payload, request_id, is_id_given=is_id_given)
        run = await self.options(request_id=request_id)._start(
            workflow, workflow_id, args, kwargs, is_acknowledged=True, message=message
        )
        result: A = await run._send_update(typed, payload, request_id, None)  # pyright: ignore[reportPrivateUsage]
        return run, result

    def get[**P, R](self, workflow: Workflow[P, R] | str, workflow_id: str) -> Run[R]:
        """Return a handle for the newest run of an ID, without checking that there is one.

        Args:
            workflow: The workflow, which gives the result its type. Pass its name if this process
                lacks the code; the result is then a plain JSON value.
            workflow_id: The ID that was passed to `start`.
        """
        check_id(workflow_id, what="workflow ID")
        if isinstance(workflow, str):
            codec = codec_for(Any, where=f"result of workflow '{workflow}'")
        else:
            codec = workflow.signature.result_codec
        return Run(self._client(), workflow_id, None, codec)

    def runs(
        self,
        query: str = "",
        *,
        match: Iterable[SearchChange] = (),
        limit: int | None = None,
        cursor: str | None = None,
    ) -> RunList:
        """Return an async iterator over the runs that match a query, newest first.

        Args:
            query: A filter such as `"Total > 100"`; see docs/reference/search.md. The default
                matches all runs.
            match: Search attributes that the runs must have, such as `[customer.set(name)]`. Use it
                for untrusted values, instead of formatting them into `query`.
            limit: The largest number of runs to return. The default is all of them.
            cursor: The `cursor` of an earlier list with the same query, to continue that list.

        Raises:
            BadQuery: The query is invalid. This and the other errors may also be raised while
                iterating.
            StorageFull: The run store cannot be updated because its disk is full.
            Overloaded: The run store cannot be updated for another reason, or too many queries are
                in progress.
        """
        return RunList(self._client(), matching(query, match, cursor), limit)

    async def count(self, query: str = "", *, match: Iterable[SearchChange] = ()) -> RunCount:
        """Count the runs that match a query, by group if it ends in "GROUP BY status" or the like.

        The arguments and errors are those of `runs`.
        """
        wanted = matching(query, match)
        return await self._client().call(CountRunsRequest(wanted.query, wanted.keys))

    def bulk(
        self,
        runs: str | Iterable[str | NamedRun],
        *,
        match: Iterable[SearchChange] = (),
        request_id: str | None = None,
        progress: Callable[[BulkResult], object] | None = None,
    ) -> Bulk:
        """Return an object that cancels, retries, signals or otherwise acts on many runs.

        Args:
            runs: A query, as for `runs`; it needs a condition, such as `"run > 0"` for all runs.
                Or a list of workflow IDs, handles, or rows of a list.
            match: Search attributes that the runs of the query must have.
            request_id: Makes a call safe to repeat in another process, as after a crash. The
                default is a new ID, which serves for a repetition on the returned object.
            progress: A function that gets the outcomes so far, after every 100 runs or fewer. It
                is called on the engine's loop, so it must not block.
        """
        request_id = self._new_id() if request_id is None else request_id
        return Bulk(self._client, runs, match, request_id, progress)

    async def tree(self, workflow_id: str, ordinal: int | None = None) -> RunTree:
        """Return a run together with the runs that are linked to it.

        Those are its parent, its children, the runs that it continues or that continue it, and the
        runs of the IDs to which it has sent signals.

        Args:
            workflow_id: The ID of the run.
            ordinal: Which run of the ID, counted from 1. The default is the newest.

        Raises:
            RunNotFound: There is no such run.
        """
        check_id(workflow_id, what="workflow ID")
        return await tree_of(self._client(), workflow_id, check_ordinal(ordinal))

    async def delete(self, workflow_id: str, ordinal: int | None = None) -> bool:
        """Delete a run that has ended, with its journal, and return once the deletion is durable.

        To delete a run from a list, call `await engine.delete(row.id, row.ordinal)`.

        Args:
            workflow_id: The ID of the run.
            ordinal: Which run of the ID, counted from 1. The default is the newest.

        Returns:
            True if this call deleted the run, and False if it was already gone. In a group, a call
                that is retried after a failover may return False for a run that it deleted itself.

        Raises:
            StillRunning: The run is open.
            RunNotFound: There never was such a run.
        """
        check_id(workflow_id, what="workflow ID")
        request = attributed(DeleteRequest(workflow_id, check_ordinal(ordinal)))
        return (await self._client().call(request)).was_there

    async def _start[R](
        self,
        workflow: Workflow[Any, R],
        workflow_id: str,
        args: tuple[Any, ...],
        kwargs: dict[str, Any],
        *,
        is_acknowledged: bool,
        message: StartMessage | None = None,
    ) -> Run[R]:
        """Start a run. Unless `is_acknowledged`, this may return before the start is durable."""
        raise NotImplementedError

    async def _start_intercepted[R](
        self,
        chain: InterceptorChain,
        workflow: Workflow[Any, R],
        workflow_id: str,
        args: tuple[Any, ...],
        kwargs: dict[str, Any],
        message: StartMessage | None,
    ) -> Run[R]:
        """Like `_start`, inside the blocks of interceptors. They end once the start is durable."""
        with chain.around_start(workflow_id, workflow, self._options.run_options.headers) as start:
            view = self._with_options(self._options.intercepted(start.headers))
            return await view._start(
                workflow, workflow_id, args, kwargs, is_acknowledged=True, message=message
            )

    def _new_id(self) -> str:
        """Return a random request ID."""
        raise NotImplementedError

    def _client(self) -> Caller:
        """Return the transport that executes this engine's requests."""
        raise NotImplementedError
