"""`engine.schedules`: start runs at the times of a calendar."""

import builtins
from collections.abc import Iterable, Mapping
from typing import Any, Protocol
lazy from datetime import datetime

from msgspec.structs import replace

from fusee.api.run_options import RunOptions
from fusee.base.run_rules import call_at_level
from fusee.client.schedules import NO_OPTIONS, ScheduleClient, with_options
from fusee.sdk.schedules.calendar import Calendar, rules_of
from fusee.sdk.workflow import Workflow
lazy from fusee.api.requests import Caller
lazy from fusee.embed.loop_bridge import LoopBridge
lazy from fusee.sdk.ops.search import SearchChange
lazy from fusee.sdk.queues import Queue
lazy from fusee.sdk.retry import Duration
lazy from fusee.sdk.schedules.messages import Put, ScheduleInfo, ScheduleListRow
lazy from fusee.sdk.schedules.state import Overlap


class CallSource(Protocol):
    """What `Schedules` uses of an engine."""

    def _client(self) -> Caller: ...

    def _new_id(self) -> str: ...


class Schedules:
    """The schedules of an engine, as `engine.schedules` gives them.

    A call that changes a schedule returns once the change is durable. Every call that takes a name,
    except `put`, raises `ScheduleNotFound` if there is no such schedule. A call on a held
    schedule raises `RunHeld`.
    """

    __slots__ = ("_engine", "_options")

    def __init__(self, engine: CallSource, options: Put = NO_OPTIONS) -> None:
        self._engine = engine
        self._options = options

    def _client(self) -> ScheduleClient:
        return ScheduleClient(self._engine._client(), self._engine._new_id)  # pyright: ignore[reportPrivateUsage]

    def options(
        self,
        *,
        overlap: Overlap | None = None,
        catchup: Duration | None = None,
        jitter: Duration | None = None,
        pause_on_failure: bool | None = None,
        skip: Calendar | Iterable[Calendar] | None = None,
        starts: datetime | None = None,
        ends: datetime | None = None,
        paused: bool | None = None,
        version: str | None = None,
        timeout: Duration | None = None,
        search: Iterable[SearchChange] | None = None,
        queue: Queue | str | None = None,
        priority: int | None = None,
        queue_timeout: Duration | None = None,
        debounce: None = None,
        headers: Mapping[str, str] | None = None,
    ) -> Schedules:
        """Return a view whose `put` uses these options. An option that is left out keeps its value.

        Args:
            overlap: What happens at a time when an earlier run is still open: "skip" (the default),
                "buffer_one", "buffer_all", "cancel_other", "terminate_other" or "allow_all".
            catchup: How late a run may still start after an outage. The default is 365 days, and
                the minimum is 10 s.
            jitter: Delays each start by up to this long, but never beyond the next time.
            pause_on_failure: Whether a run that fails or times out pauses the schedule.
            skip: Calendars whose times are left out, such as `Cron("* * 25 12 *")`.
            starts: The earliest time at which the schedule fires.
            ends: The latest time at which the schedule fires.
            paused: Whether a new schedule begins paused. It does not affect one that exists.
            version: The version of the workflow. The default is that of the function in `put`,
                or the newest one that follows it and is registered when a run starts.
            timeout: The time limit of each run.
            search: The initial search attributes of each run.
            queue: The queue of each run. The default is that of the workflow.
            priority: The priority of each run in its queue.
            queue_timeout: How long each run may wait in its queue.
            debounce: Is refused, because each run has its own ID. Use `overlap="buffer_one"`.
            headers: Strings that each run passes on to its steps and children, such as a tenant.
                Interceptors add none.

        Raises:
            ValueError: An option has an invalid value.
        """
        if debounce is not None:
            raise ValueError(
                "a schedule cannot be debounced, because each of its runs has its own ID; with"
                " overlap='buffer_one', the times that pass during a run become one next run. To"
                " join the debounced starts of an ID, schedule a workflow that calls"
                " ctx.options(debounce=...).child(...)"
            )
        options = with_options(
            self._options,
            overlap=overlap,
            catchup=catchup,
            jitter=jitter,
            pause_on_failure=pause_on_failure,
            skip=skip,
            starts=starts,
            ends=ends,
            paused=paused,
            version=version,
            timeout=timeout,
            search=search,
            queue=queue,
            priority=priority,
            queue_timeout=queue_timeout,
            headers=headers,
        )
        return Schedules(self._engine, options)

    async def put[**P](
        self,
        name: str,
        when: Calendar | Iterable[Calendar],
        workflow: Workflow[P, Any],
        /,
        *args: P.args,
        **kwargs: P.kwargs,
    ) -> bool:
        """Create a schedule, or replace the definition of the one that has this name.

        An existing schedule keeps its history and its open runs, and stays paused if it is. It is
        safe to call this each time the application starts. A new calendar begins at this call. An
        engine that is paused after a restore records the definition, and applies it when it is
        resumed.

        Args:
            name: The schedule's name: 1 to 256 bytes, without an `@`.
            when: A `Cron`, `Every` or `At`, or a list of them. With an empty list, only `trigger`
                starts runs.
            workflow: A workflow that was passed to `Engine.open`.
            *args: The workflow's arguments after `ctx`, up to 256 KiB.
            **kwargs: The workflow's keyword arguments.

        Returns:
            True if the schedule is new.

        Raises:
            ValueError: The name or an option is invalid, or a new schedule would never fire.
            UnknownWorkflow: The workflow or its version is not registered; in server mode, with
                any connected worker.
            PayloadMismatch: The arguments do not match the workflow's signature.
        """
        if not isinstance(workflow, Workflow):  # pyright: ignore[reportUnnecessaryIsInstance]
            raise TypeError(
                f"put takes a function decorated with @fusee.workflow, not {workflow!r}"
            )
        options = self._options.definition
        if options.queue is not None and workflow.queue is not None:
            options = replace(
                options,
                queue=workflow.queue._as_default(RunOptions(queue=options.queue)).queue,  # pyright: ignore[reportPrivateUsage]
            )
        level = self._engine._client().format_level  # pyright: ignore[reportPrivateUsage]
        definition = replace(
            options,
            timing=replace(options.timing, rules=rules_of(when)),
            workflow=workflow.name,
            passed_version=workflow.version,
            input=call_at_level(level, workflow.signature.check, args, kwargs),
        )
        return await self._client().put(name, replace(self._options, definition=definition))

    async def pause(self, name: str, note: str = "") -> bool:
        """Stop starting runs. Open runs go on, and the times that pass are not caught up later.

        Args:
            name: The schedule's name.
            note: The reason, which `describe` shows.

        Returns:
            False if the schedule was paused already.
        """
        return await self._client().pause(name, note)

    async def resume(self, name: str) -> bool:
        """Let a paused schedule start runs again. Returns False if it was not paused."""
        return await self._client().resume(name)

    async def trigger(self, name: str, *, overlap: Overlap | None = None) -> str | None:
        """Start an extra run now, even if the schedule is paused.

        Args:
            name: The schedule's name.
            overlap: The overlap policy for this run. The default is that of the schedule.

        Returns:
            The run's ID, such as `nightly@manual-1`, or None if the policy has skipped the run. If
            the policy makes the run wait, it does not exist yet.
        """
        return await self._client().trigger(name, overlap)

    async def backfill(
        self,
        name: str,
        start: datetime,
        end: datetime,
        *,
        overlap: Overlap = "buffer_all",
        repeat: bool = False,
    ) -> int:
        """Start a run for each past time of the schedule that has not had one.

        Backfills run beside the schedule's other runs, and neither wait for them nor stop them.

        Args:
            name: The schedule's name.
            start: The beginning of the period, inclusive.
            end: The end of the period, inclusive. It must not be in the future.
            overlap: The overlap policy among backfills. By default they run one after another.
            repeat: Start a run for every time, even if it has had one. The runs get new IDs, such
                as `nightly@2026-03-29T01:30:00Z-repeat-1`, and therefore new idempotency keys.

        Returns:
            The number of runs that have started or wait for their start.

        Raises:
            ValueError: The period is invalid, or more than 1,000 backfills would be waiting.
        """
        return (await self._client().backfill(name, start, end, overlap, repeat=repeat)).accepted

    async def delete(self, name: str) -> None:
        """Delete a schedule with its history. Open runs go on, and waiting runs never start."""
        await self._client().delete(name)

    async def describe(self, name: str) -> ScheduleInfo:
        """Return the definition and the state of a schedule."""
        return await self._client().describe(name)

    async def next(self, name: str, count: int = 10) -> builtins.list[datetime]:
        """Return the next times of a schedule, up to 1,000, in UTC and without jitter."""
        return await self._client().next(name, count)

    async def list(self) -> builtins.list[ScheduleListRow]:
        """Return all schedules, sorted by name."""
        return await self._client().rows()


class SyncSchedules:
    """The blocking form of `Schedules`, as `engine.sync.schedules` gives it."""

    __slots__ = ("_bridge", "_schedules")

    def __init__(self, schedules: Schedules, bridge: LoopBridge) -> None:
        self._schedules = schedules
        self._bridge = bridge

    def options(
        self,
        *,
        overlap: Overlap | None = None,
        catchup: Duration | None = None,
        jitter: Duration | None = None,
        pause_on_failure: bool | None = None,
        skip: Calendar | Iterable[Calendar] | None = None,
        starts: datetime | None = None,
        ends: datetime | None = None,
        paused: bool | None = None,
        version: str | None = None,
        timeout: Duration | None = None,
        search: Iterable[SearchChange] | None = None,
        queue: Queue | str | None = None,
        priority: int | None = None,
        queue_timeout: Duration | None = None,
        debounce: None = None,
        headers: Mapping[str, str] | None = None,
    ) -> SyncSchedules:
        """Return a view whose `put` uses these options; see `Schedules.options`."""
        view = self._schedules.options(
            overlap=overlap,
            catchup=catchup,
            jitter=jitter,
            pause_on_failure=pause_on_failure,
            skip=skip,
            starts=starts,
            ends=ends,
            paused=paused,
            version=version,
            timeout=timeout,
            search=search,
            queue=queue,
            priority=priority,
            queue_timeout=queue_timeout,
            debounce=debounce,
            headers=headers,
        )
        return SyncSchedules(view, self._bridge)

    def put[**P](
        self,
        name: str,
        when: Calendar | Iterable[Calendar],
        workflow: Workflow[P, Any],
        /,
        *args: P.args,
        **kwargs: P.kwargs,
    ) -> bool:
        """Create or edit a schedule; see `Schedules.put`."""
        return self._bridge.call(lambda: self._schedules.put(name, when, workflow, *args, **kwargs))

    def pause(self, name: str, note: str = "") -> bool:
        """Stop starting runs; see `Schedules.pause`."""
        return self._bridge.call(lambda: self._schedules.pause(name, note))

    def resume(self, name: str) -> bool:
        """Let a paused schedule start runs again; see `Schedules.resume`."""
        return self._bridge.call(lambda: self._schedules.resume(name))

    def trigger(self, name: str, *, overlap: Overlap | None = None) -> str | None:
        """Start an extra run now; see `Schedules.trigger`."""
        return self._bridge.call(lambda: self._schedules.trigger(name, overlap=overlap))

    def backfill(
        self,
        name: str,
        start: datetime,
        end: datetime,
        *,
        overlap: Overlap = "buffer_all",
        repeat: bool = False,
    ) -> int:
        """Start the runs of past times; see `Schedules.backfill`."""
        backfill = self._schedules.backfill
        return self._bridge.call(lambda: backfill(name, start, end, overlap=overlap, repeat=repeat))

    def delete(self, name: str) -> None:
        """Delete a schedule; see `Schedules.delete`."""
        self._bridge.call(lambda: self._schedules.delete(name))

    def describe(self, name: str) -> ScheduleInfo:
        """Describe a schedule; see `Schedules.describe`."""
        return self._bridge.call(lambda: self._schedules.describe(name))

    def next(self, name: str, count: int = 10) -> builtins.list[datetime]:
        """Return the next times of a schedule; see `Schedules.next`."""
        return self._bridge.call(lambda: self._schedules.next(name, count))

    def list(self) -> builtins.list[ScheduleListRow]:
        """Return all schedules; see `Schedules.list`."""
        return self._bridge.call(self._schedules.list)
