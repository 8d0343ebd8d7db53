"""The outbox delivers a row that has certainly not arrived."""

from dataclasses import replace

import pytest

from fusee.testing import Simulator
from tests.integrations.apps import on_sqlite, with_one_driver
from tests.integrations.test_relay import errors_of, mail, sent, write


@on_sqlite
@with_one_driver
@pytest.mark.parametrize(
    ("written_s", "level", "is_delivered"),
    [(3600, 7, True), (3600, 6, False), (30, 7, False), (-30, 7, False)],
)
def test_a_row_of_a_dead_relay_is_delivered_if_the_expired_run_had_ended_before_it(
    app, written_s, level, is_delivered
):
    """`written_s` counts from the end of that run. Half a minute may be an error of the clock."""

    async def scenario(sim):
        run = await sim.engine.start(mail, "a", "earlier")
        await run.result()
        created_us = int(((await run.describe()).closed_at.timestamp() + written_s) * 1e6)
        await sim.advance("2h")
        sim.world.settings = replace(sim.world.settings, format_level=level)
        await sim.restart()
        write(app, "start", mail, "a", "later")
        app.query(f"UPDATE fusee_outbox SET attempts = 1, created_us = {created_us}")
        await sim.deliver(app.db)
        await sim.advance("1s")

    sent.clear()
    Simulator([mail], seed=1).run(scenario)

    assert sent == ["earlier", "later"][: 1 + is_delivered]
    assert errors_of(app) == ([] if is_delivered else [(True, "MayBeDelivered")])
