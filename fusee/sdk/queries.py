"""Answer queries from the current state of a run's code.

A handler may only read, and may not call operations. A handler that wakes other code of its run, by
setting an event or starting a task, or that cancels something, has made a change that a replay will
not repeat. The caller then gets `ReadOnlyViolation`, and the run is marked as `spoiled`. The engine
evicts it and replays its journal, which has no trace of the query.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from fusee.base.errors import PayloadError, QueryFailed, ReadOnlyViolation, UnknownHandler
from fusee.base.exits import pass_on_exit
from fusee.loop.current_loop import RunningLoop
from fusee.record.failure.recorded import repr_of

if TYPE_CHECKING:
    from contextvars import Context as VarContext

    from fusee.loop.workflow_loop import WorkflowLoop
    from fusee.record.codec.payload import Codec
    from fusee.sdk.messages import Query

_IN_QUERY = "a query handler: a query reads, it changes nothing"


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

    def answer(self, workflow: str, name: str, payload: bytes) -> bytes:
        """Call a query's handler and return the answer's payload. Errors go to the caller."""
        known = self._handlers.get(name)
        if known is None:
            names = sorted(self._handlers)
            listed = ", ".join(names) or "none"
            raise UnknownHandler(f"{workflow} has no query {name!r} (known: {listed})", names)
        query, handler = known
        given, answer = query.codecs
        args = () if payload in (b"", b"null") else (given.decode(payload),)
        try:
            value = self.call_read_only(handler, args, _IN_QUERY)
        except ReadOnlyViolation:
            raise
        except BaseException as error:
            pass_on_exit(error)
            raise QueryFailed(f"query {name!r} raised {repr_of(error)}") from error
        if self.spoiled:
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
