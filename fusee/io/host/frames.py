"""Read the stack of another thread."""

from __future__ import annotations

import gc
import sys
from operator import call
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Callable
    from types import FrameType

_COLLECTS_IN_ALLOCATIONS = sys.version_info < (3, 12)


def frame_of(thread_id: int) -> FrameType | None:
    """Return the innermost frame of a thread, or None if there is no such thread.

    Python 3.11 can collect garbage while it holds the lock of its list of threads. If a finalizer
    or a starting thread then needs that lock, the whole process hangs (CPython's gh-106883).
    """
    read_frames = sys._current_frames  # pyright: ignore[reportPrivateUsage]
    if not (_COLLECTS_IN_ALLOCATIONS and gc.isenabled()):
        return read_frames().get(thread_id)
    calls: list[Callable[[], Any]] = [gc.disable, read_frames, gc.enable]
    frames: dict[int, FrameType]
    try:
        # No bytecode runs between these, so no other thread or fork finds the collector disabled.
        _, frames, _ = map(call, calls)
    except BaseException:
        gc.enable()
        raise
    try:
        return frames.get(thread_id)
    finally:
        frames.clear()  # It has this function's frame, which would be a reference cycle.
