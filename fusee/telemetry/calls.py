"""Create spans for starts and signals, and pass the caller's trace context on to the run."""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, TypeVar

from msgspec.structs import replace
from opentelemetry import propagate, trace

from fusee.api.requests import SignalRequest, StartRequest
from fusee.base.limits import TRACE_CONTEXT_BYTES_MAX
from fusee.base.version import __version__

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Generator

    from fusee.api.requests import Caller, Request
    from fusee.wire.calls import StartReply

R = TypeVar("R")


class TracingCaller:
    """Wraps a `Caller`. A span ends when its call is answered, which is after the commit."""

    def __init__(self, inner: Caller) -> None:
        self._inner = inner
        self._tracer = trace.get_tracer("fusee", __version__)
        self._handlers: dict[type, Callable[[Any], Awaitable[Any]]] = {
            StartRequest: self._start,
            SignalRequest: self._signal,
        }

    @property
    def format_level(self) -> int:
        """See `Caller.format_level`."""
        return self._inner.format_level

    def call(self, request: Request[R]) -> Awaitable[R]:
        """Execute a request, inside a span if it is a start or a signal."""
        return self._handlers.get(type(request), self._inner.call)(request)

    async def _start(self, request: StartRequest) -> StartReply:
        with self._span(f"start {request.workflow}", request.workflow_id) as span:
            span.set_attribute("fusee.workflow", request.workflow)
            traced = replace(request, trace_context=_current_context(), is_acknowledged=True)
            began = await self._inner.call(traced)
            span.set_attribute("fusee.run.ordinal", began.ordinal)
            return began

    async def _signal(self, request: SignalRequest) -> bool:
        with self._span(f"signal {request.name}", request.workflow_id):
            return await self._inner.call(request)

    @contextmanager
    def _span(self, name: str, workflow_id: str) -> Generator[trace.Span, None, None]:
        attributes = {"fusee.run.id": workflow_id}
        with self._tracer.start_as_current_span(
            name, kind=trace.SpanKind.PRODUCER, attributes=attributes
        ) as span:
            yield span


def _current_context() -> dict[str, str]:
    """Return the current trace context as headers. Baggage is left out if it is too large."""
    headers: dict[str, str] = {}
    propagate.inject(headers)
    if sum(len(name) + len(value) for name, value in headers.items()) > TRACE_CONTEXT_BYTES_MAX:
        return {name: headers[name] for name in ("traceparent",) if name in headers}
    return headers
