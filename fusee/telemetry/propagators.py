"""Import OpenTelemetry's `propagate`, which raises if `OTEL_PROPAGATORS` names a missing one."""

import os
import sys
from importlib import import_module
from importlib.metadata import entry_points

from fusee.base.logging import logger

LOGGER = logger("fusee")
_MODULE = "opentelemetry.propagate"
_VARIABLE = "OTEL_PROPAGATORS"
_DEFAULT = "tracecontext,baggage"
_PACKAGES = {
    "b3": "opentelemetry-propagator-b3",
    "b3multi": "opentelemetry-propagator-b3",
    "jaeger": "opentelemetry-propagator-jaeger",
    "ottrace": "opentelemetry-propagator-ot-trace",
    "xray": "opentelemetry-propagator-aws-xray",
}


def load_propagators() -> None:
    """Set up the configured propagators that are installed, and warn about the others."""
    configured = os.environ.get(_VARIABLE)
    if configured is None or _MODULE in sys.modules:
        return
    names = [name for one in configured.split(",") if (name := one.strip())]
    is_off = "none" in map(str.lower, names)
    usable = [] if is_off else [found for name in names if (found := _usable_name(name))]
    # The module reads the variable once, when it is imported.
    os.environ[_VARIABLE] = ",".join(usable) or _DEFAULT
    try:
        propagate = import_module(_MODULE)
    finally:
        os.environ[_VARIABLE] = configured
    if is_off:  # Older versions of OpenTelemetry do not know "none".
        composite = import_module("opentelemetry.propagators.composite")
        propagate.set_global_textmap(composite.CompositePropagator([]))


def _usable_name(name: str) -> str | None:
    """Return the name under which a propagator is installed, or warn and return None."""
    problem = f"install {_PACKAGES.get(name.lower(), 'its package')}, or correct the variable"
    for entry in entry_points(group="opentelemetry_propagator"):
        if entry.name.lower() == name.lower():
            try:
                entry.load()()
            except Exception as error:
                problem = f"it cannot be loaded ({error!r})"
            else:
                return entry.name
    LOGGER.diagnose(
        "telemetry-not-exported",
        "%s names the propagator %r, which is left out: %s",
        _VARIABLE,
        name,
        problem,
    )
    return None
