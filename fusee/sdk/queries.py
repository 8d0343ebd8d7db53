"""Answer queries from the current state of a run's code.

A handler may only read, and may not call operations. A handler that changes a variable of its run,
wakes other code by setting an event or starting a task, or cancels something, has made a change
that a replay will not repeat. The caller then gets `ReadOnlyViolation`, and the run is marked as
`spoiled`. The engine evicts it and replays its journal, which has no trace of the query.
"""

import inspect
from collections.abc import Callable
from contextvars import Context as VarContext
from typing import Any

from fusee.base.errors import PayloadError, QueryFailed, ReadOnlyViolation, UnknownHandler
from fusee.base.exits import pass_on_exit
from fusee.loop.current_loop import RunningLoop
from fusee.sdk.run_snapshot import Change, Snapshot
from fusee.sdk.source import definition_site
from fusee.values.failure.recorded import repr_of
lazy from fusee.loop.workflow_loop import WorkflowLoop
lazy from fusee.sdk.messages import Query
lazy from fusee.sdk.query_checks import HandlerChecks, QueryChecks
lazy from fusee.sdk.workflow import Workflow
lazy from fusee.values.codec.payload import Codec

_IN_QUERY = "a query handler: a query reads, it changes nothing"


def _shared_roots(workflow: Callable[..., Any], handler: object) -> list[object]:
    """Return what exists before a run does: the workflow's closure, and the modules' globals."""
    scopes: list[dict[str, object]] = [
        getattr(one, "__globals__", {}) for one in (workflow, handler)
    ]
    return [workflow, *(value for scope in scopes for value in list(scope.values()))]


class Queries:
    """The query handlers of one loaded run."""

    __slots__ = ("_handlers", "_loop", "_variables", "answering", "reader", "spoiled")

    def __init__(self, loop: WorkflowLoop, variables: VarContext) -> None:
        self._loop = loop
        self._variables = variables
        self._handlers: dict[str, tuple[Query[Any, Any], Callable[..., Any]]] = {}
        self.answering = False
        """Whether read-only code is running, during which operations are refused."""
        self.reader = _IN_QUERY
        """Describes that code in the refusal: a query handler, a validator or a predicate."""
        self.spoiled = False
        """Whether a handler has changed the run, so that only a replay can restore its state."""

    def register(self, query: Query[Any, Any], handler: Callable[..., Any]) -> None:
        """Register a handler, in place of any earlier one for the same query."""
        if inspect.iscoroutinefunction(handler):
            raise TypeError(f"the handler of {query!r} is async; a query answers at once: use def")
        self._handlers[query.name] = (query, handler)

    def close(self) -> None:
        """Drop all handlers, because the run's code has left memory."""
        self._handlers.clear()

    def answer(
        self, workflow: Workflow[Any, Any], checks: QueryChecks | None, name: str, payload: bytes
    ) -> bytes:
        """Call a query's handler and return the answer's payload. Errors go to the caller.

        Without `checks`, the run's state is in another process.
        """
        known = self._handlers.get(name)
        if known is None:
            names = sorted(self._handlers)
            listed = ", ".join(names) or "none"
            raise UnknownHandler(f"{workflow.name} has no query {name!r} (known: {listed})", names)
        query, handler = known
        given, answer = query.codecs
        args = () if payload in (b"", b"null") else (given.decode(payload),)
        key, snapshot = (workflow.name, workflow.version, name), None
        due = None if checks is None else checks.by_query.get(key) or checks.add(key, handler)
        if due is not None:
            if due.unchecked_calls:
                due.unchecked_calls -= 1
            else:
                snapshot = Snapshot([handler])
        try:
            value = self.call_read_only(handler, args, _IN_QUERY)
        except ReadOnlyViolation:
            raise
        except BaseException as error:
            pass_on_exit(error)
            raise QueryFailed(f"query {name!r} raised {repr_of(error)}") from error
        finally:
            has_woken, change = self.spoiled, None
            if due is not None and snapshot is not None:
                change = self._check(workflow, handler, snapshot, due)
        if change is Change.STATE:
            site = definition_site(handler)
            raise ReadOnlyViolation(
                f"the handler of query {name!r}{f' at {site}' if site else ''} changed the state of"
                " its run, which a replay would not repeat; use an update for that. The run was"
                " taken back to its recorded state"
            )
        if has_woken:
            raise ReadOnlyViolation(
                f"the handler of query {name!r} woke code of its run, or cancelled something: a "
                "query reads, it changes nothing; the run was taken back to its recorded state"
            )
        try:
            return answer.encode(value)
        except PayloadError as error:
            # The bare error would not say that the answer is at fault, and not the input.
            raise QueryFailed(
                f"query {name!r} gave an answer that cannot be sent: {error}"
            ) from error

    def _check(
        self, workflow: Workflow[Any, Any], handler: object, before: Snapshot, due: HandlerChecks
    ) -> Change:
        """Return what a handler has changed, and mark the run as spoiled if that is anything."""
        change = before.change(lambda: _shared_roots(inspect.unwrap(workflow.fn), handler))
        if change is not Change.NONE:
            self.spoiled = True  # A replay undoes the change.
        due.is_suspect |= change is Change.STATE
        due.note_check(before.size)
        return change

    def input_codec(self, name: str) -> Codec | None:
        """Return the codec of a query's input, if the query has a handler."""
        return self._handlers[name][0].codecs[0] if name in self._handlers else None

    def call_read_only(
        self, handler: Callable[..., Any], args: tuple[Any, ...], reader: str
    ) -> Any:
        """Call a function between two turns, as code of this run that may change nothing."""
        loop = self._loop
        created = loop.created
        self.answering, self.reader = True, reader
        try:
            with RunningLoop(loop):
                return self._variables.copy().run(handler, *args)
        finally:
            self.answering = False
            # A new future shifts the numbers of later ones, which decide their order in sets.
            if loop.ready or loop.created != created:
                self.spoiled = True
