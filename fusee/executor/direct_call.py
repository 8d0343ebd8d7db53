"""An attempt that its owner gives to a step worker of its own process, without the broker.

It is *private* until anything but a prompt outcome happens. Then the owner *publishes* it: its
first offer names the lease, and both sides go on as if the broker had handed it out (RP-24).
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Protocol


@dataclass(slots=True, eq=False)
class DirectCall:
    """What the owner and the step worker share. Both use it on the application's loop."""

    claim: Callable[[], None]
    """Has the owner check its right to act, and set `token` and `document` (RP-1)."""
    finish: Callable[[str, bytes], None]
    """Gives the owner a token and its outcome."""
    publish: Callable[[], None]
    worker: str = ""
    token: str = ""
    document: bytes = b""
    is_private: bool = True
    on_end: Callable[[bool], None] | None = None
    """Called once: with True when its outcome is committed (RP-5), with False when published."""


class OwnWorker(Protocol):
    """A step worker in the owner's process."""

    def has_room_for(self, step: str) -> bool:
        """Return whether the step is short, and would begin here soon."""
        ...

    def note_round_trip(self, step: str, took_us: int) -> None:
        """Take the time from a claim to its outcome, for a call that went through the broker."""
        ...

    def take_direct(self, call: DirectCall) -> None:
        """Run an attempt in the next free slot."""
        ...
