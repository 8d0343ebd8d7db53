"""What the integrations of agent frameworks share: supported versions, and retries of a model.

A model request is retried by its step alone, so the waits are durable and attempts do not multiply.
This module is private, and imports no framework.
"""

from __future__ import annotations

import re
from importlib import metadata

import fusee

SUPPORTED = {
    "pydantic-ai": ("pydantic-ai-slim", (2, 82), (2, 84)),
    "openai-agents": ("openai-agents", (0, 28), (0, 30)),
}
"""By extra: the distribution, and its lowest and newest minor release, as in pyproject.toml."""

MODEL_RETRY = fusee.Retry(6, initial="1s", max="1m")
"""The default policy of a model request."""

RETRY_AFTER_SECONDS_MAX = 3600.0


def check_version(extra: str) -> None:
    """Raise `ImportError` unless a supported release of an extra's framework is installed."""
    distribution, lowest, newest = SUPPORTED[extra]
    try:
        installed = metadata.version(distribution)
    except metadata.PackageNotFoundError:
        found = "it is not installed"
    else:
        if lowest <= tuple(map(int, re.findall(r"\d+", installed)[:2])) <= newest:
            return
        found = f"{installed} is installed"
    raise ImportError(
        f"Fusee supports {distribution} {lowest[0]}.{lowest[1]} to {newest[0]}.{newest[1]}, but "
        f"{found}; install Fusee with the extra '{extra}', or run: "
        f"pip install '{requirement(extra)}'"
    )


def requirement(extra: str) -> str:
    """Return the requirement that selects the supported releases of an extra's framework."""
    distribution, lowest, newest = SUPPORTED[extra]
    return f"{distribution}>={lowest[0]}.{lowest[1]},<{newest[0]}.{newest[1] + 1}"


def is_transient_status(status: int) -> bool:
    """Return whether a provider that answered with this HTTP status may accept the same request."""
    return status in (408, 409, 429) or status >= 500


def retry_after(seconds: float, error: BaseException) -> fusee.RetryAfter:
    """Return what a step raises, `from error`, when the provider has asked it to wait."""
    delay = min(seconds, RETRY_AFTER_SECONDS_MAX) if seconds > 0 else 0.0
    return fusee.RetryAfter(delay, f"{type(error).__name__}: {error}")


def own_error(error: BaseException) -> BaseException:
    """Return the error of a step's last attempt, without what retries have wrapped around it."""
    if isinstance(error, fusee.RetriesExhausted) and error.last is not None:
        error = error.last
    if isinstance(error, fusee.RetryAfter) and error.__cause__ is not None:
        error = error.__cause__
    return error
