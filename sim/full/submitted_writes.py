"""Record the writes that the processes of a seed submit, for the recovery oracle."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.log.frame import decode_envelope
from fusee.log.segment import DATA_START, segment_number
from fusee.log.tags import UNIT_CONTENT
from sim.checkers.written_frames import WriteHistory

if TYPE_CHECKING:
    from fusee.testing.world.device import InFlight


class SubmittedWrites(WriteHistory):
    """Infers where recovery ended the log from the first frame that each process writes.

    A process may crash while it opens, before it could be asked.
    """

    def __init__(self) -> None:
        super().__init__()
        self.has_frame = False
        """Whether the present life has begun to write one."""

    def began(self, write: InFlight) -> None:
        """Remember a write."""
        is_frame = write.offset >= DATA_START and segment_number(write.name) is not None
        if is_frame and not self.has_frame:
            self.has_frame = True
            self.accept(decode_envelope(write.data[:UNIT_CONTENT]).prev_local)
        super().began(write)
