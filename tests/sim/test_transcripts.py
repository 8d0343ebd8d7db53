"""The model allows what real replicas do, and rejects planted deviations."""

from __future__ import annotations

from dataclasses import replace

import pytest

from tla.tlc import MISSING, VIOLATED, find_tlc, result_of
from tla.traces import explained, transcript

TLC = find_tlc()


def test_a_transcript_begins_views_and_holds_what_was_ordered():
    seen = transcript(5)

    assert any(one.has_crashed for one in seen)
    assert any(one.has_begun for one in seen)
    assert max(one.view for one in seen) > 1
    assert all(one.log_view <= one.view and one.written <= len(one.batches) for one in seen)


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.skipif(TLC is None, reason=MISSING)
def test_the_model_explains_a_transcript_up_to_a_batch_that_nobody_ordered():
    assert TLC is not None
    seen = transcript(5)
    place = next(i for i, one in enumerate(seen) if len(one.batches) > 3)
    wrong = replace(seen[place], batches=(*seen[place].batches, 0))

    assert explained(TLC, seen)[0] == len(seen)
    assert explained(TLC, [*seen[:place], wrong, *seen[place + 1 :]])[0] == place


def test_a_counterexample_counts_although_the_writer_of_tlc_fails_after_the_search():
    violation = "Error: Invariant Fresh is violated.\n"
    end = "34740 states left on queue.\nFinished in 28s\n"
    failure = "Error: when writing the disk (StatePoolWriter.run):\n"

    assert result_of(1, violation + end + failure) == VIOLATED
    assert result_of(1, end + failure) == result_of(1, violation + failure + end) == 1
