"""A run store that neither writes nor fails, in a whole group and in virtual time."""

from __future__ import annotations

import pytest

from fusee.base.limits import STORE_BEHIND_S_MAX
from fusee.runtime.tick_scheduler import DELAY_S
from sim.cluster.process import ReplicaProcess
from sim.harness.cluster import ClusterHarness

pytestmark = pytest.mark.slow


async def run(play: ClusterHarness, at: ReplicaProcess, workflow_id: str) -> None:
    await play.start(at.world, workflow_id, [["effect", 0]])
    await play.result(at.world, workflow_id)


async def hang(play: ClusterHarness, *replicas: ReplicaProcess) -> None:
    """Let stores hang until their engines know that they are behind."""
    for replica in replicas:
        replica.is_store_hanging = True
    await run(play, replicas[0], "first")
    await play.sleep(STORE_BEHIND_S_MAX + 1)
    await run(play, replicas[0], "second")
    await play.sleep(2 * DELAY_S)


def test_a_primary_whose_store_hangs_gives_the_lead_to_one_whose_store_works():
    play = ClusterHarness()

    async def story() -> None:
        first = await play.lead()
        in_line, sound = (play.group.machines[(first.world.slot + n) % 3].process for n in (1, 2))
        await hang(play, first, in_line)

        await run(play, first, "third")

        assert play.group.primary is sound
        state = sound.node.node.replica.state
        assert not state.ready_to_lead
        first.is_store_hanging = in_line.is_store_hanging = False
        await play.sleep(1)
        assert len(state.ready_to_lead) == 2

    play.run(story())
    play.check()


def test_a_backup_whose_store_hangs_leaves_runs_in_the_log_unless_it_has_to_lead():
    play = ClusterHarness()

    async def story() -> None:
        primary = await play.lead()
        backup = play.backup().process
        table = backup.engine.runtime.core.table
        await hang(play, backup)

        for number in range(10):
            await run(play, backup, f"{number}")
        assert len(list(table.in_memory())) <= 2

        primary.node.node.hand_over(backup.world.slot)
        await play.sleep(0.5)
        assert play.group.primary is backup
        await run(play, backup, "last")
        backup.is_store_hanging = False

    play.run(story())
    play.check()
