"""Lists, counts and descriptions say what each run is doing, and why it failed."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING, Any

import pytest

from fusee import (
    BadQuery,
    Context,
    Engine,
    OpenState,
    Retry,
    SearchKey,
    WorkflowFailed,
    step,
    workflow,
)
from fusee.engine.reports.describe import describe
from fusee.record.kinds import Resumed
from tests.support.aio import in_loop, until

if TYPE_CHECKING:
    from pathlib import Path

    from fusee import Run, RunListRow

state_key = SearchKey[str]("State")
attempt_key = SearchKey[int]("attempt")
is_down = True


class Declined(Exception):
    pass


@step(retry=Retry(None, initial="1ms", max="1ms"))
async def down() -> None:
    if is_down:
        raise ConnectionError("503")


@step(retry=Retry(None, initial="1h", max="1h"))
async def down_for_long() -> None:
    raise TimeoutError


@step(retry=Retry(3, initial="1ms"))
async def charge() -> None:
    raise Declined("card 'x' is\nblocked")


async def refund() -> None:
    pass


async def never_ends() -> None:
    await asyncio.Event().wait()


@workflow
async def job(ctx: Context, kind: str) -> None:
    match kind:
        case "stuck":
            await ctx.step(down)
            await ctx.sleep("1d")
        case "backs off":
            await ctx.step(down_for_long)
        case "works":
            await ctx.step(never_ends)
        case "finishes":
            ctx.step(never_ends)
        case "saga":
            try:
                await ctx.step(charge)
            except Exception:
                await ctx.step(refund)
                raise
        case "wraps":
            try:
                await ctx.step(charge)
            except Exception as error:
                raise ValueError("no payment") from error
        case "own error":
            try:
                await ctx.step(charge)
            except Exception:
                await ctx.step(refund)
            raise KeyError("plan")
        case "group":
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(awaited(ctx.step(never_ends)))
                tasks.create_task(awaited(ctx.step(charge)))
        case "drops":
            looking = ctx.options(read_only=True).step(down_for_long)
            await ctx.wait_for("go")
            looking.cancel()
            await ctx.step(never_ends)
        case "done":
            pass
        case _:
            await ctx.sleep("1d")


async def awaited(operation: Any) -> None:
    await operation


@workflow
async def other(ctx: Context) -> None:
    await ctx.sleep("1d")


def opened(path: Path | str = ":memory:", *workflows: Any) -> Engine:
    return Engine.open(path, workflows=workflows or [job, other], drain=0)


async def rows_of(engine: Engine, query: str = "") -> dict[str, RunListRow]:
    return {row.id: row async for row in engine.runs(query)}


async def until_attempt(run: Run[Any], attempt: int) -> None:
    await until(
        run.describe,
        lambda info: any(one.attempt >= attempt for one in info.pending),
        every_s=0.005,
    )


async def until_listed(engine: Engine, query: str) -> None:
    await until(lambda: engine.count(query), every_s=0.005)


async def fail(engine: Engine, workflow_id: str, kind: str) -> None:
    with pytest.raises(WorkflowFailed):
        await engine.run(job, workflow_id, kind)


@in_loop
async def test_a_stuck_run_and_a_paused_run_do_not_look_like_a_healthy_one() -> None:
    async with opened() as engine:
        await engine.start(job, "healthy", "sleeps")
        await (await engine.start(job, "paused", "sleeps")).pause()
        await until_attempt(await engine.start(job, "stuck", "stuck"), 21)

        rows = await rows_of(engine)

        assert {name: row.state for name, row in rows.items()} == {
            "healthy": "waiting",
            "paused": "paused",
            "stuck": "retrying",
        }
        stuck = rows["stuck"]
        assert (stuck.step, stuck.error, stuck.error_type) == (
            "down",
            "ConnectionError: 503",
            "ConnectionError",
        )
        assert stuck.attempt is not None
        assert stuck.attempt > 20
        assert list(await rows_of(engine, "attempt > 20")) == ["stuck"]


@in_loop
async def test_lists_counts_and_descriptions_agree_on_each_state(tmp_path: Path) -> None:
    async with opened(tmp_path) as engine:
        await engine.start(other, "held")
    async with opened(tmp_path, job) as engine:
        await (await engine.start(job, "paused", "sleeps")).pause()
        await engine.options(delay="1d").start(job, "delayed", "sleeps")
        await until_attempt(await engine.start(job, "retrying", "backs off"), 2)
        await engine.start(job, "finishing", "finishes")
        await engine.start(job, "active", "works")
        await engine.start(job, "waiting", "sleeps")
        await engine.run(job, "done", "done")
        await until_listed(engine, "state = 'finishing'")
        await until_listed(engine, "state = 'active'")
        states = [state.value for state in OpenState if state != "queued"]

        rows = await rows_of(engine)

        assert {name: row.state for name, row in rows.items()} == {
            "done": None,
            **{state: state for state in states},
        }
        assert (await engine.count("GROUP BY state")).groups == dict.fromkeys([None, *states], 1)
        for state in states:
            assert list(await rows_of(engine, f"state = '{state}'")) == [state]
            assert await engine.count(f"state != '{state}'") == len(states) - 1
            if state != "held":
                assert (await engine.get(job, state).describe()).state == state
        assert (await engine.get(job, "done").describe()).state is None
        assert list(await rows_of(engine, "state IS NULL")) == ["done"]
        assert set(await rows_of(engine, "state IN ('held', 'Paused')")) == {"held", "paused"}


@in_loop
async def test_a_run_whose_step_succeeds_at_last_has_no_error_any_more(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async with opened() as engine:
        run = await engine.start(job, "stuck", "stuck")
        await until_listed(engine, "state = 'retrying'")
        await run.pause()
        paused = (await rows_of(engine))["stuck"]

        monkeypatch.setattr(f"{__name__}.is_down", False)
        await run.resume()
        await until_listed(engine, "state = 'waiting'")

        assert (paused.state, paused.error) == ("paused", "ConnectionError: 503")
        row = (await rows_of(engine))["stuck"]
        assert (row.step, row.attempt, row.error, row.error_type) == (None, None, None, None)


@in_loop
async def test_a_run_that_has_cancelled_a_read_only_step_no_longer_retries(tmp_path: Path) -> None:
    async with opened(tmp_path) as engine:
        run = await engine.start(job, "drops", "drops")
        await until_listed(engine, "state = 'retrying'")

        await run.signal("go")

        await until_listed(engine, "state = 'active' AND error IS NULL")
        assert (await run.describe()).state == "active"
    async with opened(tmp_path) as engine:
        assert (await engine.get(job, "drops").describe()).held is None
        assert (await rows_of(engine))["drops"].state == "active"


@pytest.mark.parametrize(
    ("kind", "wanted"),
    [
        ("saga", ("charge", 3, "Declined: card 'x' is\nblocked")),
        ("group", ("charge", 3, "Declined: card 'x' is\nblocked")),
        ("wraps", ("charge", 3, "ValueError: no payment")),
        ("own error", (None, None, "KeyError: 'plan'")),
    ],
)
@in_loop
async def test_a_failed_run_names_the_step_behind_its_error(kind: str, wanted: Any) -> None:
    async with opened() as engine:
        await fail(engine, "failed", kind)

        row = (await rows_of(engine))["failed"]

        assert (row.step, row.attempt, row.error) == wanted
        assert row.state is None


@in_loop
async def test_queries_find_and_group_runs_by_step_attempt_and_error() -> None:
    async with opened() as engine:
        await fail(engine, "saga", "saga")
        await fail(engine, "own", "own error")
        await engine.start(job, "healthy", "sleeps")
        await until_attempt(await engine.start(job, "slow", "backs off"), 2)
        wanted = {
            "error = 'Declined'": {"saga"},
            "error = 'KeyError: ''plan'''": {"own"},
            "error IN ('TimeoutError', 'KeyError')": {"slow", "own"},
            "error != 'Declined'": {"slow", "own"},
            "error NOT IN ('Declined', 'KeyError')": {"slow"},
            "NOT error = 'Declined'": {"slow", "own", "healthy"},
            "error CONTAINS 'blocked'": {"saga"},
            "error CONTAINS '%'": set(),
            "error STARTS WITH 'Declined: card'": {"saga"},
            "error IS NULL": {"healthy"},
            "error_type = 'KeyError' OR step = 'charge'": {"own", "saga"},
            "step IS NULL AND status = 'failed'": {"own"},
            "STEP STARTS WITH 'down'": {"slow"},
            "attempt < 3": {"slow"},
            "Run.Attempt BETWEEN 2 AND 3": {"slow", "saga"},
        }

        found = {query: set(await rows_of(engine, query)) for query in wanted}

        assert found == wanted
        assert (await engine.count("GROUP BY attempt")).groups == {None: 2, "2": 1, "3": 1}
        assert (await engine.count("status = 'failed' GROUP BY step")).groups == {
            None: 1,
            "charge": 1,
        }
        assert (await engine.count("state = 'retrying' GROUP BY error")).groups == {
            "TimeoutError": 1
        }


@in_loop
async def test_a_failed_run_has_a_later_run_while_its_successor_exists() -> None:
    unhandled = "status = 'failed' AND has_later_run = false"
    async with opened() as engine:
        await fail(engine, "again", "saga")
        await fail(engine, "left", "saga")

        await engine.options(reuse="allow").run(job, "again", "done")

        assert list(await rows_of(engine, unhandled)) == ["left"]
        assert [row.has_later_run async for row in engine.runs("id = 'again'")] == [False, True]
        assert (await engine.count("GROUP BY has_later_run")).groups == {"true": 1, "false": 2}
        await engine.delete("again", 2)
        assert set(await rows_of(engine, unhandled)) == {"again", "left"}


@in_loop
async def test_a_search_attribute_keeps_its_name_and_the_field_has_another() -> None:
    async with opened() as engine:
        search = [state_key.set("CA"), attempt_key.set(7)]
        await engine.options(search=search).start(job, "tagged", "sleeps")
        await engine.options(search=[state_key.set("retrying")]).start(job, "named", "sleeps")
        await until_attempt(await engine.start(job, "slow", "backs off"), 2)

        assert list(await rows_of(engine, "state = 'CA'")) == ["tagged"]
        assert list(await rows_of(engine, "state = 'retrying'")) == ["named"]
        assert list(await rows_of(engine, "attempt > 1")) == ["tagged"]
        assert list(await rows_of(engine, "run.state = 'retrying'")) == ["slow"]
        assert list(await rows_of(engine, "run.attempt > 1")) == ["slow"]
        assert (await engine.count("GROUP BY run.state")).groups == {"waiting": 2, "retrying": 1}
        assert (await rows_of(engine))["tagged"].search == {"State": "CA", "attempt": 7}
        with pytest.raises(BadQuery, match=r"is a search attribute.*write run\.state"):
            await engine.count("GROUP BY state")


@in_loop
async def test_a_key_in_match_means_the_attribute_even_if_no_run_has_it() -> None:
    async with opened() as engine:
        await engine.start(job, "healthy", "sleeps")

        found = [row async for row in engine.runs(match=[SearchKey[str]("state").set("waiting")])]

        assert found == []


@pytest.mark.parametrize(
    ("query", "says"),
    [
        ("state = 'stuck'", "a state is one of held, paused"),
        ("state = 'failed'", "Write status = 'failed'"),
        ("status = 'retrying'", "Write state = 'retrying'"),
        ("state > 'active'", "has no order"),
        ("attempt = 'many'", "is a number"),
        ("has_later_run = 'no'", "true or false"),
        ("run.stat = 'active'", r"none of the fields .*run\.state"),
        ("NOT atempt > 1", "did you mean attempt"),
        ("step CONTAINS 'x'", "is not a list"),
        ("ORDER BY attempt", "sorted by started, closed or an attribute"),
    ],
)
@in_loop
async def test_a_wrong_query_about_states_says_what_to_write(query: str, says: str) -> None:
    async with opened() as engine:
        with pytest.raises(BadQuery, match=says):
            await rows_of(engine, query)


@in_loop
async def test_a_run_that_waits_for_a_step_before_it_continues_is_active_in_both_reports():
    began, release = asyncio.Event(), asyncio.Event()

    async def stubborn() -> None:
        began.set()
        while not release.is_set():
            with suppress(asyncio.CancelledError):
                await release.wait()

    @workflow
    async def relay(ctx: Context, is_last: bool = False) -> None:
        if is_last:
            return None
        step = ctx.step(stubborn)
        await ctx.wait_for("go")
        step.cancel()
        return ctx.continue_as_new(True)

    async with Engine.open(":memory:", workflows=[relay]) as engine:
        run = await engine.start(relay, "r")
        await began.wait()
        await run.signal("go")
        info = await until(run.describe, lambda info: info.finishing or info.status != "running")

        states = [info.state, *[row.state async for row in engine.runs()]]

        release.set()
        assert states == ["active", "active"]


@in_loop
async def test_a_run_whose_delay_has_passed_is_not_delayed_while_it_awaits_its_replay() -> None:
    async with Engine.open(":memory:", workflows=[job]) as engine:
        run = await engine.options(delay="1d").start(job, "late", "sleeps")
        core = engine.runtime.core
        found = core.table.open_run("late", 1)
        assert (await run.describe()).state == "delayed"

        core.append(found, [Resumed(core.log.now_us() + 2 * 86_400_000_000, 1)])

        assert describe(found, None).state == "waiting"
