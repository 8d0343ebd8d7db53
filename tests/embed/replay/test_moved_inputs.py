"""A run whose code passes its inputs in another order is held, until code or an operator helps."""

import asyncio
from contextlib import asynccontextmanager

import pytest

from fusee import Context, Engine, WorkflowCancelled, WorkflowFailed, workflow
from fusee.base.diagnostics.entry import LINES_PER_HOUR_MAX, Finding
from fusee.base.diagnostics.policy import DEFAULT_POLICY
from fusee.base.diagnostics.tracker import Tracker
from fusee.engine.runs.lifecycle import reload
from fusee.node.memory_log import MemoryLog
from fusee.testing import Simulator
from tests.support.aio import in_loop, until
from tests.support.memory_worlds import opened
from tests.support.run_levels import started_at

holds_on_replay = pytest.mark.since_level(6, "an older run is held only before a repeated call")
order = []
"""The order in which this process iterates the accounts. At a ".", the code waits for a signal."""
paid = []


async def pay(account: str) -> str:
    paid.append(account)
    return account


@workflow
async def payment(ctx: Context, account: str) -> str:
    return await ctx.step(pay, account)


@workflow
async def ledger(ctx: Context) -> None:
    async for account in ctx.signals("pay"):
        await ctx.step(pay, account)


CALLS = {
    "step 'pay'": lambda ctx, account: ctx.step(pay, account),
    "child 'payment'": lambda ctx, account: ctx.child(payment, str(ctx.uuid4()), account),
    "'pay to ledger'": lambda ctx, account: ctx.external("ledger").signal("pay", account),
}


@workflow
async def payroll(ctx: Context, call: str) -> list[str | None]:
    results = []
    ctx.on_query("count")(lambda: len(results))
    for account in tuple(order):
        if account == ".":
            await ctx.wait_for("go")
        elif account == ">":
            order[:] = order[order.index(">") + 1 :]
            return ctx.continue_as_new(call)
        elif account == "!":
            raise ValueError("the code has a bug")
        else:
            results.append(await CALLS[call](ctx, account.replace("@", ctx.info.id)))
    return results


WORKFLOWS = [payroll, payment, ledger]


async def start(engine, accounts, call="step 'pay'"):
    """Start a run, and wait until it has paid the accounts before the first dot."""
    order[:], paid[:] = accounts, []
    await engine.start(ledger, "ledger")
    run = await engine.start(payroll, "june", call)
    await until_waiting(run, accounts.index("."))
    return run


async def until_waiting(run, count):
    async def is_waiting():
        return [op.name for op in (await run.describe()).pending] == ["go"] and len(paid) == count

    await until(is_waiting)


def replay(engine, accounts):
    order[:] = accounts
    core = engine.runtime.core
    reload(core, core.table.remembered("june"))


@asynccontextmanager
async def reordered(before, after, call="step 'pay'", **settings):
    async with Engine.open(":memory:", workflows=WORKFLOWS, **settings) as engine:
        run = await start(engine, before, call)
        replay(engine, after)
        yield engine, run


async def held(run):
    async def text():
        info = await run.describe()
        return info.held == "moved-input" and info.held_text

    return await until(text)


def warnings(caplog):
    return [record.getMessage() for record in caplog.records if record.levelname == "WARNING"]


@pytest.mark.parametrize(
    ("call", "after"),
    [
        *((call, "cd.ab") for call in CALLS),
        # All signals have the same outcome, so a replay may pass them in any order.
        *(pytest.param(call, "ba.cd", marks=holds_on_replay) for call in list(CALLS)[:2]),
    ],
)
@in_loop
async def test_a_reordered_loop_is_held_and_continues_in_the_recorded_order(call, after):
    async with reordered("ab.cd", after, call) as (_, run):
        await run.signal("go")

        text = await held(run)

        assert f"{call} at position" in text
        assert "test_moved_inputs.py:" in text
        assert "a loop over a set" in text
        assert paid == [*"ab"]
        order[:] = "ab.dc"
        await (await run.retry()).result()
        await until(lambda: paid == [*"abdc"])


@in_loop
async def test_no_other_step_of_the_held_turn_runs():
    @workflow
    async def together(ctx: Context) -> None:
        await ctx.step(pay, order[0])
        await ctx.wait_for("go")
        await asyncio.gather(*(ctx.step(pay, account) for account in order[1:]))

    order[:], paid[:] = "abc", []
    async with Engine.open(":memory:", workflows=[together]) as engine:
        run = await engine.start(together, "june")
        await until_waiting(run, 1)
        replay(engine, "cba")

        await run.signal("go")

        assert "at position 1 but the code passes it at position 4" in await held(run)
        assert paid == ["a"]


@in_loop
async def test_a_changed_input_replays_and_is_logged_once(caplog):
    async with reordered("aa.a.a", "bb.b.b") as (engine, run):
        await run.signal("go")
        await until_waiting(run, 3)
        replay(engine, "bb.b.b")  # Now position 1 gets the input that position 4 has recorded.
        await run.signal("go")

        assert await run.result() == paid == [*"aabb"]
    (line,) = warnings(caplog)
    assert "run june/1: on replay, the code passes step 'pay' at position 1 another input" in line
    assert "the first of 2 such calls" in line


@in_loop
async def test_a_fork_whose_inputs_have_its_id_gets_no_warning(caplog):
    async with reordered("@.@", "@.@") as (_, run):
        fork = await run.reset(to=3, new_id="july")
        await fork.signal("go")

        assert await fork.result() == ["june", "july"]
    assert warnings(caplog) == []


@in_loop
async def test_an_accepted_difference_stays_accepted_after_a_failure_and_a_reset():
    async with reordered("a.b", "b.a!") as (_, run):
        await run.signal("go")
        await held(run)
        await held(await run.retry())

        await run.retry("it is intended", accept_inputs=True)

        with pytest.raises(WorkflowFailed):
            await run.result()
        event = (await run.describe()).control_events[-1]
        assert (event.reason, event.detail) == ("it is intended", "inputs accepted")
        assert await run.query("count") == 2
        order[:] = "b.aa"
        retried = await run.retry()
        assert await retried.result() == [*"aaa"]
        reset = await retried.reset(to=2, repeat_effects=True)
        assert await reset.result() == [*"aaa"]


@in_loop
async def test_calls_after_an_accepted_difference_are_checked():
    async with reordered("a.b", "b.ac.d") as (engine, run):
        await run.signal("go")
        await held(run)
        await run.retry(accept_inputs=True)
        await until_waiting(run, 3)

        replay(engine, "b.ad.c")
        await run.signal("go")

        assert "at position 4 but the code passes it at position 6" in await held(run)


@in_loop
async def test_a_run_that_is_held_for_another_reason_accepts_nothing():
    async with reordered("a.b", "ba.") as (_, run):
        await run.signal("go")

        async def is_held():
            return (await run.describe()).held == "nondeterminism"

        await until(is_held)
        order[:] = "b.a"

        await run.retry(accept_inputs=True)

        await held(run)
        assert paid == ["a"]
        with pytest.raises(TypeError, match="pass True or False"):
            await run.retry(accept_inputs="no")


@in_loop
async def test_without_the_check_a_move_is_only_logged(caplog):
    async with reordered("abc.d", "bad.c", check_inputs=False) as (_, run):
        await run.signal("go")

        assert await run.result() == [*"abcc"]
    (line,) = warnings(caplog)
    assert "at position 1 but the code passes it at position 2" in line


@in_loop
async def test_in_a_run_of_level_5_only_a_repeated_call_is_held(caplog):
    async with opened(*WORKFLOWS, storage=MemoryLog()) as world:
        with started_at(5):
            run = await start(world.engine, "ab.c.d")
        replay(world.engine, "ba.c.d")
        await run.signal("go")
        await until_waiting(run, 3)
        assert "at position 1 but the code passes it at position 2" in caplog.text

        replay(world.engine, "ab.d.c")
        await run.signal("go")

        await held(run)


@in_loop
async def test_a_held_run_gets_its_cancellation_once_the_order_is_restored():
    async with reordered("a.b", "b.a") as (_, run):
        await run.signal("go")
        await held(run)

        await run.cancel()
        order[:] = "a.b"
        await run.retry()

        with pytest.raises(WorkflowCancelled):
            await run.result()
        assert paid.count("a") == 1


@in_loop
async def test_the_next_run_of_a_chain_has_inputs_of_its_own():
    async with reordered("a.>a", "b.>a") as (_, run):
        await run.signal("go")

        assert await run.result() == ["a"]


def test_a_moved_input_fails_a_simulation():
    async def scenario(sim):
        order[:] = "a.b"
        run = await sim.engine.start(payroll, "june", "step 'pay'")
        await sim.advance("1s")
        order[:] = "b.a"
        await sim.crash()
        await run.signal("go")
        await sim.advance("1s")

    with pytest.raises(AssertionError, match="recorded an input of step 'pay' at position 1"):
        Simulator(seed=1, workflows=WORKFLOWS).run(scenario)


def test_a_deploy_that_changes_every_run_neither_floods_the_log_nor_hides_a_move():
    now_us, keys = [0], [f"w-{n}/1" for n in range(LINES_PER_HOUR_MAX + 1)]
    tracker = Tracker(DEFAULT_POLICY, lambda: now_us[0])

    def line(code, key):
        return tracker.note(Finding(code, "differs", run_key=key))

    *_, last, left_out = (line("changed-input", key) for key in keys)

    assert ("leaves out further" in last.text, left_out) == (True, None)
    assert line("moved-input", keys[0]).text == "differs"
    now_us[0] = 3_600_000_000
    assert [key for key in keys if line("changed-input", key)] == keys[-1:]
