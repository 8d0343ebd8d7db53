"""Appends are checked before they reach the log, and look-ups show exactly what is committed."""

from __future__ import annotations

import pytest

from fusee.base.checksum import shard_of
from fusee.base.limits import BATCH_CLOSE_BYTES
from fusee.engine.runs.run_table import LEASES_ID, LIMITS_ID, NAMESPACE_ID
from fusee.record.group import (
    CLOSES,
    DELETES,
    ITEMS,
    MARKS_MAX,
    OUTBOX,
    PARKS,
    STARTS,
    decode_journal,
    encode_group,
)
from fusee.record.kinds import Closed, ItemsWritten, Parked, Scheduled, Started, Status
from fusee.wire import worker_messages as m
from tests.server.scripted import (
    close,
    encode,
    group,
    park,
    pass_time,
    served,
    start,
    turn,
    with_manual_time,
)

BAD_GROUPS = {
    "not MessagePack": ("open", b"\xc1"),
    "an unknown record": ("open", encode_group("open", 1, 0, encode([[99, 1]]))),
    "an unknown mark": ("open", encode(["open", 1, MARKS_MAX + 1, [[9, 1]]])),
    "another shard": ("done", turn("open")[1]),
    "no records": group("open", 1, 0),
    "a run that never started": turn("new"),
    "a run that has ended": turn("done"),
    "another ordinal": turn("open", 2),
    "a second open run": start("open", 2),
    "an ordinal that was used": start("done", 1),
    "an ordinal too far": start("new", 2),
    "an empty ID": start(""),
    "a start without its record": group("new", 1, STARTS, Parked(1)),
    "a time that SQLite cannot hold": group("new", 1, STARTS, Started("", "", b"", b"", 2**63)),
    "an end without its record": group("open", 1, CLOSES, Parked(1)),
    "an end with an unknown status": group("open", 1, CLOSES, Closed(9, 1)),
    "an end that says running": group("open", 1, CLOSES, Closed(0, 1)),
    "parking without its record": group("open", 1, PARKS, Scheduled(1, 1, "", 1)),
    "the deletion of an open run": group("open", 1, DELETES),
    "the empty outbox of an open run": group("open", 1, OUTBOX),
    "items of a run that has ended": group("done", 1, ITEMS, ItemsWritten("s", 1, 1, 0)),
    "items with a turn's record": group("open", 1, ITEMS, ItemsWritten("s", 1, 1, 0), Parked(1)),
    "a count that overflows": group("open", 1, ITEMS, ItemsWritten("s", 1, 1, 1, b"", 2**64 - 1)),
    "a negative number of items": group("open", 1, ITEMS, ItemsWritten("s", 1, 1, -1)),
    "the server's own ID": start(LEASES_ID, 2),
    "the ID of the limits": start(LIMITS_ID),
    "the ID of the namespace": start(NAMESPACE_ID),
    "more than a batch holds": start("new", payload=bytes(8 << 20)),
}


@pytest.mark.parametrize("is_committed", [True, False])
@pytest.mark.parametrize("bad", BAD_GROUPS)
@with_manual_time
async def test_a_bad_group_ends_its_session_and_nothing_of_its_append_is_kept(
    tmp_path, bad, is_committed
):
    async with served(tmp_path) as site:
        worker = await site.owner()
        history = worker.appending(start("open"), start("done"), close("done"))
        refused = worker.appending(start("innocent"), BAD_GROUPS[bad])

        if is_committed:
            worker.send(history)
            await worker.expect(m.Committed)
            worker.send(refused)
        else:
            worker.send(history, refused)

        assert await worker.end_reason() == "bad_append"
        again = await site.owner(worker_id=worker.worker_id)
        assert await again.active() == [("open", 1)]
        assert (await site.server.engine.count()).total == 2, "the store has applied the log"


@pytest.mark.parametrize("tickets", [(0,), (2,), (1, 3), (1, 2, 1)])
@with_manual_time
async def test_tickets_must_count_from_one_without_gaps(tmp_path, tickets):
    async with served(tmp_path) as site:
        worker = await site.owner()
        groups = worker.appending(*(start(f"run-{n}") for n in range(len(tickets)))).groups

        renumbered = [(ticket, *one[1:]) for ticket, one in zip(tickets, groups, strict=True)]
        worker.send(m.Append(worker.leases, renumbered))

        assert await worker.end_reason() == "bad_append"


@pytest.mark.parametrize(("size_bytes", "log_tickets"), [(0, 1), (BATCH_CLOSE_BYTES, 2)])
@with_manual_time
async def test_only_a_large_append_is_split_and_only_between_its_tickets(
    tmp_path, size_bytes, log_tickets
):
    async with served(tmp_path) as site:
        worker = await site.owner()
        before = site.server.runtime.core.log.appended
        last = start("b", payload=bytes(size_bytes))
        groups = worker.appending(start("a"), close("a"), start("a", 2), last).groups

        renumbered = [(ticket, *one[1:]) for ticket, one in zip((1, 2, 2, 2), groups, strict=True)]
        worker.send(m.Append(worker.leases, renumbered))

        await worker.expect(m.Committed, ticket=2)
        assert site.server.runtime.core.log.appended == before + log_tickets
        assert await worker.active() == [("a", 2), ("b", 1)]


@with_manual_time
async def test_a_look_up_shows_an_append_only_after_its_commit_was_reported(tmp_path):
    async with served(tmp_path) as site:
        worker = await site.owner()

        worker.send(worker.appending(start("a")), m.LookUp(1000, "a"))
        await worker.until(lambda: worker.all_of(m.Committed))

        found, committed = worker.received[-2:]
        assert (found, committed.ticket) == (m.Found(1000, m.IdState(0, None)), 1)
        assert (await worker.look_up("a")).last_ordinal == 1


async def write_history(worker):
    first, second = b"1" * 16, b"2" * 16
    await worker.append(start("chain", 1, request_id=first), close("chain", 1))
    await worker.append(start("chain", 2, request_id=second), close("chain", 2))
    await worker.append(group("chain", 2, DELETES), start("chain", 3), turn("chain", 3))
    await worker.append(start("gone"), close("gone"), group("gone", 1, DELETES))
    await worker.append(start("sending"), close("sending", marks=CLOSES | OUTBOX))
    # One batch, because a store that has only the first two groups errs towards "sending".
    await worker.append(
        start("sent"), close("sent", marks=CLOSES | OUTBOX), group("sent", 1, OUTBOX)
    )
    await worker.append(start("waits"), park("waits", 0))
    await worker.append(start("late"), park("late", 300), start("soon"), park("soon", 100))


async def check_history(worker):
    newest = await worker.look_up("chain")
    assert (newest.last_ordinal, newest.run.ordinal, newest.run.status) == (3, 3, 0)
    assert [type(r) for (r,) in decode_journal(newest.run.journal)] == [Started, Scheduled]
    assert (await worker.look_up("chain", ordinal_max=2)).run.ordinal == 1
    assert (await worker.look_up("chain", ordinal_max=0)).run is None
    assert (await worker.look_up("chain", request_id=b"1" * 16)).run.status == Status.COMPLETED
    assert (await worker.look_up("chain", request_id=b"2" * 16)).run is None
    assert await worker.look_up("gone") == m.IdState(1, None)
    assert (await worker.look_up("sending")).run.is_sending
    assert not (await worker.look_up("sent")).run.is_sending
    assert await worker.active() == [("chain", 3), ("sending", 1)]
    assert await worker.active([shard_of("chain", 64)]) == [("chain", 3)]
    soon, late = await worker.due(1000)
    assert soon == (100, shard_of("soon", 64), "soon", 1)
    assert await worker.due(299) == await worker.due(1000, runs_max=1) == [soon]
    assert await worker.due(1000, soon) == await worker.due(1000, shards=[late[1]]) == [late]


@with_manual_time
async def test_look_ups_give_the_same_answers_from_memory_and_from_the_store(tmp_path):
    async with served(tmp_path, tmp_path / "data") as site:
        worker = await site.owner()
        await write_history(worker)
        await check_history(worker)

    async with served(tmp_path, tmp_path / "data") as site:
        await check_history(await site.owner(worker_id=worker.worker_id))


@with_manual_time
async def test_what_the_store_has_not_applied_wins_over_its_rows(tmp_path):
    async with served(tmp_path) as site:
        worker = await site.owner()
        for due_us, run in enumerate(("woken", "ended", "deleted", "postponed", "same"), 1):
            await worker.append(start(run), park(run, due_us))
        await worker.append(start("parks"), start("closes"))
        table = site.server.runtime.core.table
        while table.remembered("same") is not None:
            await pass_time(10, worker)

        await worker.append(turn("woken"), close("ended"), park("postponed", 9), park("parks", 7))
        await worker.append(close("deleted"), group("deleted", 1, DELETES), close("closes"))

        assert [due[2] for due in await worker.due(100)] == ["same", "parks", "postponed"]
        assert [due[2] for due in await worker.due(100, runs_max=1)] == ["same"]
        assert await worker.active() == [("woken", 1)]


@pytest.mark.parametrize("is_looked_up_first", [True, False])
@with_manual_time
async def test_an_id_that_was_found_unused_can_be_started_only_once(tmp_path, is_looked_up_first):
    async with served(tmp_path) as site:
        worker = await site.owner()
        messages = [m.LookUp(1, "a"), worker.appending(start("a"))]
        worker.send(*(messages if is_looked_up_first else messages[::-1]))
        await worker.expect(m.Committed)

        worker.send(worker.appending(start("a")))

        assert await worker.end_reason() == "bad_append"
