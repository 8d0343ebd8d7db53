"""Create spans for starts and signals, and pass the caller's trace context on to the run."""

from collections.abc import Awaitable, Callable, Generator
from contextlib import contextmanager
from typing import Any

from msgspec.structs import replace
from opentelemetry import propagate, trace

from fusee.api.requests import Caller, Request, SignalRequest, StartRequest
from fusee.base.version import __version__
from fusee.telemetry.incoming import bounded
lazy from fusee.telemetry import Send
lazy from fusee.wire.calls import StartReply


class TracingCaller:
    """Wraps a `Caller`. A span ends when its call is answered, which is after the commit."""

    def __init__(self, inner: Caller) -> None:
        self._inner = inner
        self._tracer = trace.get_tracer("fusee", __version__)
        self._handlers: dict[type, Callable[[Send, Any], Awaitable[Any]]] = {
            StartRequest: self._start,
            SignalRequest: self._signal,
        }

    @property
    def format_level(self) -> int:
        """See `Caller.format_level`."""
        return self._inner.format_level

    def call[R](self, request: Request[R]) -> Awaitable[R]:
        """Execute a request, inside a span if it is a start or a signal."""
        handler = self._handlers.get(type(request))
        return self._inner.call(request) if handler is None else handler(self._inner.call, request)

    def call_through[R](self, send: Send, request: Request[R]) -> Awaitable[R]:
        """See `Tracing.call_through`."""
        handler = self._handlers.get(type(request))
        return send(request) if handler is None else handler(send, request)

    async def _start(self, send: Send, request: StartRequest) -> StartReply:
        with self._span(f"start {request.workflow}", request.workflow_id) as span:
            span.set_attribute("fusee.workflow", request.workflow)
            traced = replace(request, trace_context=_current_context(), is_acknowledged=True)
            began: StartReply = await send(traced)
            span.set_attribute("fusee.run.ordinal", began.ordinal)
            return began

    async def _signal(self, send: Send, request: SignalRequest) -> object:
        with self._span(f"signal {request.name}", request.workflow_id):
            return await send(request)

    @contextmanager
    def _span(self, name: str, workflow_id: str) -> Generator[trace.Span]:
        attributes = {"fusee.run.id": workflow_id}
        with self._tracer.start_as_current_span(
            name, kind=trace.SpanKind.PRODUCER, attributes=attributes
        ) as span:
            yield span


def _current_context() -> dict[str, str]:
    """Return the current trace context as headers. Baggage is left out if it is too large."""
    headers: dict[str, str] = {}
    propagate.inject(headers)
    return bounded(headers)
