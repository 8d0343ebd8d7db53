"""A backup that cannot read what a later release has written stops, and applies none of it (K-4).

Once it is a kind of record, and once a mark of a group.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from fusee.base.errors import DirectoryRefused
from fusee.base.ids import ShardId
from fusee.record.group import MARKS_MAX, STARTS, encode_group, encode_records
from fusee.record.kinds import Started
from sim.harness.roles import RoleHarness
from sim.scenarios.engine.functions_need_a_quorum import Caller

if TYPE_CHECKING:
    from sim.harness.engine_group import InMemoryReplica

BEGIN = encode_group("a", 1, STARTS, encode_records([Started("w", "1", b"", b"", 1)]))
LATER = {
    "record": encode_group("a", 1, 0, encode_records([(99, 1)])),
    "mark": encode_group("a", 1, MARKS_MAX + 1, encode_records([])),
}


def play(play: RoleHarness) -> None:
    play.app(Caller())
    for what, later in LATER.items():
        play.scene(partial(_meet, what, later))


async def _meet(
    what: str, later: bytes, play: RoleHarness, one: InMemoryReplica, two: InMemoryReplica
) -> None:
    group = play.group
    group.on_decided = lambda batch: None  # The checkers are of this release, too.
    group.keep([[(ShardId(0), BEGIN)], [(ShardId(0), later)]])
    group.notify_backups()
    for _ in range(100):
        await play.turn()
    for replica in (one, two):
        play.expect(type(replica.engine.stopped), DirectoryRefused, f"what a later {what} does")
        known_op = replica.member.roles.storable_op()
        play.expect(known_op, len(group.batches) - 1, "what the run store may have")
