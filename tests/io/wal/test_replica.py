"""A replica's log runs duties in order, installs atomically, and repairs damage."""

from __future__ import annotations

import errno
from contextlib import suppress
from random import Random

import msgspec
import pytest

from fusee.base.checksum import hash128
from fusee.base.errors import DirectoryRefused, EngineStopped
from fusee.io.disk.submitter import DeviceSubmitter
from fusee.io.host.clock import SystemClock
from fusee.io.wal.replica_open import MemberBarred, open_replica_log
from fusee.log.superblock import COPY_DISTANCE, UncertainOps
from fusee.vr.ready import Install, ReadLog, Save, Write
from tests.support.fakes.ram_device import PowerLost, RamDevice
from tests.support.fakes.submitters import HeldSubmitter
from tests.support.groups.members import MemberLog, chain, id_of, member_device
from tests.support.logs import SMALL, filled, open_log

# ---------------------------------------------------------------- opening


def test_a_new_member_holds_nothing_and_has_promised_nothing():
    opened = MemberLog(member_device(slot=2)).opened
    assert (opened.superblock.slot, opened.superblock.epoch, opened.superblock.view) == (2, 1, 0)
    assert opened.tail.head_op == opened.commit_op == 0
    assert opened.reports == ()


def test_nobody_opens_what_belongs_to_another_kind_of_engine():
    with pytest.raises(DirectoryRefused, match="belongs to a standalone engine"):
        MemberLog(filled(1).device)
    with pytest.raises(DirectoryRefused, match="belongs to a member of a group"):
        open_log(member_device())


def test_a_member_without_a_superblock_does_not_come_back():
    device = MemberLog(member_device()).device
    for copy in range(3):
        device.garble("superblock", copy * COPY_DISTANCE)
    with pytest.raises(MemberBarred, match="a restored backup would lack"):
        MemberLog(device)
    del device.content["superblock"]
    with pytest.raises(MemberBarred, match="replace the replica"):
        MemberLog(device)


def test_a_superblock_from_before_a_view_is_noticed():
    log = MemberLog(member_device())
    old = bytes(log.device.content["superblock"])
    log.promise(1, 1)
    log.write()
    log.device.content["superblock"][:] = old
    with pytest.raises(MemberBarred, match="case 8"):
        MemberLog(log.device)


def test_a_superblock_from_before_a_boot_bars_its_member():
    device = MemberLog(member_device()).device
    old = bytes(device.content["superblock"])
    MemberLog(device).write()
    device.content["superblock"][:] = old
    with pytest.raises(MemberBarred, match="a restored backup would lack"):
        MemberLog(device)


def test_decided_batches_stay_on_the_disk_and_only_the_last_of_them_in_memory():
    log = MemberLog(member_device())
    written = log.write(30)
    again = MemberLog(log.device, kept=4)
    assert again.opened.commit_op == 29
    assert [entry.op for entry in again.opened.tail.after(again.opened.tail.base.op)] == [
        *range(26, 31)
    ]
    assert again.batches == written
    assert again.log.batches(7, 9, 1 << 20) == written[6:9]
    assert again.log.batches(7, 30, 1) == written[6:7]


# ---------------------------------------------------------------- duties


def test_duties_end_in_the_order_in_which_they_were_submitted():
    device = member_device()
    submitter = HeldSubmitter(device)
    log = open_replica_log(device, submitter=submitter, sizes=SMALL).log
    ended: list[str] = []
    one, two = chain(log.head, 2)
    log.submit(Write((one,), 0, 0), lambda error: ended.append(f"one {error}"))
    log.submit(Save(1, 0, id_of(one), None), lambda error: ended.append(f"save {error}"))
    log.submit(Write((two,), 0, 1), lambda error: ended.append(f"two {error}"))
    assert len(submitter.held) == 1
    assert log.busy
    submitter.release()
    assert ended == ["one None"]
    while submitter.held:
        submitter.release()
    assert ended == ["one None", "save None", "two None"]
    assert log.superblock.view == 1
    assert not log.busy


def test_batches_that_wait_together_share_a_write():
    device = member_device()
    submitter = HeldSubmitter(device)
    log = open_replica_log(device, submitter=submitter, sizes=SMALL).log
    ended: list[BaseException | None] = []
    batches = tuple(chain(log.head, 5))
    log.submit(Write(batches, 0, 0), ended.append)
    assert len(submitter.held) == 1
    submitter.release()
    assert ended == [None]
    assert log.batches(1, 5, 1 << 20) == list(batches)


def test_after_an_error_nothing_more_is_durable_and_everybody_is_told():
    device = member_device()
    log = MemberLog(device)
    log.write()
    device.fail_after(0, OSError(errno.EIO, "broken"))
    one, two = chain(log.log.head, 2)
    errors: list[BaseException | None] = []
    log.log.submit(Write((one,), 0, 1), errors.append)
    assert [type(error) for error in errors] == [OSError]
    with pytest.raises(EngineStopped, match="broken"):
        log.log.submit(Write((two,), 0, 2), errors.append)


def test_an_interrupt_stops_the_log_and_everybody_hears_of_it():
    device = member_device()
    log = open_replica_log(
        device, submitter=DeviceSubmitter(device, lambda _: None, SystemClock())
    ).log
    device.fail_after(0, KeyboardInterrupt())
    errors: list[BaseException | None] = []
    with pytest.raises(KeyboardInterrupt):
        log.submit(Write(tuple(chain(log.head, 1)), 0, 0), errors.append)
    assert [type(error) for error in errors] == [KeyboardInterrupt]


def test_a_seal_is_written_once_for_what_is_new():
    log = MemberLog(member_device())
    assert not log.log.wants_seal
    log.write()
    assert log.log.wants_seal
    log.seal()
    assert not log.log.wants_seal
    assert not log.again().log.wants_seal


def test_a_segment_that_holds_frames_is_missed():
    log = MemberLog(member_device())
    log.write(20, size=3_000)
    assert log.log.superblock.segment_max > 1
    del log.device.content[log.log.file]
    opened = MemberLog(log.device).opened
    assert "the file is missing" in opened.rebuilt_for
    assert opened.superblock.unknown.last_op >= 20


def test_a_segment_made_ahead_is_noted_and_used():
    log = MemberLog(member_device())
    log.write(4)
    preparation = log.log.plan_ahead()
    assert preparation is not None
    log.log.carry_out(preparation)
    log.log.adopt(preparation)
    assert log.log.superblock.segment_max == 2
    assert log.again().log.superblock.segment_max == 2


# ---------------------------------------------------------------- brackets


def test_staged_batches_are_not_the_log_before_their_bracket_is_closed():
    log = MemberLog(member_device())
    old = log.write(3)
    log.promise(1, 0)
    base = id_of(old[0])
    staged = chain(base, 40, size=3_000, mark=1)
    log.stage(base, base, staged[:20])
    log.stage(base, id_of(staged[19]), staged[20:])
    assert log.again().batches == log.batches == old
    log.install(1, base, [], staged=id_of(staged[-1]))
    assert log.again().batches == log.batches == [old[0], *staged]


def test_a_bracket_lands_at_once_with_its_log_view_or_not_at_all():
    for seed in range(200):
        random = Random(seed)
        device = member_device()
        log = MemberLog(device)
        old = log.write(3)
        log.promise(4, 0)
        new = chain(id_of(old[1]), 4, size=random.choice((100, 9_000)), mark=1)
        device.lose_power_after(random.randrange(4), random)
        with suppress(PowerLost):
            log.install(4, id_of(old[1]), new)
        device.power_on()

        again = MemberLog(device)

        superblock = again.opened.superblock
        if superblock.log_view == 4:
            assert again.batches == [*old[:2], *new]
            assert superblock.vouch == id_of(new[-1])
        else:
            assert superblock.log_view == 0
            assert again.batches == old


def test_a_promise_asked_for_before_a_bracket_ended_takes_its_log_view():
    device = member_device()
    submitter = HeldSubmitter(device)
    log = open_replica_log(device, submitter=submitter, sizes=SMALL).log
    (new,) = chain(log.head, 1)
    done: list[BaseException | None] = []
    log.submit(Save(2, 0, log.head, None), done.append)
    log.submit(Install(2, log.head, log.head, (new,), id_of(new), id_of(new)), done.append)
    log.submit(Save(3, 0, log.head, None), done.append)
    while submitter.held:
        submitter.release()
    assert done == [None] * 3
    superblock = log.superblock
    assert (superblock.view, superblock.log_view, superblock.vouch) == (3, 2, id_of(new))


# ---------------------------------------------------------------- damage


def damaged(log: MemberLog, op: int, unit: int = 0) -> MemberLog:
    place = log.log._content.log.place_of(op)
    assert place is not None
    device = log.device.copy()
    device.garble(f"segment-{place.segment:012d}", place.offset + unit * 512)
    return MemberLog(device)


def test_a_damaged_batch_is_mended_behind_the_log_and_then_it_is_whole_for_good():
    log = MemberLog(member_device())
    written = log.write(5)
    found = damaged(log, 3)
    assert found.held == [(b.op, b.hash, b.op != 3) for b in written]
    assert "damaged batches" in found.opened.reports[0]
    assert found.batches == written[:2]
    assert found.log.plan_read(ReadLog(0, None, wanted=(id_of(written[2]),)))() == []
    other = chain(id_of(written[1]), 1, mark=7)
    found.rewrite(other[0])
    assert found.batches == written[:2]
    found.rewrite(written[2])
    assert found.batches == found.again().batches == written


def test_damage_in_an_open_log_is_found_and_named_from_behind():
    log = MemberLog(member_device())
    written = log.write(6)
    assert log.log.scrub_from(0) == (0, None)
    for op in (3, 4, 6):
        place = log.log._content.log.place_of(op)
        assert place is not None
        log.device.garble(f"segment-{place.segment:012d}", place.offset)

    for op, first_op in ((4, 3), (3, 3), (6, 6)):
        assert log.log.scrub_from(first_op) == (first_op, id_of(written[op - 1]))
        log.rewrite(written[op - 1])

    assert log.log.scrub_from(0) == (0, None)
    assert log.batches == log.again().batches == written


def test_one_look_for_damage_reads_128_kib_of_the_disk_however_small_the_batches_are():
    log = MemberLog(member_device())
    log.write(40)

    assert log.log.scrub_from(0) == (33, None)  # Each batch takes a block of 4 KiB.
    assert log.log.scrub_from(33) == (0, None)


def test_a_long_row_of_damaged_batches_is_mended_from_its_end():
    log = MemberLog(member_device())
    written = log.write(200)
    for op in range(11, 181):
        place = log.log._content.log.place_of(op)
        assert place is not None
        log.device.garble(f"segment-{place.segment:012d}", place.offset)

    mended = 0
    while (lost := log.log.scrub_from(0)[1]) is not None:
        log.rewrite(written[lost.op - 1])
        mended += 1

    assert mended == 170
    assert log.batches == written


def test_what_was_misread_once_is_no_damage():
    class Misreading(RamDevice):
        misreads = False

        def read(self, file: str, offset: int, size: int) -> bytes:
            self.misreads, misreads = False, self.misreads
            return bytes(size) if misreads else super().read(file, offset, size)

    device = Misreading()
    device.content = member_device().content
    log = MemberLog(device)
    log.write(3)
    device.misreads = True

    assert log.log.scrub_from(0) == (0, None)
    assert not device.misreads


def test_a_repair_that_is_cut_off_leaves_the_batch_damaged_and_not_torn():
    written = (log := MemberLog(member_device())).write(5, size=9_000)
    for seed in range(60):
        found = damaged(log, 5, unit=9)
        random = Random(seed)
        found.device.lose_power_after(0, random)
        with suppress(PowerLost):
            found.rewrite(written[4])
        found.device.power_on()
        again = MemberLog(found.device)
        assert [entry[:2] for entry in again.held] == [(b.op, b.hash) for b in written]
        assert again.opened.superblock.unknown is None


def test_a_doubt_outlives_restarts_until_the_op_is_durable_again():
    log = MemberLog(member_device())
    written = log.write(3)
    found = damaged(log, 3)
    assert found.batches == written[:2]
    doubt = UncertainOps(3, 0)
    assert found.opened.superblock.unknown == found.again().opened.superblock.unknown == doubt
    found.write()
    assert found.again().opened.superblock.unknown is None


def test_a_doubt_that_a_later_view_has_resolved_does_not_come_back():
    found = damaged((log := MemberLog(member_device())), log.write(3)[-1].op)
    found.promise(2, 2, found.log.head)
    assert found.again().opened.superblock.unknown is None


def test_what_others_ask_for_is_answered_from_the_disk_or_not_at_all():
    log = MemberLog(member_device())
    written = log.write(6)
    after, wrong = id_of(written[1]), id_of(chain(id_of(written[0]), 1, mark=3)[0])
    assert log.log.plan_read(ReadLog(0, after, until_op=5))() == written[2:5]
    assert log.log.plan_read(ReadLog(0, wrong, until_op=5))() == []
    assert log.log.plan_read(ReadLog(0, None, wanted=(id_of(written[4]), wrong)))() == [written[4]]
    assert log.log.plan_read(ReadLog(0, log.log._content.log.base, until_op=2))() == written[:2]


def test_what_follows_a_damaged_batch_is_given_to_others():
    log = MemberLog(member_device())
    written = log.write(5)
    assert damaged(log, 3).log.plan_read(ReadLog(0, id_of(written[2]), until_op=5))() == written[3:]


def test_a_long_log_is_staged_without_passing_through_memory():
    device = member_device()
    log = MemberLog(device)
    base = after = log.log.head
    for _ in range(30):
        batches = chain(after, 10, size=20_000, mark=1)
        log.stage(base, after, batches)
        after = id_of(batches[-1])
    bracket = log.log._content.bracket
    assert bracket is not None
    assert len(bracket.stretch._places) * bracket.stretch._places.itemsize == 300 * 8
    assert isinstance(device, RamDevice)
    assert max(size for _, _, size in device.writes) <= 1 << 20


def test_a_batch_of_a_later_build_is_no_damage():
    log = MemberLog(member_device())
    (batch,) = chain(log.log.head, 1)
    later = bytearray(batch.data)
    later[4] = 2
    later[104:120] = hash128(bytes(later[:104]))
    body = bytes(later)
    log.do(Write((msgspec.structs.replace(batch, data=body, hash=body[104:120]),), 0, 0))
    with pytest.raises(DirectoryRefused, match="later build"):
        MemberLog(log.device)
