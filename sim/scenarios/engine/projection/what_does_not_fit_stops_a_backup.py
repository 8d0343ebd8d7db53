"""A backup stops at a committed batch whose records fit no run (E-4)."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.ids import ShardId
from fusee.engine.runs.run_table import DamagedTable
from fusee.record.group import encode_group
from sim.harness.roles import RoleHarness
from sim.scenarios.engine.functions_need_a_quorum import Caller

if TYPE_CHECKING:
    from sim.harness.engine_group import InMemoryReplica

NO_RECORDS = b"\x90"


def play(play: RoleHarness) -> None:
    play.app(Caller())

    async def scene(play: RoleHarness, one: InMemoryReplica, two: InMemoryReplica) -> None:
        group = play.group
        group.keep([[(ShardId(0), encode_group("nobody", 1, 0, NO_RECORDS))]])
        group.notify_backups()
        for _ in range(100):
            await play.turn()
        stopped = [type(replica.engine.stopped) for replica in (one, two)]
        play.expect(stopped, [DamagedTable, DamagedTable], "what stopped the backups")

    play.scene(scene)
