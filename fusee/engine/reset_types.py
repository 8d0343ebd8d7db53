"""What a reset or a retry asks for, and what it reports."""

from typing import Literal

import msgspec

Reapply = Literal["all", "signals", "none"]
"""Which of the messages that the code had not read at the position go to the new run."""


class RepeatedOperation(msgspec.Struct, frozen=True):
    """An operation that the old run has called, and that the new run may call again."""

    position: int
    what: str
    """Its kind and name, such as `step 'charge'`."""
    state: str
    """`finished`, `failed` or `unfinished`."""
    keeps_key: bool

    def __str__(self) -> str:
        key = "with the same key" if self.keeps_key else "with a new key"
        state = "is unfinished" if self.state == "unfinished" else f"has {self.state}"
        if self.state != "finished" and not self.keeps_key:
            state += ", may have had its effect,"
        return f"{self.what} at position {self.position} {state} and runs again {key}"


class ResetResult(msgspec.Struct, frozen=True):
    """The run that continues after a reset or a retry. For a dry run, the one that would."""

    ordinal: int
    position: int = 0
    """The first position that was not copied; 0 if the run itself continues."""
    repeated: list[RepeatedOperation] = []
    """The first `REPEATED_LISTED_MAX` operations that run again."""
    repeated_count: int = 0
    last_position: int = 0
    """The position of the old run's last operation."""
    signals: int = 0
    updates: int = 0
    """How many signals and updates the new run receives again."""
    has_changed: bool = True
    """False for the retry of a run that is neither failed nor held."""
    held: str | None = None
    has_failed: bool = False
    """Whether the run was held, or had failed, as soon as its code had been replayed."""


class StoredTurns(msgspec.Struct, frozen=True):
    """Consecutive turns of a run as they are stored, for a reset to a new ID."""

    turns: list[bytes]
    count: int
    """How many turns the run has in all."""
    status: int
