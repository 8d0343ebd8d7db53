"""Damage in several frames of a replica's log never yields a different log."""

from __future__ import annotations

from itertools import combinations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from fusee.log.frame import FrameKind
from fusee.log.segment import SegmentSizes, segment_name
from fusee.log.superblock import BatchId
from fusee.vr.ready import Duty, Rewrite, Write
from tests.support.fakes.ram_device import BLOCK_SIZE
from tests.support.groups.members import (
    MemberLog,
    chain,
    frames,
    garble,
    id_of,
    member_device,
    undecided,
)

ENVELOPE, BODY = 0, 2
"""Units of a frame."""
ROOMY = SegmentSizes(first_bytes=128 * 1024)

events = st.tuples(
    st.sampled_from(["write", "seal", "install", "install in pieces", "abandon", "mend"]),
    st.integers(0, 3),
    st.integers(0, 2),
)
"""What happens, how many batches a bracket drops, and how many batches come."""


def mended(log: MemberLog, op: int) -> MemberLog:
    """Let a batch rot, if there is one, and be written again by the next process."""
    for batch in log.batches[op - 1 : op]:
        log.rot(op)
        log = MemberLog(log.device)
        log.rewrite(batch)
    return log


def lived(history: list[tuple[str, int, int]]) -> MemberLog:
    """A log with this history."""
    log = MemberLog(member_device())
    for view, (event, dropped, count) in enumerate(history, 1):
        kept = log.batches[: max(0, log.log.head.op - dropped)]
        base = id_of(kept[-1]) if kept else BatchId()
        new = undecided(base, count, view)
        if event == "write":
            log.write_undecided(count)
        elif event == "seal":
            log.seal()
        elif event == "mend":
            log = mended(log, max(1, len(kept)))
        else:
            was = log.log.superblock
            log.promise(view, was.log_view, was.vouch)
            staged = None
            if new and event != "install":
                log.stage(base, base, new)
                log.seal()
                staged, new = id_of(new[-1]), []
            if event != "abandon":
                log.promise(view, view, log.install(view, base, new, staged))
    return log


def reopened(log: MemberLog, damage: dict[int, int]) -> MemberLog:
    """Open a copy with a unit of these frames garbled."""
    device = log.device.copy()
    found = list(frames(device))
    for number, unit in damage.items():
        garble(device, found[number], unit)
    return MemberLog(device)


def names(log: MemberLog) -> list[BatchId]:
    return [BatchId(op, digest) for op, digest, _ in log.held]


def is_start_of(life: MemberLog, whole: list[BatchId]) -> bool:
    """Whether every hash that the log knows is the true one. In a gap it knows none."""
    held = names(life)
    return len(held) <= len(whole) and all(one in whole for one in held if one.hash)


def check(log: MemberLog, damage: dict[int, int]) -> None:
    opened, whole = reopened(log, damage), [id_of(batch) for batch in log.batches]
    assert is_start_of(opened, whole), damage
    assert opened.log.head == whole[-1], damage
    places = list(frames(log.device))
    hit = {(places[number].file, places[number].offset) for number in damage}
    readable = {op for op, _, is_whole in opened.held if is_whole}
    for batch in whole:
        place = log.log._content.log.place_of(batch.op)
        if (segment_name(place.segment), place.offset) not in hit:
            assert batch.op in readable or batch in opened.opened.tail.candidates, damage


@pytest.mark.slow
@given(st.lists(events, min_size=1, max_size=6), st.randoms(use_true_random=True))
def test_damage_makes_no_other_log_and_costs_no_batch_that_is_whole(history, random):
    log = lived([("write", 0, 2), *history, ("write", 0, 1)])
    count = len(list(frames(log.device))) - 1
    for places in [2, 3, 4] * 10:
        units = random.choices([ENVELOPE, ENVELOPE, BODY], k=places)
        check(log, {random.randrange(count): unit for unit in units})


@pytest.mark.parametrize("dropped", [0, 2])
@pytest.mark.parametrize("second", ["install", "install in pieces", "abandon"])
def test_a_bracket_on_top_of_a_bracket_is_read_with_any_two_frames_lost(dropped, second):
    log = lived([("write", 0, 2), ("install", dropped, 2), (second, 0, 2), ("write", 0, 1)])
    for pair in combinations(range(len(list(frames(log.device))) - 1), 2):
        check(log, dict.fromkeys(pair, ENVELOPE))


@pytest.mark.slow
@given(st.lists(events, min_size=1, max_size=6), st.randoms(use_true_random=True))
def test_what_damage_at_the_end_takes_is_in_doubt_and_stays_so(history, random):
    log = lived([("write", 0, 2), *history])
    whole, last = [id_of(batch) for batch in log.batches], range(len(list(frames(log.device))))[-5:]
    for places in [1, 2, 3, 4] * 5:
        damage = {random.choice(last): random.choice([ENVELOPE, BODY]) for _ in range(places)}
        opened = reopened(log, damage)
        for life in (opened, opened.again()):
            held, doubt = names(life), life.opened.superblock.unknown
            assert is_start_of(life, whole), damage
            assert len(held) == len(whole) or (doubt and doubt.last_op >= len(whole)), damage


@pytest.mark.parametrize("size", [100, 9_000])
@pytest.mark.parametrize("count", range(1, 9))
def test_a_doubt_is_about_the_batches_that_lay_in_the_damage_and_no_more(count, size):
    log = MemberLog(member_device())
    log.write(8, size)
    assert len({frame.file for frame in frames(log.device)}) > 1

    opened = reopened(log, dict.fromkeys(range(8 - count, 8), ENVELOPE))

    doubt = opened.opened.superblock.unknown
    assert doubt is not None
    assert (doubt.op, doubt.last_op) == (9 - count, 8)


def cut_off(log: MemberLog, duty: Duty, block: int) -> tuple[str, int]:
    """Let all blocks of a write land but one; return where that belongs."""
    before = log.device.copy()
    log.do(duty)
    file, offset, _ = log.device.writes[-1]
    offset += block * BLOCK_SIZE
    log.device.write(file, offset, before.read(file, offset, BLOCK_SIZE))
    return file, offset


@pytest.mark.parametrize(
    ("size", "block", "count", "views"),
    [(100, 0, 0, 1), (100, 0, 1, 1), (100, 0, 1, 2), (5_000, 1, 0, 1)],
)
def test_damage_does_not_bring_back_a_write_that_a_later_view_began_without(
    size, block, count, views
):
    log = MemberLog(member_device(), sizes=ROOMY)
    log.write(2)
    log.seal()
    place = cut_off(log, Write(tuple(chain(log.log.head, 3, size, mark=1)), 0, 2), block)
    log = MemberLog(log.device)
    log.promise(1, 1, log.log.head)
    log.write(count)
    if views == 2:
        log.promise(2, 2, log.log.head)
    whole = [id_of(batch) for batch in log.batches]
    log.device.garble(*place, BLOCK_SIZE)

    opened = log.again()

    for life in (opened, opened.again()):
        doubt = life.opened.superblock.unknown
        assert names(life) == whole[:2]
        assert doubt is not None
        assert doubt.op == 3


@pytest.mark.parametrize("size", [100, 9_000])
def test_what_is_left_of_a_write_that_was_cut_off_does_not_fill_a_gap(size):
    log = MemberLog(member_device(), sizes=ROOMY)
    log.write(2)
    first = undecided(log.log.head, 2, 0, size=5_000)
    place = cut_off(log, Write((*first, *undecided(id_of(first[1]), 2, 0, size)), 0, 2), 0)
    log = MemberLog(log.device)
    log.promise(1, 1, log.log.head)
    log.write_undecided(4)
    log.promise(2, 2, log.log.head)
    whole = [id_of(batch) for batch in log.batches]
    log.device.garble(*place, 4 * BLOCK_SIZE)

    opened = log.again()

    assert is_start_of(opened, whole)
    assert opened.log.head == log.log.head


@pytest.mark.parametrize("is_seal_garbled", [False, True])
def test_a_copy_without_its_seal_does_not_end_the_log_before_what_is_lost(is_seal_garbled):
    log = MemberLog(member_device(), sizes=ROOMY)
    batches = log.write(5)
    log.rot(3)
    log = MemberLog(log.device)
    seal = cut_off(log, Rewrite(batches[2], 0), 1)
    if is_seal_garbled:
        log.device.garble(*seal, BLOCK_SIZE)

    opened = reopened(log, dict.fromkeys([2, 3, 4], ENVELOPE))

    for life in (opened, opened.again()):
        doubt = life.opened.superblock.unknown
        assert doubt is not None
        assert (doubt.op, doubt.last_op) == (4, 5)


def test_one_lost_frame_behind_a_damaged_bracket_needs_no_rebuild():
    log = MemberLog(member_device(), sizes=ROOMY)
    log.write(1)
    base = log.log.head
    log.promise(1, 0)
    log.promise(1, 1, log.install(1, base, undecided(base, 3, 1)))
    first, second = undecided(log.log.head, 2, 1)
    log.do(Write((first, second), 0, first.op - 1))
    (last,) = log.write_undecided(1)
    log.promise(2, 1)
    log.promise(2, 2, log.install(2, id_of(last), undecided(id_of(last), 1, 2)))
    batches = {at.op: at for at in frames(log.device) if at.kind == FrameKind.BATCH}
    garble(log.device, batches[base.op + 1], BODY)  # This keeps the bracket open for the scan.
    garble(log.device, batches[first.op], ENVELOPE)

    opened = log.again()

    assert not opened.opened.rebuilt_for
    assert opened.log.head == log.log.head
