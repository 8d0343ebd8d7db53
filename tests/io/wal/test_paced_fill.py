"""A new segment is flushed in small pieces, and is still ready in time (S-24)."""

from __future__ import annotations

import pytest

from fusee.base.limits import FRAME_BYTES_MAX, MIB
from fusee.io.host.pacer import PIECE_BYTES, NoPacer, Pacer
from fusee.io.wal.paced_fill import paced_fill
from fusee.log.segment import DATA_START, SegmentSizes, fill, make_header


def header_of(size_bytes):
    return make_header(
        number=5, size_bytes=size_bytes, first_seq=9, group_id=bytes(16), incarnation=bytes(16)
    )


def fill_beside_a_log(mib_per_s, flush_s):
    """Return the size of each flush, and the share of its segment that the log has used by then."""
    now_s, flushes = 0.0, [0]

    def sleep(time_s):
        nonlocal now_s
        now_s += time_s

    pacer = Pacer(sleep, lambda: now_s)
    for chunk in paced_fill(header_of(64 * MIB), lambda: now_s * mib_per_s / 32, pacer):
        flushes[-1] += len(chunk)
        sleep(len(chunk) / (500 * MIB))
        if not chunk:
            sleep(flush_s)
            flushes.append(0)
    return flushes, 0.25 + now_s * mib_per_s / 64


@pytest.mark.parametrize("mib_per_s", [0, 1, 5])
def test_the_flushes_are_small(mib_per_s):
    flushes, _ = fill_beside_a_log(mib_per_s, flush_s=0.001)

    assert max(flushes) <= 2 * PIECE_BYTES


def test_a_fast_log_meets_fewer_and_larger_flushes():
    flushes, _ = fill_beside_a_log(20, flush_s=0.001)

    assert len(flushes) < 80
    assert max(flushes) <= MIB


def test_the_fill_of_an_idle_log_waits_only_once():
    pacer, waits = NoPacer(), []
    pacer.sleep = waits.append

    sizes = {len(chunk) for chunk in paced_fill(header_of(4 * MIB), lambda: 0.0, pacer)}

    assert (len(waits), sizes) == (1, {0, PIECE_BYTES})


@pytest.mark.parametrize(("mib_per_s", "flush_s"), [(100, 0.0001), (100, 0.001), (20, 0.02)])
def test_the_file_is_ready_before_the_log_needs_it(mib_per_s, flush_s):
    _, used = fill_beside_a_log(mib_per_s, flush_s)

    assert used < 0.85


@pytest.mark.parametrize("share", [0, 0.9, 1])
def test_the_content_does_not_depend_on_the_pace(share):
    header = header_of(6 * MIB + DATA_START)

    assert b"".join(paced_fill(header, lambda: share, NoPacer())) == b"".join(fill(header))


def test_segments_grow_in_steps_and_hold_the_largest_frame():
    sizes = SegmentSizes()

    assert [sizes.of(number) // MIB for number in range(1, 6)] == [4, 16, 32, 64, 64]
    assert sizes.of(2) >= DATA_START + FRAME_BYTES_MAX
    assert sizes.largest(2) == 64 * MIB
