"""Pass on the diagnostics of the codecs, whose layer cannot log."""

from functools import cache

from fusee.base.logging import logger
from fusee.values.codec import varying_defaults
from fusee.values.codec.plan import PlanError


@cache
def install_value_diagnostics() -> None:
    """Call this before a process stores or replays a value. Later calls do nothing."""
    varying_defaults.listeners.append(_diagnose)


def _diagnose(code: str, text: str) -> None:
    """Outside turns and local steps no run can be held, so an error refuses a lossy value."""
    error = PlanError if code in ("lossy-value", "lost-class") else None
    logger("fusee.workflow").diagnose(code, text, subject=text, error=error)
