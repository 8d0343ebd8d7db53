"""OpenTelemetry traces and metrics, through the provider that the application has set up.

`calls` traces starts and signals, `runs` reports runs and step attempts, and `export` sets up OTLP
for `fusee run`. The engine imports only this module unless there is a provider.
"""

from __future__ import annotations

import sys


def has_provider() -> bool:
    """Whether the application has set a tracer provider or a meter provider."""
    trace = sys.modules.get("opentelemetry.trace")
    metrics = sys.modules.get("opentelemetry.metrics")
    providers = (trace and trace.get_tracer_provider(), metrics and metrics.get_meter_provider())
    # The API's own providers are placeholders that record nothing.
    return any(
        provider is not None and not type(provider).__name__.startswith(("NoOp", "Proxy", "_Proxy"))
        for provider in providers
    )
