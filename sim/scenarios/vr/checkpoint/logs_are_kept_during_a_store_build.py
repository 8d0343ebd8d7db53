"""New marks do not trim the log that a member needs while it builds its store (C-16)."""

from __future__ import annotations

from fusee.vr.checkpoint.store_duties import Build
from fusee.vr.messages import Manifest
from sim.harness.checkpoint import CheckpointHarness


def play(play: CheckpointHarness) -> None:
    leader = play.lead()
    late, _ = play.others(leader)
    play.isolate(late)
    play.mark_until_trimmed(leader)
    play.mend()
    play.hold(late, Build)
    play.pass_time(300)
    for _ in range(4):
        play.mark(leader)
    play.release(Build)
    play.pass_time(300)
    manifests = [said for _, to, said in play.sent if to == late and isinstance(said, Manifest)]
    taken = {manifest.checkpoint for manifest in manifests}
    play.expect(len(taken) == 1, f"it takes {len(taken)} checkpoints, one after the other")
    base_op = play.base_op(leader)
    for _ in range(4):
        play.mark(leader)
    play.expect(play.base_op(leader) > base_op, "the log is not kept for the lagging member")
