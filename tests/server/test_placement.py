"""Placement alone: from any assignment, the moves end in a balanced and well-placed one."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass

from hypothesis import given
from hypothesis import strategies as st

from fusee.server.placement import Placement

CODES = st.frozensets(st.sampled_from([("a", "1"), ("a", "2"), ("b", "1")]))


@dataclass(eq=False)
class Worker:
    code: frozenset


@given(
    st.lists(CODES, min_size=1, max_size=6), st.lists(st.tuples(CODES, CODES, st.integers(0, 5)))
)
def test_moves_end_with_each_shard_at_a_least_loaded_worker_that_suits_it(codes, shards):
    workers = [Worker(code) for code in codes]
    owners = {shard: workers[first % len(workers)] for shard, (_, _, first) in enumerate(shards)}

    def placement():
        loads = Counter(owners.values())
        return Placement({one: loads[one] for one in workers}, lambda shard: shards[shard][:2])

    for _ in range(10 * len(shards) + 1):
        if (moved := placement().next_move(owners)) is None:
            break
        before = owners.pop(moved)
        owners[moved] = placement().assign(moved)
        assert owners[moved] is not before

    assert moved is None
    loads = Counter(owners.values())
    for shard, owner in owners.items():
        running, waiting, _ = shards[shard]
        missing = {one: (len(running - one.code), len(waiting - one.code)) for one in workers}
        suitable = [one for one in workers if missing[one] == min(missing.values())]
        assert owner in suitable
        assert loads[owner] <= 1 + min(loads[one] for one in suitable)
