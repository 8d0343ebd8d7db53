"""A reader that is behind the cache gets committed batches from the disk."""

from __future__ import annotations

from fusee.base.checksum import NO_HASH
from fusee.base.limits import CACHED_BATCHES_MAX
from fusee.node.batch_cache import READERS_MAX, CommittedBatchCache
from tests.support.logs import next_batch


def loaded(*first_ops: int) -> list[int]:
    """Load two batches from each op on, and return which can be read then."""
    decided = CommittedBatchCache()
    for op in first_ops:
        decided.keep_loaded([next_batch(op, NO_HASH), next_batch(op + 1, NO_HASH)])
    return [batch.op for op in range(100) for batch in decided.read(op, op, 1)]


def test_what_was_loaded_for_a_slow_reader_stays_while_a_fast_one_goes_on():
    assert loaded(50, 1, 52, 54, 56, 58) == [1, 2, 58, 59]


def test_what_nobody_comes_for_does_not_pile_up():
    assert len(loaded(*range(10, 90, 10))) == 2 * READERS_MAX


def test_what_a_checkpoint_has_skipped_costs_no_time():
    decided, far_op = CommittedBatchCache(), 10**15  # Work for each skipped op would never end.
    ops = range(far_op, far_op + CACHED_BATCHES_MAX + 1)
    batches = [next_batch(op, NO_HASH) for op in (1, *ops)]
    for batch in batches:
        decided.add(batch)
    assert [op for op in (1, *ops) if decided.read(op, op, 1)] == [*ops[1:]]
