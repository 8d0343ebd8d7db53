"""The answer to a `CorrectClockRequest`."""

import msgspec

from fusee.engine.reports.control_info import ControlEvent


class ClockReport(msgspec.Struct, frozen=True):
    """How the engine's time compares with its clocks."""

    clock_us: int
    """The time by the clocks of the engine or its group."""
    ahead_us: int
    """How far the engine's time was ahead of that when the request arrived."""
    is_corrected: bool = False
    """Whether this request has recorded a correction."""
    control_events: list[ControlEvent] = []
    """The newest corrections in the audit trail, oldest first."""
