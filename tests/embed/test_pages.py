"""Pages of a journal and bounded counts agree with the calls that read everything."""

from __future__ import annotations

import asyncio
from contextlib import suppress

import pytest
from msgspec.structs import replace

import fusee
from fusee import Context, Engine, Retry, Signal, Update, workflow
from fusee.api.requests import DeleteRequest, JournalPageRequest, ShowRequest, StatusCountsRequest
from fusee.base.limits import INDEXED_TURNS_AT_ONCE, PAGE_ATTEMPTS_MAX
from fusee.engine.reports.journal_reader import JournalReader
from fusee.engine.runs.run_table import RunTable
from fusee.record.encryption.turns import TurnCodec
from fusee.record.group import encode_records
from fusee.record.kinds import AttemptFailed, Completed, OpKind, Scheduled, Started
from fusee.values.failure.encode import encode_failure
from tests.support.waiting import until

go = Signal[int]("go")
double = Update[int, int]("double")


async def echo(value: int) -> int:
    return value


async def broken() -> None:
    raise ConnectionError("no route")


@workflow
async def listener(ctx: Context) -> int:
    return await ctx.wait_for(go)


@workflow
async def everything(ctx: Context) -> None:
    @ctx.on_update(double)
    async def on_double(value: int) -> int:
        return 2 * await ctx.step(echo, value)

    ctx.now()
    await asyncio.gather(*(ctx.step(echo, number) for number in range(4)))
    with suppress(fusee.RetriesExhausted):
        await ctx.options(retry=Retry(attempts=3, initial=0.001)).step(broken)
    if ctx.patched("newer"):
        ctx.uuid4()
    child = ctx.child(listener, "child")
    await ctx.wait_for(go)
    await ctx.external("child").signal(go, 7)
    await child
    ctx.sleep("1d").cancel()
    try:
        await ctx.wait_for(go)
    finally:
        await ctx.step(echo, 9)


@workflow
async def ends(ctx: Context, fails: bool) -> None:
    if fails:
        raise ValueError("as asked")


async def check_pages(engine):
    """Compare pages of every alignment with the whole journal, once the run is at rest."""
    call = engine.runtime.client.call
    while True:
        info, journal = await call(ShowRequest("a", None, True, False))
        positions = range(1, info.journal_operations + 1)
        pages = [await call(JournalPageRequest("a", None, first, 3)) for first in positions]
        if (info, journal) == await call(ShowRequest("a", None, True, False)):
            break
    for first, page in enumerate(pages, 1):
        assert replace(page.info, code=None) == replace(info, code=None, failed_attempts=[])
        shown = [
            replace(one.entry, errors=[failure.error for failure in one.failures])
            for one in page.operations
        ]
        start = next(i for i, entry in enumerate(journal) if entry.position == first)
        assert shown == [replace(one, failures=[]) for one in journal[start : start + len(shown)]]
        assert [one.position for one in shown if one.position] == list(positions[first - 1 :][:3])
    return pages


async def until_waiting(run, operations):
    def is_waiting(info):
        assert info.status == "running", info.error
        return info.journal_operations >= operations and "wait" in [
            one.kind for one in info.pending
        ]

    await until(run.describe, is_waiting, every_s=0.001)


@pytest.mark.stays("what a description knows of the code")
def test_pages_agree_with_the_whole_journal_throughout_a_run(tmp_path):
    async def main():
        async with Engine.open(tmp_path, workflows=[everything, listener]) as engine:
            run = await engine.start(everything, "a")
            await until_waiting(run, 9)
            await check_pages(engine)
            await run.update(double, 4)
            await run.signal("unknown", 1)
            await run.signal(go, 1)
            await until_waiting(run, 14)
            await check_pages(engine)
            await run.cancel("enough")
            with pytest.raises(fusee.WorkflowCancelled):
                await run.result()
            pages = await check_pages(engine)
            assert "cancellation" in {one.entry.kind for page in pages for one in page.operations}
        async with Engine.open(tmp_path, workflows=[]) as engine:
            await check_pages(engine)
            await engine.runtime.client.call(DeleteRequest("a", 1))
            with pytest.raises(fusee.RunNotFound):
                await engine.runtime.client.call(JournalPageRequest("a", 1, 0, 3))

    asyncio.run(main())


@workflow
async def chain(ctx: Context) -> None:
    for number in range(1_300):
        await ctx.step(echo, number)
        if number == 700:
            await ctx.sleep(0.001)


def test_pages_of_a_long_chain_agree_with_the_whole_journal():
    async def main():
        async with Engine.open(":memory:", workflows=[chain]) as engine:
            await engine.run(chain, "a")
            call = engine.runtime.client.call
            pages = [await call(JournalPageRequest("a", 1, first, 500)) for first in (1, 501, 1001)]
            return pages, await call(ShowRequest("a", 1, True))

    pages, (info, journal) = asyncio.run(main())

    assert pages[0].info == info
    assert [one.entry for page in pages for one in page.operations] == journal


class CountingCodec(TurnCodec):
    __slots__ = ("turns",)

    def decode_journal(self, head, journal, *, strict=False):
        decoded = super().decode_journal(head, journal, strict=strict)
        self.turns += len(decoded)
        return decoded


def run_with_steps(count):
    table = RunTable(1)
    table.codec = CountingCodec()
    table.codec.turns = 0
    started = Started("w", "1", b"", bytes(16), 1)
    run = table.add("a", started)
    run.groups.append(encode_records([started]))
    for position in range(1, count + 1):
        add_step(run, position, b"1")
    return run


def add_step(run, position, result):
    called = Scheduled(position, OpKind.STEP, "s", position)
    run.groups.append(encode_records([called, Completed(position, 0, position, result)]))


def last_page(reader, run):
    while not reader.advance(run, hides_data=False):
        pass
    return reader.page(RunTable(1), run, 0, 50, None, 0, hides_data=False)


def test_a_page_decodes_only_new_turns_and_its_own():
    reader, run = JournalReader(), run_with_steps(5_000)

    assert not reader.advance(run, hides_data=False)
    assert run.codec.turns == INDEXED_TURNS_AT_ONCE
    last_page(reader, run)
    run.codec.turns = 0
    add_step(run, 5_001, b"1")

    assert last_page(reader, run).first == 4_952
    assert run.codec.turns == 51


def test_an_index_forgets_turns_that_were_undone():
    reader, run = JournalReader(), run_with_steps(3)
    last_page(reader, run)

    run.groups.pop()
    add_step(run, 3, b"2")

    assert [one.entry.outcome for one in last_page(reader, run).operations] == ["1", "1", "2"]


def test_long_values_and_many_attempts_are_shortened():
    run = run_with_steps(0)
    add_step(run, 1, b"1" * 10_000)
    run.groups.append(encode_records([Scheduled(2, OpKind.STEP, "s", 2)]))
    failure = encode_failure(ValueError("no"))
    run.groups += [encode_records([AttemptFailed(2, n, n, failure, n, 1)]) for n in range(1, 100)]

    long, failing = last_page(JournalReader(), run).operations

    assert long.entry.outcome == "1" * 4_000 + "… (6,000 more characters)"
    assert (failing.entry.attempts, len(failing.failures)) == (100, PAGE_ATTEMPTS_MAX)


def test_counts_without_a_rollup_stop_at_their_bound_and_say_so():
    async def main():
        async with Engine.open(":memory:", workflows=[ends]) as engine:
            for number in range(7):
                with suppress(fusee.WorkflowFailed):
                    await engine.run(ends, f"run-{number}", number < 2)
            asked = [("", 3), ("workflow = 'ends'", 3), ("run = 1", 6), ("run = 1", 8)]
            return [await engine.runtime.client.call(StatusCountsRequest(*one)) for one in asked]

    exact, of_workflow, newest, complete = asyncio.run(main())

    assert (exact.statuses, exact.partial) == ({"completed": 5, "failed": 2}, [])
    assert newest.statuses == {"completed": 5, "failed": 1}
    assert "failed" in newest.partial
    assert complete == of_workflow == exact
