"""Stable names for the timers that asyncio starts.

A timer's callback shows its purpose, but the callback's name changes between versions of Python
(3.12 rewrote `wait_for`). Replay compares the names of operations, so they must not change.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable

_OF_ASYNCIO = {
    "_set_result_unless_cancelled": "sleep",
    "_release_waiter": "timeout",
    "Timeout._on_timeout": "timeout",
    "AsCompleted._on_timeout": "timeout",
}


def timer_name(callback: Callable[..., object]) -> str:
    """Return "sleep", "timeout", or "call_later" for a callback of the user's."""
    return _OF_ASYNCIO.get(getattr(callback, "__qualname__", ""), "call_later")
