"""What `Engine.open` is given, checked before anything is opened."""

from __future__ import annotations

import os
import sys
import sysconfig

from fusee.base.addresses import HEALTH_PORT, split_address
from fusee.base.durations import seconds
from fusee.base.errors import EngineError
from fusee.base.limits import BLOCKED_AFTER_S_MIN, JOURNAL_BYTES_MAX_MIN, OPERATIONS_MAX_MIN
from fusee.io.surroundings import Surroundings
from fusee.journal.machine import JournalLimits
from fusee.sdk.retry import Duration


def check_settings(sync_threads: int, async_steps: int, on_stop: str, wait: str) -> None:
    """Refuse an interpreter that will not do, and what is wrong of the arguments used as given."""
    _check_python()
    _check_counts(sync_threads=sync_threads, async_steps=async_steps)
    _check_choice("on_stop", on_stop, "raise", "exit")
    _check_choice("wait", wait, "listening", "ready")


def surroundings_of(
    memory_bytes: int, operations: int, size_bytes: int, step_processes: int | None = None
) -> Surroundings:
    """Return the real surroundings, with these limits for memory, journals and processes."""
    _check_counts(memory_bytes=memory_bytes)
    if step_processes is not None:
        _check_counts(step_processes=step_processes)
    for name, value, least in (
        ("journal_operations", operations, OPERATIONS_MAX_MIN),
        ("journal_bytes", size_bytes, JOURNAL_BYTES_MAX_MIN),
    ):
        if type(value) is not int or value < least:
            raise ValueError(f"{name}={value!r}: a whole number of at least {least:,}")
    limits = JournalLimits(operations, size_bytes)
    return Surroundings(
        memory_bytes=memory_bytes, journal_limits=limits, step_processes=step_processes
    )


def health_address_of(health: str | bool) -> tuple[str, int] | None:
    """Return where probes are answered, None if nowhere."""
    if isinstance(health, bool):
        return ("127.0.0.1", HEALTH_PORT) if health else None
    return split_address(health, HEALTH_PORT)


def blocked_limit_s(blocked_after: Duration | None) -> float | None:
    """Return how long code may keep the loop without a warning, None for ever."""
    if blocked_after is None:
        return None
    limit_s = seconds(blocked_after)
    if limit_s < BLOCKED_AFTER_S_MIN:
        raise ValueError(
            f"blocked_after={blocked_after!r}: at least {BLOCKED_AFTER_S_MIN:g} s, or None"
        )
    return limit_s


def _check_counts(**counts: int) -> None:
    for name, value in counts.items():
        if type(value) is not int or value < 1:
            raise ValueError(f"{name}={value!r}: a whole number of at least 1")


def _check_choice(name: str, value: str, first: str, second: str) -> None:
    if value not in (first, second):
        raise ValueError(f"{name}={value!r}: {first!r} or {second!r}")


def _check_python() -> None:
    if sys.flags.optimize:
        raise EngineError("Fusee refuses to run under python -O: its asserts guard the log")
    if (
        sysconfig.get_config_var("Py_GIL_DISABLED")
        and os.environ.get("FUSEE_ALLOW_FREE_THREADED") != "1"
    ):
        raise EngineError(
            "free-threaded Python is not tested; set FUSEE_ALLOW_FREE_THREADED=1 to try it"
        )
