"""`engine.bulk(...)`: make one call on many runs."""

from collections.abc import Callable, Iterable
from typing import Any, Protocol, overload

from msgspec.structs import replace

from fusee.base.names import check_id, check_ordinal, check_reason
from fusee.base.run_rules import call_at_level
from fusee.client import bulk
from fusee.client.match import matching
from fusee.sdk.messages import SignalSender, signal_of
lazy from fusee.api.requests import Caller, ControlVerb, Request
lazy from fusee.embed.loop_bridge import LoopBridge
lazy from fusee.engine.reports.list_types import BulkResult, ListRequest
lazy from fusee.sdk.ops.search import SearchChange


class NamedRun(Protocol):
    """Anything that names a run, such as a `Run` or a `RunListRow`."""

    @property
    def id(self) -> str:
        """The workflow ID."""
        ...

    @property
    def ordinal(self) -> int | None:
        """Which run of the ID; None for the newest."""
        ...


class Bulk:
    """Calls on many runs. Get it from `Engine.bulk`.

    Each call lists its runs first, then acts on them, and returns once every change is durable. A
    run that refuses is reported in the result. An error that concerns all runs, such as `BadQuery`
    or `NoQuorum`, is raised; the runs before it keep their change.

    After an interruption, repeat the call on this object, or on one with the same `request_id`. No
    run gets the call twice. To retry the same runs or to send them the same signal once more on
    purpose, get a new object.
    """

    def __init__(
        self,
        client: Callable[[], Caller],
        runs: str | Iterable[str | NamedRun],
        match: Iterable[SearchChange],
        request_id: str,
        progress: Callable[[BulkResult], object] | None,
    ) -> None:
        self._client = client
        self._progress = progress
        self.request_id = check_id(request_id, what="request_id")
        """The ID under which the runs record these calls."""
        self._runs: ListRequest | bulk.Selection
        if isinstance(runs, str):
            self._runs = matching(runs, match)
        elif tuple(match):
            raise TypeError("match= narrows a query; with a list of runs, leave it out")
        elif hasattr(runs, "__aiter__") and not hasattr(runs, "__iter__"):
            raise TypeError("pass the query itself, or a list: [row async for row in rows]")
        else:
            self._runs = bulk.selection_of(map(_ref_of, runs))

    async def cancel(self, reason: str = "") -> BulkResult:
        """Ask the open runs to stop; see `Run.cancel`."""
        return await self._control("cancel", reason)

    async def terminate(self, reason: str = "") -> BulkResult:
        """End the open runs without running their code; see `Run.terminate`."""
        return await self._control("terminate", reason)

    async def pause(self, reason: str = "") -> BulkResult:
        """Pause the open runs; see `Run.pause`."""
        return await self._control("pause", reason)

    async def resume(self, reason: str = "") -> BulkResult:
        """Let the paused runs continue; see `Run.resume`."""
        return await self._control("resume", reason)

    async def retry(self, reason: str = "") -> BulkResult:
        """Continue the failed and held runs that are the newest of their ID; see `Run.retry`.

        A query selects timed-out runs only if it names the status `'timed_out'`.
        """
        return await self._call(bulk.retry(self.request_id).with_actor("", check_reason(reason)))

    @overload
    async def signal(self, signal: SignalSender[None], /) -> BulkResult: ...
    @overload
    async def signal[T](self, signal: SignalSender[T], value: T, /) -> BulkResult: ...
    @overload
    async def signal(self, signal: str, value: Any = None, /) -> BulkResult: ...
    async def signal(self, signal: SignalSender[Any] | str, value: Any = None, /) -> BulkResult:
        """Send a signal to the open runs; see `Run.signal`."""
        typed = signal_of(signal)
        payload = call_at_level(self._client().format_level, typed.encode, value)
        return await self._call(bulk.signal(typed.name, payload, self.request_id))

    async def delete(self) -> BulkResult:
        """Delete the runs that have ended; see `Engine.delete`."""
        return await self._call(bulk.delete())

    async def _control(self, verb: ControlVerb, reason: str) -> BulkResult:
        template = bulk.control(verb, check_reason(reason), self.request_id)
        if verb in ("pause", "resume"):  # With a fixed ID, a pause after a resume would be dropped.
            template = replace(template, request_id=None, is_retry=False)
        return await self._call(template)

    async def _call(self, template: Request[Any]) -> BulkResult:
        client, runs = self._client(), self._runs
        if not isinstance(runs, bulk.Selection):
            runs = await bulk.select(client, template, runs.query, runs.keys)
        return await bulk.BulkCall(client, template, runs).run(self._progress)


def _ref_of(run: str | NamedRun) -> bulk.RunRef:
    if isinstance(run, str):
        return bulk.RunRef(check_id(run, what="workflow ID"), None)
    if not (hasattr(run, "id") and hasattr(run, "ordinal")):
        raise TypeError(f"{run!r} names no run; pass IDs, handles, or rows of `engine.runs`")
    return bulk.RunRef(check_id(run.id, what="workflow ID"), check_ordinal(run.ordinal))


class SyncBulk:
    """The blocking form of `Bulk`. Get it from `engine.sync.bulk`."""

    __slots__ = ("_bridge", "_bulk", "request_id")

    def __init__(self, bulk: Bulk, bridge: LoopBridge) -> None:
        self._bulk = bulk
        self._bridge = bridge
        self.request_id = bulk.request_id

    def cancel(self, reason: str = "") -> BulkResult:
        """Ask the open runs to stop; see `Bulk.cancel`."""
        return self._bridge.call(lambda: self._bulk.cancel(reason))

    def terminate(self, reason: str = "") -> BulkResult:
        """End the open runs; see `Bulk.terminate`."""
        return self._bridge.call(lambda: self._bulk.terminate(reason))

    def pause(self, reason: str = "") -> BulkResult:
        """Pause the open runs; see `Bulk.pause`."""
        return self._bridge.call(lambda: self._bulk.pause(reason))

    def resume(self, reason: str = "") -> BulkResult:
        """Let the paused runs continue; see `Bulk.resume`."""
        return self._bridge.call(lambda: self._bulk.resume(reason))

    def retry(self, reason: str = "") -> BulkResult:
        """Continue the failed and held runs; see `Bulk.retry`."""
        return self._bridge.call(lambda: self._bulk.retry(reason))

    @overload
    def signal(self, signal: SignalSender[None], /) -> BulkResult: ...
    @overload
    def signal[T](self, signal: SignalSender[T], value: T, /) -> BulkResult: ...
    @overload
    def signal(self, signal: str, value: Any = None, /) -> BulkResult: ...
    def signal(self, signal: Any, value: Any = None, /) -> BulkResult:
        """Send a signal to the open runs; see `Bulk.signal`."""
        return self._bridge.call(lambda: self._bulk.signal(signal, value))

    def delete(self) -> BulkResult:
        """Delete the runs that have ended; see `Bulk.delete`."""
        return self._bridge.call(self._bulk.delete)
