"""Read the stack of another thread."""

import sys
from types import FrameType


def frame_of(thread_id: int) -> FrameType | None:
    """Return the innermost frame of a thread, or None if there is no such thread."""
    return sys._current_frames().get(thread_id)  # pyright: ignore[reportPrivateUsage]
