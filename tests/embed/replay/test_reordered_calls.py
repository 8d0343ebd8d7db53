"""A deploy may reorder calls that have finished with equal outcomes."""

import pytest

from fusee import Context, workflow
from fusee.testing import Simulator

reminders: list[int] = []
"""The days of the deployed code. At a 0, it waits for a signal."""
sent: list[int] = []
warned: list[str] = []


async def remind(day: int) -> None:
    sent.append(day)


@workflow
async def invoice(ctx: Context) -> str:
    for day in tuple(reminders):
        await (ctx.step(remind, day) if day else ctx.wait_for("paid"))
    return "settled"


def deploy(before, after):
    """Return the result or the hold of a run that meets other days after a restart."""

    async def scenario(sim):
        run = await sim.engine.start(invoice, "a")
        await sim.advance("1m")
        reminders[:] = after
        await sim.restart()
        await run.signal("paid")
        await sim.advance("1m")
        if held := (await run.describe()).held:
            await run.terminate()
        warned[:] = [line for line in sim.world.log if "WARNING" in line]
        return held or await run.result()

    reminders[:], sent[:] = before, []
    return Simulator([invoice], seed=1).run(scenario)


@pytest.mark.parametrize("after", [[7, 3, 1, 0], [3, 7, 14, 0], [3, 1, 7, 0, 14]])
def test_the_run_goes_on_with_a_warning(after):
    assert deploy([1, 3, 7, 0], after) == "settled"

    assert sent == [1, 3, 7, *after[4:]]
    reordered, *others = warned
    assert "have finished with equal outcomes" in reordered
    assert ["[changed-input]" in line for line in others] == [True] * (after[2] == 14)


def test_a_loop_that_is_half_done_is_still_held_before_it_repeats_a_call():
    assert deploy([1, 3, 0, 7], [3, 7, 0, 1]) == "moved-input"

    assert sent == [1, 3]
