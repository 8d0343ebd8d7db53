"""A `ProtocolHarness` in which members are replaced, added and removed.

    new = play.blank(2)              an empty directory waits for slot 2
    play.ask(leader, new)            ask the primary to make it a member
    play.remove(leader, 0, 3)        ask the primary to shrink the group
    play.turn(leader)                advance time until that member is in the next epoch

Members are numbered by directory, so a replacement in the same slot has a new number.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING

from fusee.vr.reconfig.members import after_removing
from sim.harness.protocol import STEP_NS, STEPS_MAX, ProtocolHarness
from sim.protocol.disk import MemberDisk
from sim.protocol.member import Member
from sim.protocol.peer_numbers import row_of
from sim.scenarios import ScenarioFailed

if TYPE_CHECKING:
    from fusee.log.superblock import Member as Row
    from fusee.vr.reconfig.members import MemberTable


class ReconfigHarness(ProtocolHarness):
    """Adds membership changes. At the end, only the newest table's members must converge."""

    @property
    def table(self) -> MemberTable:
        """The newest table that is on a disk."""
        return max((one.disk.table for one in self.members), key=lambda table: table.epoch)

    def blank(self, slot: int) -> int:
        """Start a learner for `slot` on an empty directory, and return its number."""
        directory = len(self.members)
        incarnation = row_of(slot, directory).incarnation
        disk = MemberDisk(incarnation=incarnation, table=self.table, home=slot)
        self.members.append(Member(self, directory, disk))
        self.start(directory)
        return directory

    def ask(self, leader: int, *new: int) -> bool:
        """Ask a primary to make these learners members. Return whether it accepts the request."""
        return self.members[leader].request_members(self._with(new))

    def remove(self, leader: int, *removed: int) -> bool:
        """Ask a primary to remove members. Return whether it accepts the request."""
        incarnations = [self.members[member].disk.incarnation for member in removed]
        return self.members[leader].request_members(
            after_removing(self.table.members, incarnations)
        )

    def withdraw_members(self, leader: int, *new: int) -> None:
        """Withdraw a request that was made with `ask`."""
        self.members[leader].withdraw_members(self._with(new))

    def _with(self, new: tuple[int, ...]) -> tuple[Row, ...]:
        rows = list(self.table.members)
        for directory in new:
            slot = self.members[directory].disk.home
            rows[slot : slot + 1] = [row_of(slot, directory)]
        return tuple(rows)

    def turn(self, member: int) -> None:
        """Advance the time until a member is in normal status in the next epoch."""
        state = self.members[member].state
        epoch = state.epoch
        for _ in range(STEPS_MAX):
            if state.epoch > epoch and state.is_normal:
                return
            self.pass_time()
        raise ScenarioFailed(f"member {member} stays in epoch {epoch}")

    def end_epoch(self, leader: int) -> None:
        """Advance the time until a primary proposes its epoch's last batch, and stop there."""
        for _ in range(STEPS_MAX):
            self.now_ns += STEP_NS
            for member in self.members:
                if member.slot != leader:
                    member.tick()
            self.settle()
            self.members[leader].tick()
            if self.members[leader].state.ending is not None:
                return
            self.settle()
        raise ScenarioFailed("the epoch does not end")

    def lose(self, *members: int) -> None:
        """Isolate members, and drop the messages in flight to or from them."""
        for member in members:
            self.isolate(member)
        self._mail = deque(mail for mail in self._mail if not {*mail[:2]} & {*members})

    def epochs(self, *members: int) -> set[int]:
        """Return the epochs that members are in."""
        return {self.members[member].state.epoch for member in members}

    def current(self) -> list[Member]:
        """Return the members of the newest table."""
        there = {member.incarnation for member in self.table.members}
        return [one for one in self.members if one.disk.incarnation in there]


class FiveReplicaHarness(ReconfigHarness):
    """Starts with a group of five."""

    members_count = 5


class SingleReplicaHarness(ReconfigHarness):
    """Starts with a group of one."""

    members_count = 1
