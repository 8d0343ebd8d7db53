"""A `ReconfigHarness` with connections, in which a group at format level 1 is upgraded.

play.install(slot, 1)            restart a member on a release that reads level 1
play.finalize(leader)            ask the primary for the newest level
play.levels(0, 1, 2)             the format levels of these members
"""

from __future__ import annotations

from fusee.base.format_levels import NEWEST_LEVEL
from sim.harness.reconfig import ReconfigHarness


class UpgradeHarness(ReconfigHarness):
    """All members start on the newest release, and are connected."""

    def __init__(self) -> None:
        super().__init__()
        for member in self.members:
            self.connect(member.slot)

    def install(self, slot: int, readable_level: int) -> None:
        """Restart a member on a release that supports this format level."""
        self.crash(slot)
        self.members[slot].readable_level = readable_level
        self.start(slot)
        self.connect(slot)

    def finalize(self, leader: int) -> None:
        """Ask a primary to raise the format level."""
        is_taken = self.members[leader].request_members(self.table.members, NEWEST_LEVEL)
        self.expect(is_taken, "the primary does not take the request")

    def levels(self, *members: int) -> set[int]:
        """Return the format levels that members are at."""
        return {self.members[member].state.table.format_level for member in members}
