"""A survey: the sample of open runs that a deploy check replays, and what the schedules need.

A server sends it to workers of other releases. Only append fields, each with a default.
"""

from collections.abc import Callable

import msgspec
from msgspec.structs import replace

from fusee.base.clock_corrections import NO_CORRECTIONS, ClockCorrections

RunKey = tuple[str, int]
"""A workflow ID and an ordinal."""


class Place(msgspec.Struct, frozen=True, array_like=True):
    """Some of the runs of one workflow version that have come the same way to the same wait."""

    workflow: str
    version: str
    runs: list[RunKey]


class ScheduledCode(msgspec.Struct, frozen=True, array_like=True):
    """The workflow that a schedule will start."""

    schedule: str
    workflow: str
    version: str | None
    """None stands for the newest."""


class Survey(msgspec.Struct, frozen=True, array_like=True):
    """The open runs at one moment, without those that were held already (DC-3)."""

    open_runs: int
    places: list[Place]
    schedules: list[ScheduledCode]
    corrections: ClockCorrections = NO_CORRECTIONS
    inputs: list[Place] = []
    """By workflow version, the runs that may have an input which is yet to be decoded (DC-15)."""
    has_all_inputs: bool = False
    """False if the time or a bound has cut that list short, or if the server is too old for it."""
    unreadable: tuple[int, ...] = ()
    """The fingerprints of the inputs that the serving build cannot decode either (DC-16)."""

    def restricted_to(self, has_code: Callable[[str, str | None], bool]) -> Survey:
        """Leave out the runs and schedules whose code the serving build lacks as well."""
        return replace(
            self,
            places=[one for one in self.places if has_code(one.workflow, one.version)],
            inputs=[one for one in self.inputs if has_code(one.workflow, one.version)],
            schedules=[one for one in self.schedules if has_code(one.workflow, one.version)],
        )
