"""What the integrations of agent frameworks share: supported versions, and retries of a model.

A model request is retried by its step alone, so the waits are durable and attempts do not multiply.
This module is private, and imports no framework.
"""

import inspect
import re
from importlib import import_module, metadata

import fusee
from fusee.base.logging import diagnose_definition, logger
from fusee.sdk.ops.agent_outputs import recorded_output as recorded_output  # noqa: PLC0414

SUPPORTED = {
    "pydantic-ai": ("pydantic-ai-slim", (2, 82), (2, 85)),
    "openai-agents": ("openai-agents", (0, 28), (0, 30)),
    "langgraph": ("langgraph", (1, 3), (1, 3)),
}
"""By extra: the distribution, its lowest supported minor release, and the newest tested one."""

MODEL_RETRY = fusee.Retry(6, initial="1s", max="1m")
"""The default policy of a model request."""

RETRY_AFTER_SECONDS_MAX = 3600.0

_log = logger("fusee")


def check_version(extra: str) -> None:
    """Raise `ImportError` unless a supported release of an extra's framework is installed.

    A release that is newer than the tested one gets a warning. That is a log line, because an
    application that turns Python's warnings into errors must still be able to use the release.
    """
    distribution, lowest, tested = SUPPORTED[extra]
    try:
        installed = metadata.version(distribution)
    except metadata.PackageNotFoundError:
        found = "it is not installed"
    else:
        release = tuple(map(int, re.findall(r"\d+", installed)[:2]))
        if lowest <= release < (tested[0] + 1,):
            if release > tested:
                diagnose_definition(
                    "untested-framework",
                    f"{distribution} {installed} is installed, but Fusee is tested up to"
                    f" {tested[0]}.{tested[1]}; check your open runs with `fusee replay` before you"
                    " deploy it",
                )
            return
        found = f"{installed} is installed"
    raise ImportError(
        f"Fusee supports {distribution} from {lowest[0]}.{lowest[1]} and below {tested[0] + 1}.0, "
        f"but {found}; install Fusee with the extra '{extra}', or run: "
        f"pip install '{requirement(extra)}'"
    )


def check_private_names(extra: str, *names: str) -> None:
    """Raise `ImportError` unless an extra's framework has the private names that Fusee uses.

    A name is `module`, `module:name` or `module:Class.member`. A member can also be an attribute
    of instances, if the class annotates it or its `__init__` refers to it.
    """
    if missing := [name.replace(":", ".") for name in names if not _exists(name)]:
        distribution, _, (major, minor) = SUPPORTED[extra]
        raise ImportError(
            f"Fusee needs {', '.join(missing)}, which it cannot find with {distribution} "
            f"{metadata.version(distribution)}. Fusee is tested with {major}.{minor}; upgrade "
            f"Fusee, or run: pip install '{distribution}=={major}.{minor}.*'"
        )


def _exists(name: str) -> bool:
    module, _, path = name.partition(":")
    *parents, member = path.split(".")
    try:
        owner: object = import_module(module)
        for parent in parents:
            owner = getattr(owner, parent)
    except ImportError, AttributeError:
        return False
    if not member or hasattr(owner, member):
        return True
    return any(_has_instance_attribute(cls, member) for cls in getattr(owner, "__mro__", ()))


def _has_instance_attribute(cls: type, name: str) -> bool:
    code = getattr(inspect.unwrap(vars(cls).get("__init__", object)), "__code__", None)
    return (code is not None and name in code.co_names) or name in inspect.get_annotations(cls)


def requirement(extra: str) -> str:
    """Return the requirement that selects the supported releases of an extra's framework."""
    distribution, lowest, tested = SUPPORTED[extra]
    return f"{distribution}>={lowest[0]}.{lowest[1]},<{tested[0] + 1}"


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


def warn_of_lost_usage(step: str, reason: str) -> None:
    """Log that an attempt of a tool is missing from the usage. The program is not at fault."""
    diagnose(
        "agent-usage-incomplete",
        f"the agent's usage lacks whatever step {step!r} used before {reason}; to record every"
        " request, run the nested agent in workflow code",
    )


def diagnose(code: str, text: str) -> None:
    """Report a diagnostic. This module alone in the agent integrations uses Fusee's own logger."""
    _log.diagnose(code, text, subject=text)
