"""Report the progress of a restore or a verification."""

from typing import Protocol


class Progress(Protocol):
    """Receives the progress of a restore or a verification."""

    def __call__(self, stage: str, done: int, total: int) -> None:
        """Report that `done` of the `total` units of a stage are finished."""


def no_progress(stage: str, done: int, total: int) -> None:
    """Ignore the progress."""
