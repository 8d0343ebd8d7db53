"""The options and results of the commands that start, control and delete runs.

Requests name these types. They are apart from the commands, so that a client need not import the
code that executes runs.
"""

from typing import Literal

import msgspec

OnConflict = Literal["fail", "use_existing", "terminate_existing"]
Reuse = Literal["allow_failed_only", "allow", "reject"]


class ControlResult(msgspec.Struct, frozen=True):
    """The run that a request reached, and its state afterwards."""

    ordinal: int
    has_changed: bool = True
    """False if the run was already in the requested state."""
    is_paused: bool = False
    held: str | None = None


class Deleted(msgspec.Struct, frozen=True):
    """The ordinal of the deleted run. `was_there` is False if it had been deleted before."""

    ordinal: int
    was_there: bool = True
