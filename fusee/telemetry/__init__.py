"""OpenTelemetry traces and metrics, through the provider that the application has set up.

`calls` traces starts and signals, `runs` reports runs and step attempts, `incoming` reads the trace
of an HTTP request, and `export` sets up the exporters of the commands. The engine imports only this
module unless there is a provider.
"""

import sys
from collections.abc import Awaitable, Callable
from typing import Any, Protocol, runtime_checkable

from fusee.base.logging import logger
lazy from fusee.api.requests import Request

type Send = Callable[[Request[Any]], Awaitable[Any]]

LOGGER = logger("fusee")


@runtime_checkable
class Tracing(Protocol):
    """The `Caller` of an engine that has a provider."""

    def call_through[R](self, send: Send, request: Request[R]) -> Awaitable[R]:
        """Trace a request as `call` does, but have `send` execute it."""
        ...


def has_provider() -> bool:
    """Whether the application has set a tracer provider or a meter provider."""
    trace = sys.modules.get("opentelemetry.trace")
    metrics = sys.modules.get("opentelemetry.metrics")
    try:
        providers = trace and trace.get_tracer_provider(), metrics and metrics.get_meter_provider()
    except Exception as error:
        LOGGER.diagnose(
            "telemetry-not-exported",
            "OpenTelemetry cannot load a provider (%r); check OTEL_PYTHON_TRACER_PROVIDER and"
            " OTEL_PYTHON_METER_PROVIDER",
            error,
        )
        return False
    # The API's own providers are placeholders that record nothing.
    return any(
        provider is not None and not type(provider).__name__.startswith(("NoOp", "Proxy", "_Proxy"))
        for provider in providers
    )
