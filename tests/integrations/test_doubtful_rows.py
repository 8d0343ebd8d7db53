"""The outbox delivers a row that has certainly not arrived, and guesses nothing after a restore."""

import pytest

from fusee import Context, Engine, workflow
from fusee.testing import Simulator
from tests.archive.helpers import beside, document
from tests.encryption.canaries import KEY
from tests.integrations.apps import on_sqlite, with_one_driver
from tests.integrations.test_relay import errors_of, mail, sent, write
from tests.integrations.test_restores import forgetting, restored
from tests.integrations.test_steps import entering
from tests.support.aio import in_loop, until
from tests.web.test_api import mounted


@on_sqlite
@with_one_driver
@pytest.mark.parametrize(
    ("written_s", "is_delivered"),
    [(3600, True), (30, False), (-30, False)],
)
def test_a_row_of_a_dead_relay_is_delivered_if_the_expired_run_had_ended_before_it(
    app, written_s, is_delivered
):
    """`written_s` counts from the end of that run. Half a minute may be an error of the clock."""

    async def scenario(sim):
        run = await sim.engine.start(mail, "a", "earlier")
        await run.result()
        created_us = int(((await run.describe()).closed_at.timestamp() + written_s) * 1e6)
        await sim.advance("2h")
        await sim.restart()
        write(app, "start", mail, "a", "later")
        app.query(f"UPDATE fusee_outbox SET attempts = 1, created_us = {created_us}")
        await sim.deliver(app.db)
        await sim.advance("1s")

    sent.clear()
    Simulator([mail], seed=1).run(scenario)

    assert sent == ["earlier", "later"][: 1 + is_delivered]
    assert errors_of(app) == ([] if is_delivered else [(True, "MayBeDelivered")])


HELD = "diagnostic:start-taken-as-new"


def two_writes(app):
    step = entering(app, [])

    @workflow
    async def bonus(ctx: Context) -> None:
        await ctx.step(step, "points")
        await ctx.wait_for("go")
        await ctx.step(step, "voucher")

    return bonus


async def ask(app, engine, bonus):
    """Write the row that both programs write, and return its run."""
    write(app, "start", bonus, "ann", reuse="allow")
    await app.db.relay(engine).drain()
    return engine.get(bonus, "ann")


async def finish(run):
    await run.signal("go")
    await run.result()


@on_sqlite
@with_one_driver
@pytest.mark.parametrize(("start", "times"), [("repeat", 1), ("new", 2)])
@in_loop
async def test_an_operator_says_whether_a_row_repeats_a_lost_start(app, tmp_path, start, times):
    app.db = app.database(key=KEY)
    bonus = two_writes(app)
    async with forgetting(tmp_path, bonus, key=KEY) as engine:
        await finish(await ask(app, engine, bonus))

    async with restored(tmp_path, bonus, key=KEY) as engine:
        run = await ask(app, engine, bonus)
        await until(run.describe, lambda info: info.held == HELD)
        await run.retry()  # Without a decision, it is held again.
        await until(run.describe, lambda info: info.held == HELD)
        assert app.entries() == ["points", "voucher"]

        await run.retry(start=start)
        await until(run.describe, lambda info: [op.kind for op in info.pending] == ["wait"])

    async with Engine.open(tmp_path / "restored", workflows=[bonus], key=KEY) as engine:
        await finish(run := engine.get(bonus, "ann"))
        assert (await run.describe()).control_events[-1].detail == f"start={start}"

    assert app.entries() == sorted(times * ["points", "voucher"])


@on_sqlite
@with_one_driver
@in_loop
async def test_a_request_over_http_decides_too(app, tmp_path):
    bonus = two_writes(app)
    async with forgetting(tmp_path, bonus) as engine:
        await finish(await ask(app, engine, bonus))

    def decide(api):
        assert api.post("/runs/ann/retry", {"start": "again"}).status == 400
        assert api.post("/runs/ann/retry", {"start": "new"}).status == 200

    async with restored(tmp_path, bonus) as engine:
        run = await ask(app, engine, bonus)
        await until(run.describe, lambda info: info.held == HELD)
        await mounted(engine, decide)
        await finish(run)

    assert app.entries() == ["points", "points", "voucher", "voucher"]


@on_sqlite
@with_one_driver
@in_loop
async def test_the_command_decides_too(app, tmp_path):
    bonus = two_writes(app)
    async with forgetting(tmp_path, bonus) as engine:
        await finish(await ask(app, engine, bonus))

    async with restored(tmp_path, bonus) as engine:
        run = await ask(app, engine, bonus)
        await until(run.describe, lambda info: info.held == HELD)

        directory = tmp_path / "restored"
        await beside(document, "runs", "retry", "ann", "--start", "repeat", "--dir", directory)
        await finish(run)

    assert app.entries() == ["points", "voucher"]


@on_sqlite
@with_one_driver
@pytest.mark.parametrize(
    ("code", "times"), [("start-taken-as-repeat", 1), ("start-taken-as-new", 2)]
)
@in_loop
async def test_a_setting_gives_the_behaviour_of_each_release(app, tmp_path, caplog, code, times):
    bonus = two_writes(app)

    for opened in (forgetting, restored):
        async with opened(tmp_path, bonus, diagnostics={code: "warn"}) as engine:
            await finish(await ask(app, engine, bonus))

    assert app.entries() == sorted(times * ["points", "voucher"])
    assert caplog.text.count(f"[{code}]") == 1
