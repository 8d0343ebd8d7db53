"""Set up export from the standard `OTEL_*` variables, for the commands that serve."""

import os
import threading
import time
from collections.abc import Callable, Generator, Mapping, Sequence
from contextlib import contextmanager
from importlib.metadata import entry_points
from typing import Any

lazy from opentelemetry.sdk.resources import Resource

from fusee.base.logging import logger
from fusee.telemetry import has_provider
from fusee.telemetry.propagators import load_propagators

LOGGER = logger("fusee")
SHUTDOWN_S = 2.0
"""How long the exit waits for a collector."""
_OTLP_EXPORTERS = {"http/protobuf": "otlp_proto_http", "grpc": "otlp_proto_grpc"}
_PACKAGES = {
    "otlp_proto_http": "opentelemetry-exporter-otlp-proto-http",
    "otlp_proto_grpc": "opentelemetry-exporter-otlp-proto-grpc",
    "prometheus": "opentelemetry-exporter-prometheus",
    "zipkin_json": "opentelemetry-exporter-zipkin-json",
    "zipkin_proto": "opentelemetry-exporter-zipkin-proto-http",
}


@contextmanager
def exporting(
    resource: Mapping[str, str], signals: Sequence[str] = ("traces", "metrics")
) -> Generator[None]:
    """Export while the block runs, if the variables ask for it and there is no provider yet.

    What cannot be set up is left out with a warning, because telemetry must not stop an engine.
    """
    shutdowns = _install_providers(resource, signals)
    try:
        yield
    finally:
        # An exporter retries for much longer, and the process must not wait for that.
        threads = [
            threading.Thread(target=one, name="fusee-otel", daemon=True) for one in shutdowns
        ]
        deadline_s = time.monotonic() + SHUTDOWN_S
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join(max(0.0, deadline_s - time.monotonic()))


def _variable(name: str) -> str:
    """Return a variable whose value is one of some words. The standard ignores their case."""
    return os.environ.get(name, "").strip().lower()


def _otlp_variable(signal: str, name: str) -> str:
    specific = _variable(f"OTEL_EXPORTER_OTLP_{signal.upper()}_{name}")
    return specific or _variable(f"OTEL_EXPORTER_OTLP_{name}")


def _exporter_names(signal: str) -> list[str]:
    """Return the exporters that the variables ask for, by the names of their entry points."""
    listed = _variable(f"OTEL_{signal.upper()}_EXPORTER").replace(",", " ").split()
    if _variable("OTEL_SDK_DISABLED") == "true" or "none" in listed:
        return []
    if not listed and _otlp_variable(signal, "ENDPOINT"):
        listed = ["otlp"]
    protocol = _otlp_variable(signal, "PROTOCOL") or "http/protobuf"
    otlp = _OTLP_EXPORTERS.get(protocol, f"otlp over {protocol}")
    aliases = {"otlp": otlp, "zipkin": "zipkin_proto"}
    return list(dict.fromkeys(aliases.get(name, name) for name in listed))


def _install_providers(
    attributes: Mapping[str, str], signals: Sequence[str]
) -> list[Callable[[], object]]:
    """Set the global providers; return the functions that flush and end them."""
    wanted = {signal: names for signal in signals if (names := _exporter_names(signal))}
    if not wanted or has_provider():
        return []
    shutdowns: list[Callable[[], object]] = []
    for signal, names in wanted.items():
        with _warning_on_failure(f"{signal} are not exported"):
            from opentelemetry.sdk.resources import OTELResourceDetector, Resource

            load_propagators()
            resource = Resource.create(dict(attributes)).merge(OTELResourceDetector().detect())
            if exporters := _create_exporters(signal, names):
                shutdowns.append(_INSTALLERS[signal](exporters, resource))
    return shutdowns


def _create_exporters(signal: str, names: list[str]) -> list[Any]:
    installed = {one.name: one for one in entry_points(group=f"opentelemetry_{signal}_exporter")}
    exporters: list[Any] = []
    for name in names:
        consequence = f"{signal} are not exported with {name}"
        if name in installed:
            with _warning_on_failure(consequence):
                exporters.append(installed[name].load()())
        elif name in _PACKAGES:
            LOGGER.diagnose(
                "telemetry-not-exported", "%s: install %s", consequence, _PACKAGES[name]
            )
        else:
            LOGGER.diagnose(
                "telemetry-not-exported",
                "%s: no installed package has that exporter; set OTEL_%s_EXPORTER to otlp, and"
                " OTEL_EXPORTER_OTLP_PROTOCOL to http/protobuf or grpc",
                consequence,
                signal.upper(),
            )
    return exporters


@contextmanager
def _warning_on_failure(consequence: str) -> Generator[None]:
    try:
        yield
    except ModuleNotFoundError as error:
        advice = "install it, or Fusee with its extra `otel`"
        LOGGER.diagnose(
            "telemetry-not-exported", "%s: %s is not installed; %s", consequence, error.name, advice
        )
    except Exception as error:
        LOGGER.diagnose(
            "telemetry-not-exported", "%s: %r; check the OTEL_* variables", consequence, error
        )


def _install_tracers(exporters: list[Any], resource: Resource) -> Callable[[], object]:
    from opentelemetry import trace
    from opentelemetry.sdk.trace import TracerProvider
    from opentelemetry.sdk.trace.export import BatchSpanProcessor

    tracers = TracerProvider(resource=resource, shutdown_on_exit=False)
    for exporter in exporters:
        tracers.add_span_processor(BatchSpanProcessor(exporter))
    trace.set_tracer_provider(tracers)
    return tracers.shutdown


def _install_meters(exporters: list[Any], resource: Resource) -> Callable[[], object]:
    from opentelemetry import metrics
    from opentelemetry.sdk.metrics import MeterProvider
    from opentelemetry.sdk.metrics.export import MetricReader, PeriodicExportingMetricReader

    # An exporter that is scraped, such as that for Prometheus, is a reader itself.
    readers = [
        one if isinstance(one, MetricReader) else PeriodicExportingMetricReader(one)
        for one in exporters
    ]
    meters = MeterProvider(readers, resource, shutdown_on_exit=False)
    metrics.set_meter_provider(meters)
    return meters.shutdown


_INSTALLERS = {"traces": _install_tracers, "metrics": _install_meters}
