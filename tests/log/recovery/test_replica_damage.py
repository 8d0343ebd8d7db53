"""The effects of one damaged unit anywhere in a replica's log."""

from __future__ import annotations

import pytest

from fusee.log.segment import segment_number
from tests.support.fakes.ram_device import UNIT_SIZE
from tests.support.groups.members import MemberLog, chain, frames, garble, id_of, member_device


def eventful() -> MemberLog:
    """A log with batches of several sizes, seals, brackets of all kinds, and a repair."""
    log = MemberLog(member_device())
    first, second, _ = log.write(3)
    log.seal()
    log.promise(1, 0)
    start = log.install(1, id_of(second), chain(id_of(second), 3, mark=1))
    log.promise(1, 1, start)
    fourth, fifth = log.write(2, size=9_000)
    log.promise(2, 1, start)
    staged = chain(id_of(fourth), 3, mark=2)
    log.stage(id_of(fourth), id_of(fourth), staged[:2])
    log.stage(id_of(fourth), id_of(staged[1]), staged[2:])
    end = chain(id_of(staged[2]), 2, mark=2)
    start = log.install(2, id_of(fourth), end, staged=id_of(staged[2]))
    log.promise(2, 2, start)
    log.promise(3, 2, start)
    start = log.install(3, id_of(end[0]), [])
    log.promise(3, 3, start)
    garble(log.device, next(frame for frame in frames(log.device) if frame.op == 1), 2)
    log = MemberLog(log.device)
    log.rewrite(first)
    log.write(2)
    assert fifth not in log.batches
    return log


LOG = eventful()
FRAMES = list(frames(LOG.device))
PLACES = {
    (place.segment, place.offset): op
    for op in range(1, LOG.log.head.op + 1)
    if (place := LOG.log._content.log.place_of(op)) is not None
}


def test_the_log_is_what_was_installed_last():
    assert MemberLog(LOG.device.copy()).batches == LOG.batches
    assert len(FRAMES) > 20
    assert len({frame.file for frame in FRAMES}) > 1


@pytest.mark.parametrize("is_unreadable", [False, True])
@pytest.mark.parametrize("number", range(len(FRAMES) - 1))
def test_damage_before_the_end_costs_the_batch_that_lies_there_and_nothing_else(
    number, is_unreadable
):
    frame = FRAMES[number]
    lost_op = PLACES.get((segment_number(frame.file), frame.offset))
    whole = [(b.op, b.hash, b.op != lost_op) for b in LOG.batches]
    for unit in range(0, frame.size_bytes // UNIT_SIZE, 8 if is_unreadable else 1):
        device = LOG.device.copy()
        if is_unreadable:
            device.unreadable.add((frame.file, frame.offset + unit * UNIT_SIZE))
        else:
            garble(device, frame, unit)

        opened = MemberLog(device)

        assert opened.held == whole, (frame, unit)
        assert opened.opened.superblock.unknown is None
        assert opened.opened.superblock.log_view == 3


@pytest.mark.parametrize("unit", range(8))
def test_damage_of_the_last_frame_is_a_damaged_batch_or_a_doubt(unit):
    device = LOG.device.copy()
    garble(device, FRAMES[-1], unit)
    whole = [(b.op, b.hash, True) for b in LOG.batches]
    last = whole.pop()

    opened = MemberLog(device)

    unknown = opened.opened.superblock.unknown
    if unit:
        assert opened.held == [*whole, (*last[:2], False)]
        assert unknown is None
    else:
        assert opened.held == whole
        assert unknown is not None
        assert (unknown.op, unknown.log_view) == (last[0], 3)
