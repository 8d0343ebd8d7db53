"""`start`, `run`, `get`, `options`: the calls that begin runs and find them, with their types.

Said once for whatever carries them to an engine: `Engine` itself, and the simulator, whose
engines come and go.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, ParamSpec, Self, TypeVar

from fusee.admin.run_tree import tree_of
from fusee.api.requests import Caller, Count, Delete
from fusee.base.names import check_id, check_ordinal
from fusee.embed.run_handle import Run
from fusee.embed.run_list import RunList, matching
from fusee.record.codec.payload import codec_for

if TYPE_CHECKING:
    from collections.abc import Iterable

    from fusee.embed.options import StartOptions
    from fusee.engine.commands.start import OnConflict, Reuse
    from fusee.engine.list_types import RunCount
    from fusee.engine.tree import RunTree
    from fusee.sdk.ops.search import SearchChange
    from fusee.sdk.workflow import Workflow

P = ParamSpec("P")
R = TypeVar("R")


class EngineCalls:
    """What `Engine` offers to whoever starts runs."""

    _options: StartOptions

    def options(
        self,
        *,
        on_conflict: OnConflict | None = None,
        reuse: Reuse | None = None,
        version: str | None = None,
        request_id: str | None = None,
        search: Iterable[SearchChange] | None = None,
    ) -> Self:
        """Return this engine with options for `start` and `run`.

        on_conflict: when a run of the ID is open: "fail", "use_existing",
        "terminate_existing". version: of the workflow, default the one given. request_id: makes a
        repeated start the same start. search: what new runs are found by from their start,
        `[customer.set("anna")]`; see `SearchKey`.

        reuse: when the last run of the ID has ended. The default, "allow_failed_only", starts a new
        run unless that one completed, whatever `on_conflict` says. The new run calls every step
        again, with new idempotency keys. "reject" raises `AlreadyFinished` instead: use it for work
        that must not happen twice, such as a payment. "allow" always starts a new run.
        """
        view = object.__new__(type(self))
        view.__dict__.update(self.__dict__)
        view._options = self._options.updated(on_conflict, reuse, version, request_id, search)
        return view

    async def start(
        self, workflow: Workflow[P, R], workflow_id: str, /, *args: P.args, **kwargs: P.kwargs
    ) -> Run[R]:
        """Start a run; return once that is durable.

        Raises `AlreadyRunning`, `AlreadyFinished` (their `.run` is the run that is there),
        `UnknownWorkflow`, `PayloadMismatch`, `EncodeError`, `StorageFull`.
        """
        return await self._start(workflow, workflow_id, args, kwargs, is_acknowledged=True)

    async def run(
        self, workflow: Workflow[P, R], workflow_id: str, /, *args: P.args, **kwargs: P.kwargs
    ) -> R:
        """Start a run and wait for its result. Raises what `start` and `Run.result` raise."""
        # The result waits for a later ticket than the start, so it acknowledges both.
        run = await self._start(workflow, workflow_id, args, kwargs, is_acknowledged=False)
        return await run.result()

    def get(self, workflow: Workflow[P, R] | str, workflow_id: str) -> Run[R]:
        """Return a handle of the newest run of an ID; nothing is looked up yet.

        A workflow's name serves for workflows that are not registered here; its results
        then come as plain JSON values.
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
        """Return runs as an async iterator, the newest first: `engine.runs("Total > 100")`.

        query: see docs/search.md. match: values that runs must have, `[customer.set(name)]`; the
        way for values that come from outside. limit: how many runs at most, all without it.
        cursor: that of an earlier list of the same query, which this one goes on with. This, or
        going through the list, raises `BadQuery` for a query that makes no sense, `StorageFull`
        while the disk takes nothing for the run store, and `Overloaded` while that fails otherwise.
        """
        return RunList(self._client(), matching(query, match, cursor), limit)

    async def count(self, query: str = "", *, match: Iterable[SearchChange] = ()) -> RunCount:
        """Return how many runs match, and how many of each group: "GROUP BY status".

        Arguments and errors are those of `runs`.
        """
        wanted = matching(query, match)
        return await self._client().call(Count(wanted.query, wanted.keys))

    async def tree(self, workflow_id: str, ordinal: int | None = None) -> RunTree:
        """Return a run with the runs that it is linked with: those that it continues or that
        continue it, and those under the IDs that it has sent signals to.

        Without an ordinal it is the newest run of the ID. Raises `RunNotFound`.
        """
        check_id(workflow_id, what="workflow ID")
        return await tree_of(self._client(), workflow_id, check_ordinal(ordinal))

    async def delete(self, workflow_id: str, ordinal: int | None = None) -> bool:
        """Delete a run that has ended, with its journal and everything that is known of it.

        Returns once that is durable; False if the run was gone already. Without an ordinal it is
        the newest run of the ID. Those of a list: `await engine.delete(row.id, row.ordinal)`.

        In a group False does not prove that somebody else deleted it: a call that is sent again
        after a failover may find gone what it has deleted itself. Either way the run is gone.

        Raises `StillRunning` for a run that is open, and `RunNotFound` where there never was one.
        """
        check_id(workflow_id, what="workflow ID")
        return (await self._client().call(Delete(workflow_id, check_ordinal(ordinal)))).was_there

    async def _start(
        self,
        workflow: Workflow[Any, R],
        workflow_id: str,
        args: tuple[Any, ...],
        kwargs: dict[str, Any],
        *,
        is_acknowledged: bool,
    ) -> Run[R]:
        """Start a run; with `is_acknowledged` false, perhaps return before it is durable."""
        raise NotImplementedError

    def _client(self) -> Caller:
        """Return what carries the calls of a run."""
        raise NotImplementedError
