"""`engine.bulk(...)`: one call on many runs, which can be repeated after an interruption."""

from __future__ import annotations

import asyncio

import pytest

from fusee import BadQuery, BulkResult, Context, Cron, Engine, SearchKey, Signal, workflow
from fusee.api.requests import ListRunsRequest
from fusee.client import bulk
from fusee.record.schedules import SCHEDULE_ID_PREFIX, SCHEDULE_WORKFLOW
from tests.embed.runs.test_reset import checkout_of
from tests.support.aio import in_loop, until
from tests.support.fakes.payments import Bank

note: Signal[str] = Signal[str]("note")
team = SearchKey[str]("Team")


@workflow
async def inbox(ctx: Context) -> list[str]:
    notes: list[str] = []
    while (text := await ctx.wait_for(note)) != "end":
        if text == "again":
            return ctx.continue_as_new()
        if text == "leave":
            ctx.set_search(team.set("other"))
        notes.append(text)
    return notes


class Interrupted(Exception):
    pass


def interrupt(progress: BulkResult) -> None:
    raise Interrupted


async def started(engine, count, definition=inbox, prefix="r"):
    view = engine.options(search=[team.set("a")])
    return await asyncio.gather(*(view.start(definition, f"{prefix}{n}") for n in range(count)))


async def ended(runs):
    return await asyncio.gather(*(run.result() for run in runs), return_exceptions=True)


@in_loop
async def test_each_call_takes_the_runs_of_the_query_that_can_take_it():
    async with Engine.open(":memory:", workflows=[inbox]) as engine:
        first, *others = await started(engine, 4)
        spared = await engine.start(inbox, "spared")
        await first.signal(note, "end")
        await first.result()
        await others[0].pause()
        chosen = engine.bulk("", match=[team.set("a")])

        assert await chosen.pause("incident") == BulkResult(3, done=2, unchanged=1)
        assert await chosen.resume() == await chosen.pause() == BulkResult(3, done=3)
        assert await chosen.resume() == await chosen.signal(note, "x") == BulkResult(3, done=3)
        assert await chosen.delete() == await engine.bulk(["r1"]).terminate() == BulkResult(1, 1)
        assert await chosen.cancel("enough") == BulkResult(2, done=2)

        errors = [type(error).__name__ for error in await ended(others)]
        assert errors == ["WorkflowTerminated", "WorkflowCancelled", "WorkflowCancelled"]
        assert await chosen.delete() == BulkResult(3, done=3)
        assert [row.id async for row in engine.runs()] == [spared.id]


@in_loop
async def test_a_repeated_signal_reaches_each_run_once_also_after_it_has_continued():
    async with Engine.open(":memory:", workflows=[inbox]) as engine:
        runs = await started(engine, bulk.REQUESTS_MAX + 5)
        with pytest.raises(Interrupted):
            await engine.bulk("run > 0", request_id="n", progress=interrupt).signal(note, "x")
        await runs[-1].signal(note, "again")
        await until(lambda: engine.count("run = 2"))

        result = await engine.bulk("run > 0", request_id="n").signal(note, "x")
        other = await engine.bulk(["r0"], request_id="n").signal(note, "y")

        assert result == BulkResult(len(runs), done=len(runs))
        assert "another value" in other.failures[0].message
        await engine.bulk(runs).signal(note, "end")
        assert await ended(runs) == [["x"]] * (len(runs) - 1) + [[]]


@in_loop
async def test_a_repeated_retry_spares_the_runs_whose_retry_has_failed_again():
    bank = Bank(down={"charge"})
    checkout = checkout_of(bank)
    async with Engine.open(":memory:", workflows=[checkout]) as engine:
        runs = await started(engine, bulk.REQUESTS_MAX + 5, checkout)
        await ended(runs)
        with pytest.raises(Interrupted):
            await engine.bulk("status = 'failed'", request_id="n", progress=interrupt).retry()
        await ended(runs)
        assert await engine.count("run = 2 AND status = 'failed'") == bulk.REQUESTS_MAX

        again = engine.bulk("status = 'failed'", request_id="n")
        for _ in range(2):
            assert await again.retry() == BulkResult(len(runs), done=len(runs))
            await ended(runs)

        assert [await engine.count(f"run = {n}") for n in (2, 3)] == [len(runs), 0]
        assert (await engine.bulk("status = 'failed'").retry()).done == len(runs)
        assert await engine.count("run = 3") == len(runs)


@in_loop
async def test_a_repeated_retry_spares_a_chain_that_has_continued_and_failed_again():
    bank = Bank(down={"first", "second"})

    @workflow
    async def stages(ctx: Context, name: str = "first") -> None:
        await ctx.step("call", bank.call, name, 1)
        return ctx.continue_as_new("second")

    async with Engine.open(":memory:", workflows=[stages]) as engine:
        runs = await started(engine, 1, stages)
        await ended(runs)
        bank.down = {"second"}
        failed = engine.bulk("status = 'failed'")

        for _ in range(2):
            await failed.retry()
            await ended(runs)

        assert await engine.count() == 3


@in_loop
async def test_a_retry_releases_the_held_runs_that_are_still_held():
    bugs = ["one"]

    @workflow(hold_on=(LookupError,))
    async def buggy(ctx: Context) -> None:
        if bugs:
            raise LookupError

    async with Engine.open(":memory:", workflows=[buggy]) as engine:
        runs = await started(engine, 3, buggy)
        await until(lambda: engine.count("held IS NOT NULL"), lambda counted: counted >= 3)
        client, template = engine.runtime.client, bulk.retry("n")
        selection = await bulk.select(client, template, "state = 'held'")
        await runs[0].terminate()
        bugs.clear()

        assert await bulk.BulkCall(client, template, selection).run() == BulkResult(3, 2, skipped=1)
        assert await ended(runs[1:]) == [None, None]


@in_loop
async def test_a_repeated_terminate_spares_a_run_that_has_taken_the_id_meanwhile():
    async with Engine.open(":memory:", workflows=[inbox]) as engine:
        await started(engine, 1)
        everything = engine.bulk("run > 0")
        await everything.terminate()
        await started(engine, 1)

        await everything.terminate()

        assert await engine.count("status = 'running'") == 1


@in_loop
async def test_later_matches_are_left_alone_and_runs_that_cease_to_match_are_skipped():
    async with Engine.open(":memory:", workflows=[inbox]) as engine:
        runs = await started(engine, 4)
        client, template = engine.runtime.client, bulk.control("terminate", "", "n")
        selection = await bulk.select(client, template, "Team = 'a'")
        await started(engine, 1, prefix="late")
        for run, text in zip(runs, ("leave", "end", "again"), strict=False):
            await run.signal(note, text)
        await until(
            lambda: engine.count("Team = 'other' OR run = 2 OR status = 'completed'"),
            lambda counted: counted >= 3,
        )

        result = await bulk.BulkCall(client, template, selection).run()

        assert result == BulkResult(4, done=2, skipped=2)
        assert {row.id async for row in engine.runs("status = 'running'")} == {"r0", "late0"}


class ListCounter:
    """Passes requests on, and counts the lists."""

    def __init__(self, client):
        self.client, self.lists = client, 0

    async def call(self, request):
        self.lists += isinstance(request, ListRunsRequest)
        return await self.client.call(request)


@pytest.mark.parametrize("verb", ["pause", "terminate", "signal"])
@pytest.mark.parametrize(
    ("query", "checks"),
    [
        ("workflow = 'inbox'", 0),
        ("status = 'running' AND NOT (id = 'x' OR workflow = 'x')", 0),
        ("workflow = 'inbox' AND NOT (id = 'x' OR version = 'x')", 1),
    ],
)
@in_loop
async def test_runs_are_checked_again_only_if_they_can_cease_to_match(verb, query, checks):
    async with Engine.open(":memory:", workflows=[inbox]) as engine:
        runs = await started(engine, 4)
        template = bulk.signal("x", b"1", "n") if verb == "signal" else bulk.control(verb, "", "n")
        selection = await bulk.select(engine.runtime.client, template, query)
        for run, text in zip(runs, ("end", "end", "again"), strict=False):
            await run.signal(note, text)
        await ended(runs[:2])
        await engine.options(reuse="allow").start(inbox, "r0")
        await until(lambda: engine.count("id = 'r2' AND run = 2"))
        caller = ListCounter(engine.runtime.client)

        result = await bulk.BulkCall(caller, template, selection).run()

        assert (result, caller.lists) == (BulkResult(4, done=2, skipped=2), checks)


@in_loop
async def test_a_schedules_own_run_is_left_alone():
    async with Engine.open(":memory:", workflows=[inbox]) as engine:
        await engine.schedules.put("nightly", Cron("30 2 * * *"), inbox)

        queried = await engine.bulk(f"workflow = '{SCHEDULE_WORKFLOW}'").terminate()
        named = await engine.bulk([f"{SCHEDULE_ID_PREFIX}nightly"]).terminate()

        assert (queried.total, named.failed) == (0, 1)
        assert "it is a schedule" in named.failures[0].message
        assert (await engine.schedules.describe("nightly")).name == "nightly"


@in_loop
async def test_a_named_run_that_refuses_is_reported_and_the_others_get_the_call():
    async with Engine.open(":memory:", workflows=[inbox]) as engine:
        first, second = await started(engine, 2)
        await first.terminate()

        result = await engine.bulk([first, second, "unknown", first]).delete()

        assert (result.total, result.done, result.failed) == (3, 1, 2)
        assert [(one.id, one.ordinal) for one in result.failures] == [("r1", 1), ("unknown", None)]
        assert "is open" in result.failures[0].message


@in_loop
async def test_the_longest_ids_are_checked_in_queries_that_fit():
    async with Engine.open(":memory:", workflows=[inbox]) as engine:
        await started(engine, 40, prefix="'é" * 168)

        assert await engine.bulk("Team = 'a'").pause() == BulkResult(40, done=40)


@in_loop
async def test_bad_input_is_refused_before_any_run_has_changed():
    async with Engine.open(":memory:", workflows=[inbox]) as engine:
        await started(engine, 1)

        for query, problem in (
            ("", "has no condition"),
            ("NOT Tema = 'a'", "did you mean Team"),
            (" OR ".join(["run = 1"] * 99), "more than 100 conditions"),
        ):
            with pytest.raises(BadQuery, match=problem):
                await engine.bulk(query).terminate()
        with pytest.raises(TypeError, match="names no run"):
            engine.bulk([("r0", 1)])
        with pytest.raises(TypeError, match="pass the query itself"):
            engine.bulk(engine.runs("run > 0"))
        with pytest.raises(TypeError, match="narrows a query"):
            engine.bulk(["r0"], match=[team.set("a")])
        assert await engine.count("status = 'running'") == 1


def test_synchronous_code_has_the_same_calls():
    engine = Engine.open(":memory:", workflows=[inbox]).sync
    engine.open()
    try:
        runs, seen = [engine.start(inbox, name) for name in "abc"], []
        everything = engine.bulk("run > 0", progress=seen.append)

        assert everything.pause() == everything.resume() == BulkResult(3, done=3) == seen[-1]
        assert engine.bulk(runs[:1]).signal(note, "end").done == 1
        assert runs[0].result() == []
        assert engine.bulk(["b"]).cancel().done == engine.bulk(["c"]).terminate().done == 1
        assert everything.retry().total == 0
        assert engine.bulk(engine.runs("id != 'b'")).delete().done == 2
    finally:
        engine.close()


class ContinuingLister:
    """Passes requests on. After each of the first pages, the runs continue as new."""

    def __init__(self, engine, runs, pages):
        self.engine, self.runs, self.pages, self.lists = engine, runs, pages, 0

    async def call(self, request):
        page = await self.engine.runtime.client.call(request)
        self.lists += 1
        if self.lists <= self.pages:
            for run in self.runs:
                await run.signal(note, "again")
            query = f"run = {self.lists + 1}"
            await until(lambda: self.engine.count(query), lambda count: count == len(self.runs))
        return page


@pytest.mark.parametrize("order", ["", "ORDER BY started", "ORDER BY Team", "ORDER BY Team DESC"])
@in_loop
async def test_runs_that_continue_between_two_pages_are_not_missed(order, monkeypatch, caplog):
    monkeypatch.setattr(bulk, "PAGE_RUNS_MAX", 2)
    async with Engine.open(":memory:", workflows=[inbox]) as engine:
        lister = ContinuingLister(engine, await started(engine, 5), pages=3)
        template = bulk.control("terminate", "", "n")

        selection = await bulk.select(lister, template, f"Team = 'a' {order}")

        result = await bulk.BulkCall(engine.runtime.client, template, selection).run()
        assert (result, await engine.count("status = 'running'")) == (BulkResult(5, done=5), 0)
    assert "may miss" not in caplog.text


@in_loop
async def test_a_list_that_cannot_catch_up_ends_with_a_warning(monkeypatch, caplog):
    monkeypatch.setattr(bulk, "PAGE_RUNS_MAX", 2)
    async with Engine.open(":memory:", workflows=[inbox], strict=False) as engine:
        lister = ContinuingLister(engine, await started(engine, 5), pages=1_000)

        await bulk.select(lister, bulk.control("terminate", "", "n"), "Team = 'a'")

    assert "may miss some of them. Repeat it" in caplog.text
