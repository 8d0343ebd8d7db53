"""The Python recipes of the page on Temporal work under `strict`, and across a crash."""

import asyncio
from contextlib import suppress
from functools import partial

import pytest

import fusee
from examples.manual.python import from_temporal as recipes
from fusee.testing import Simulator

WORKFLOWS = [one for one in vars(recipes).values() if isinstance(one, fusee.Workflow)]


def simulated(scenario):
    """Make a test of a scenario, which also gets a function that returns the new output lines."""

    def test(capsys):
        def printed():
            return capsys.readouterr().out.splitlines()

        sim = Simulator(WORKFLOWS, strict=True, interceptors=[recipes.Reports()])
        sim.run(partial(scenario, printed=printed))

    return test


@simulated
async def test_each_failed_attempt_is_reported_once(sim, printed):
    run = await sim.engine.start(recipes.payment, "payment-1", 990)
    await sim.advance("1s")
    assert printed() == ["payment/charge, attempt 1: no answer"]
    await sim.crash()

    assert await run.result() == "paid 990"
    assert printed() == ["payment/charge, attempt 2: no answer"]


@pytest.mark.parametrize(
    ("stop", "reason", "reports"),
    [
        ("cancel", "cancelled", ["payment/charge, attempt 1: stopped"]),
        ("close", "shutdown", []),
        ("drain", None, []),
    ],
)
def test_a_stopped_step_is_reported_unless_its_process_closes(capsys, stop, reason, reports):
    reasons = []

    async def fail_at_the_stop(cents):
        step = fusee.current_step()
        if reasons:
            return "paid by the next engine"
        with suppress(asyncio.CancelledError):
            await (step.wait_closing() if stop == "drain" else asyncio.sleep(3600))
        reasons.append(step.cancel_reason)
        raise ConnectionError("stopped")

    async def scenario(sim):
        run = await sim.engine.start(recipes.payment, "payment-1", 990)
        await sim.advance("1s")
        await (run.cancel() if stop == "cancel" else sim.restart())
        await sim.advance("1s")

    sim = Simulator(WORKFLOWS, strict=True, interceptors=[recipes.Reports()])
    sim.stub(recipes.charge, fail_at_the_stop)
    sim.run(scenario)

    assert reasons == [reason]
    assert capsys.readouterr().out.splitlines() == reports


@simulated
async def test_the_debouncer_syncs_once_after_its_last_signal(sim, printed):
    await recipes.mark_changed(sim.engine, "thread")
    assert await sim.engine.get(recipes.debouncer, "thread").result() == 1
    assert printed() == ["syncing"]

    await recipes.mark_changed(sim.engine, "thread")
    await sim.advance("30s")
    await recipes.mark_changed(sim.engine, "thread")
    await sim.crash()
    await sim.advance("1m")
    assert printed() == []
    assert await sim.engine.get(recipes.debouncer, "thread").result() == 1
    assert printed() == ["syncing"]


@simulated
async def test_the_manager_continues_until_it_is_stopped_or_cancelled(sim, printed):
    run = await sim.engine.start(recipes.manager, "manager-1", 1)
    await sim.advance("36h")
    await sim.crash()
    await sim.advance("1d")
    await sim.engine.get(recipes.manager, "manager-1").signal(recipes.stop, None)
    assert await run.result() == 3
    assert printed() == ["day 1", "day 2", "day 3"]

    run = await sim.engine.start(recipes.manager, "manager-2", 1)
    await sim.advance("1h")
    await run.cancel()
    with pytest.raises(fusee.WorkflowCancelled):
        await run.result()
    assert printed() == ["day 1"]


@simulated
async def test_the_mirror_returns_the_result_of_its_child(sim, printed):
    run = await sim.engine.start(recipes.mirror, "mirror-1", "orders")
    await run.signal(recipes.deleted, None)
    await sim.advance("1m")
    await sim.crash()

    assert await run.result() == "dropped orders"
    assert await sim.engine.get(recipes.drop_mirror, "mirror-1-drop").result() == "dropped orders"
    assert printed() == ["dropping orders"]
