"""A diagnostic that is an error holds its run or refuses its call, and changes no result."""

import asyncio
import logging
from dataclasses import dataclass, field, replace
from typing import Any
from uuid import uuid4

import pytest

from fusee import (
    ConfigError,
    Context,
    Engine,
    RunHeld,
    RunNotFound,
    UpgradeRequired,
    WorkflowCancelled,
    WorkflowTerminated,
    current_step,
    workflow,
)
from fusee.api.requests import RetryRequest
from fusee.base.limits import PAYLOAD_BYTES_WARN
from fusee.testing import Faults, Replayer, Simulator
from fusee.values.codec.payload import codec_for
from tests.embed.replay.test_holds import CONFIG, Parcel, in_each_mode, waiting_run
from tests.support.aio import in_loop, until
from tests.support.memory_worlds import opened

STRICT = replace(CONFIG, diagnostics={"large-result": "error"})
LENIENT = replace(CONFIG, strict=False)
LARGE = "x" * (PAYLOAD_BYTES_WARN + 1)


def codes_in(caplog):
    return [record.fusee_code for record in caplog.records if hasattr(record, "fusee_code")]


async def fail() -> None:
    raise ValueError("declined")


async def forgets_a_sleep(scene, ctx):
    ctx.sleep("1d")


async def drops_a_failed_callback(scene, ctx):
    asyncio.get_running_loop().call_soon(int, "no number")


async def keeps_a_failed_step(scene, ctx):
    scene.step = ctx.step(fail)


async def fails_in_a_handler(scene, ctx):
    @ctx.on_signal("poke")
    async def poke() -> None:
        raise NameError("no total")

    await ctx.external("w").signal("poke")
    await ctx.sleep(0)


async def leaves_a_task(scene, ctx):
    async def await_child() -> None:
        await ctx.options(close_policy="abandon").child(scene.flow, "child", Parcel(1))

    scene.task = asyncio.create_task(await_child())


async def gets_a_large_result(scene, ctx):
    async def download() -> str:
        scene.keys_seen = {*getattr(scene, "keys_seen", ()), current_step().key}
        return LARGE

    await ctx.step(download)


MISTAKES = {
    forgets_a_sleep: "unawaited-operation",
    drops_a_failed_callback: "unawaited-failure",
    keeps_a_failed_step: "unawaited-failure",
    fails_in_a_handler: "signal-handler-failed",
    leaves_a_task: "unfinished-tasks",
    gets_a_large_result: "large-result",
}


@in_each_mode
@pytest.mark.parametrize("mistake", MISTAKES)
@in_loop
async def test_an_error_holds_its_run_across_restarts_until_the_setting_is_relaxed(
    tmp_path, caplog, mistake, mode, keys
):
    reason = f"diagnostic:{MISTAKES[mistake]}"
    async with waiting_run(tmp_path, mode, keys, STRICT) as scene:
        scene.fault = mistake
        await scene.run.signal("end")
        await scene.run.signal("go")
        assert (await scene.held()).reason == reason
        await scene.restart()
        held = await scene.held()

        scene.config = LENIENT
        await scene.restart()

        assert await scene.run.result() is None
    assert (held.reason, 'give it the action "warn"' in held.text) == (reason, True)
    assert codes_in(caplog).count(MISTAKES[mistake]) == 3  # Two holds, and then the warning.
    assert len(getattr(scene, "keys_seen", "1")) == 1


@in_each_mode
@pytest.mark.parametrize(
    "mistake",
    [
        one
        for one in MISTAKES
        if one not in (leaves_a_task, keeps_a_failed_step, fails_in_a_handler)
    ],
)
@in_loop
async def test_strict_lets_the_turns_that_are_recorded_replay(
    tmp_path, caplog, mistake, mode, keys
):
    async with waiting_run(tmp_path, mode, keys, LENIENT) as scene:
        scene.fault = mistake
        await scene.run.signal("go")
        await until(scene.run.describe, lambda info: "end" in [op.name for op in info.pending])
        assert MISTAKES[mistake] in codes_in(caplog)

        scene.config = STRICT
        await scene.restart()
        await scene.run.signal("end")

        assert await scene.run.result() is None


async def accept(run, code):
    await run._client.call(RetryRequest(run.id, 1, None, 1, accepted_code=code))


@in_each_mode
@pytest.mark.parametrize("mistake", MISTAKES)
@in_loop
async def test_an_operator_lets_one_run_go_on_past_one_code_for_good(tmp_path, mistake, mode, keys):
    code = MISTAKES[mistake]
    async with waiting_run(tmp_path, mode, keys, STRICT) as scene:
        scene.fault = mistake
        await scene.run.signal("end")
        await scene.run.signal("go")
        assert f"--accept {code}`" in (await scene.held()).text
        await accept(scene.run, "split-patch")
        assert (await scene.held()).reason == f"diagnostic:{code}"

        await scene.run.pause()
        await accept(scene.run, code)
        await scene.restart()
        await scene.run.resume()

        assert await scene.run.result() is None
        events = (await scene.run.describe()).control_events
        assert [one.detail for one in events if one.action == "retry"] == ["", f"{code} accepted"]


@in_loop
async def test_a_group_below_level_9_refuses_to_accept_a_code():
    async with opened(forgetful) as world:
        world.engine.runtime.backend.node.format_level = 8
        run = await world.engine.start(forgetful, "a")
        await world.settle()

        with pytest.raises(UpgradeRequired, match="accepting a diagnostic needs format level 9"):
            await accept(run, "unawaited-operation")


@pytest.mark.stays("whether the wait begins before the hold")
@in_loop
async def test_in_memory_a_wait_for_a_held_run_raises():
    async with Engine.open(":memory:", workflows=[forgetful]) as engine:
        run = await engine.start(forgetful, "a")

        for wait in run.result, run.result, lambda: run.update("any"):
            with pytest.raises(RunHeld, match="was not awaited") as held:
                await wait()
            assert held.value.reason == "diagnostic:unawaited-operation"

        await accept(run, "unawaited-operation")
        assert await run.result() == 1


@in_loop
async def test_an_ignored_code_leaves_no_line(tmp_path, caplog):
    config = replace(STRICT, diagnostics={"unawaited-operation": "ignore"})
    async with waiting_run(tmp_path, "standalone", [], config) as scene:
        scene.fault = forgets_a_sleep
        await scene.run.signal("end")
        await scene.run.signal("go")

        assert await scene.run.result() is None
    assert caplog.records == []


@pytest.mark.parametrize(
    ("end", "error"), [("cancel", WorkflowCancelled), ("terminate", WorkflowTerminated)]
)
@in_loop
async def test_an_operator_can_end_a_run_that_an_error_holds(tmp_path, end, error):
    async with waiting_run(tmp_path, "standalone", [], STRICT) as scene:
        scene.fault = gets_a_large_result
        await scene.run.signal("go")
        await scene.held()

        await getattr(scene.run, end)()
        await scene.restart()

        with pytest.raises(error):
            await scene.run.result()


class Coupons(list):
    def __contains__(self, code):
        return code.lower() in list(self)


@workflow
async def keyed(ctx: Context, in_step: bool) -> str:
    async def pay() -> None:
        codec_for(Any, where="the cart").encode(Coupons(["half"]))

    try:
        await (ctx.step(pay) if in_step else pay())
    except Exception:
        return "the code has seen an error"
    return "paid"


@pytest.mark.parametrize("in_step", [False, True])
@in_loop
async def test_shared_code_holds_the_run_of_the_engine_that_calls_it(in_step):
    async with (
        Engine.open(":memory:", workflows=[keyed], config=STRICT) as strict,
        Engine.open(":memory:", workflows=[keyed], strict=False) as lenient,
    ):
        run = await strict.start(keyed, "a", in_step)

        assert await lenient.run(keyed, "a", in_step) == "paid"
        assert (await until(run.describe, lambda info: info.held)).held == "diagnostic:lossy-value"


@workflow
async def races_a_timer(ctx: Context) -> bool:
    timer = asyncio.create_task(asyncio.sleep(60))
    done, _ = await asyncio.wait([ctx.step(str), timer], return_when=asyncio.FIRST_COMPLETED)
    return timer in done


@in_loop
async def test_a_race_with_a_timer_gives_no_warning(caplog):
    async with Engine.open(":memory:", workflows=[races_a_timer]) as engine:
        assert await engine.run(races_a_timer, "a") is False

    assert caplog.records == []


# ---------------------------------------------------------------- replays


@dataclass
class Order:
    total: int


@dataclass
class LaterOrder:
    total: int
    id: str = field(default_factory=lambda: str(uuid4()))


@workflow(name="shop")
async def shop(ctx: Context, order: Order) -> None:
    await ctx.step(str)
    await ctx.wait_for("go")


@workflow(name="shop")
async def later_shop(ctx: Context, order: LaterOrder) -> None:
    await ctx.step(str)
    await ctx.wait_for("go")


@in_loop
async def test_a_diagnostic_of_a_replay_holds_the_run_and_fails_a_strict_replay_test(tmp_path):
    async with Engine.open(tmp_path, workflows=[shop]) as engine:
        run = await engine.start(shop, "a", Order(5))
        await until(run.describe, lambda info: "go" in [op.name for op in info.pending])

    async with Engine.open(tmp_path, workflows=[later_shop]) as engine:
        run = engine.get(later_shop, "a")
        await run.signal("go")
        info = await until(run.describe, lambda info: info.held)
    lenient = await asyncio.to_thread(Replayer([later_shop], strict=False).replay_id, tmp_path, "a")
    strict = await asyncio.to_thread(Replayer([later_shop]).replay_id, tmp_path, "a")

    assert info.held == "diagnostic:varying-default"
    assert (lenient.same, strict.same) == (1, 0)
    assert "the stored value lacks LaterOrder.id" in strict.different["a/1"]


@pytest.mark.parametrize(
    ("level", "settings", "is_held"), [(8, {}, False), (8, {"strict": True}, True), (9, {}, True)]
)
@in_loop
async def test_by_default_an_upgrade_holds_no_older_run_for_its_replay(level, settings, is_held):
    async with opened(shop) as world:
        world.engine.runtime.backend.node.format_level = level
        run = await world.engine.start(shop, "a", Order(5))
        await until(run.describe, lambda info: "go" in [op.name for op in info.pending])

    async with opened(later_shop, log=world.log, **settings) as world:
        await world.engine.get(later_shop, "a").signal("go")
        await world.settle()

        info = await world.engine.get(later_shop, "a").describe()
    assert (info.status, bool(info.held)) == ("running" if is_held else "completed", is_held)


@dataclass
class Gift:
    note: str = ""


@dataclass
class RenamedGift:
    text: str = ""


@dataclass
class OtherGift:
    __fusee_dropped__ = ("note",)
    colour: str = ""


@pytest.mark.parametrize(
    ("later", "held"), [(RenamedGift, "diagnostic:likely-rename"), (OtherGift, None)]
)
@in_loop
async def test_a_field_that_is_declared_as_dropped_is_not_taken_for_a_rename(later, held):
    def wrapping(cls):
        async def wrap(ctx: Context, gift: cls) -> None:
            await ctx.wait_for("go")

        return workflow(wrap)

    async with opened(first := wrapping(Gift)) as world:
        await world.engine.start(first, "a", Gift("thanks"))
        await world.settle()

    async with opened(second := wrapping(later), log=world.log) as world:
        await world.settle()
        assert (await world.engine.get(second, "a").describe()).held == held


# ---------------------------------------------------------------- calls and openings


@workflow
async def cart(ctx: Context, note: str) -> None:
    if note == "fail":
        await ctx.step(fail)
    await ctx.wait_for("go")


@in_loop
async def test_strict_refuses_a_call_whose_value_would_be_dropped():
    async with Engine.open(":memory:", workflows=[cart]) as engine:
        again = engine.options(on_conflict="use_existing")
        run = await engine.options(request_id="click").start(cart, "a", "tea")
        await run.signal("add", 1, signal_id="click")

        await again.start(cart, "a", "tea")
        await run.signal("add", 1, signal_id="click")

        assert (await again.start(cart, "a", "coffee")).input_differs
        with pytest.raises(ValueError, match="diagnostic start-input-differs is an error"):
            await engine.options(request_id="click").start(cart, "a", "coffee")
        with pytest.raises(ValueError, match="diagnostic signal-id-reused is an error"):
            await run.signal("add", 2, signal_id="click")


@in_loop
async def test_a_refused_start_records_nothing():
    actions = {"large-payload": "error"}
    async with Engine.open(":memory:", workflows=[cart], diagnostics=actions) as engine:
        with pytest.raises(ValueError, match="large-payload"):
            await engine.start(cart, "large", LARGE)

        with pytest.raises(RunNotFound):
            await engine.get(cart, "large").describe()


@pytest.mark.parametrize(("action", "levels"), [("ignore", []), ("warn", [logging.WARNING])])
def test_the_variables_decide_about_their_own_diagnostic(monkeypatch, caplog, action, levels):
    monkeypatch.setenv("FUSEE_DIR", ":memory:")
    monkeypatch.setenv("FUSEE_DRAINS", "5s")

    monkeypatch.setenv("FUSEE_DIAGNOSTICS", f" misspelt-variable = {action.upper()}, ")
    Engine.open(workflows=[])
    assert [record.levelno for record in caplog.records] == levels

    monkeypatch.setenv("FUSEE_DIAGNOSTICS", "misspelt-variable=error")
    with pytest.raises(ConfigError, match="did you mean FUSEE_DRAIN"):
        Engine.open(workflows=[])


@pytest.mark.parametrize(
    ("actions", "message"),
    [
        ({"large_payload": "warn"}, "did you mean 'large-payload'"),
        ({"large-payload": "off"}, 'large-payload must be "ignore", "warn" or "error"'),
        (["large-payload"], "a table such as"),
    ],
)
def test_a_wrong_setting_is_refused_with_advice(actions, message):
    for create in (lambda **given: Engine.open(":memory:", **given), Simulator, Replayer):
        with pytest.raises(ValueError, match=message):
            create(workflows=[], diagnostics=actions)


@workflow
async def forgetful(ctx: Context) -> int:
    ctx.sleep("1d")
    return 1


def test_a_strict_simulation_fails_at_a_diagnostic():
    async def scenario(sim):
        return await sim.engine.run(forgetful, "a")

    assert Simulator([forgetful], strict=False).run(scenario) == 1
    with pytest.raises(AssertionError, match="diagnostic unawaited-operation is an error"):
        Simulator([forgetful]).run(scenario)


@workflow
async def careless(ctx: Context) -> int:
    async def download() -> str:
        return LARGE

    first = await ctx.step(len, "ab")
    ctx.sleep("1d")
    return first + len(await ctx.step(download)) + await ctx.step(len, "c")


@pytest.mark.parametrize("seed", range(6))
def test_a_run_has_one_result_whenever_crashes_change_the_settings(seed):
    errors = {"unawaited-operation": "error", "large-result": "error"}
    faults = Faults(crash=0.3, evict=0.3, deaths_max=6)
    sim = Simulator([careless], seed=seed, faults=faults, strict=False, diagnostics=errors)
    seen = []

    async def scenario(sim):
        run = await sim.engine.start(careless, "a")
        while errors:
            await sim.advance("1m")
            seen.append((await run.describe()).held)
            del errors[next(iter(errors))]
            await sim.crash()
        seen.append(await run.result())

    with pytest.raises(AssertionError, match="is an error"):  # It remembers each hold.
        sim.run(scenario)
    assert seen == ["diagnostic:unawaited-operation", "diagnostic:large-result", 3 + len(LARGE)]
