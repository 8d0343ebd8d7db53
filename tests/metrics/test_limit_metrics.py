"""The metrics of limits are those that `engine.limits.list()` reports."""

from __future__ import annotations

from fusee import Engine
from tests.embed.steps.test_limits import held, one_step, start_all
from tests.metrics.test_counters import measured, scraped
from tests.support.aio import in_loop


@in_loop
async def test_the_size_use_and_queue_of_each_limit_are_reported():
    held.__init__()
    async with measured(Engine.open(":memory:", workflows=[one_step], drain=0)) as engine:
        await start_all(engine, "abcde", "pair")
        await engine.limits.set("pair", 3)

        found = scraped(engine)

    names = ("size", "in_use", "waiting", "granted_total")
    assert [found.get(f"fusee_limit_{name}", limit="pair") for name in names] == [3, 3, 2, 3]
    assert found.get("fusee_limit_wait_seconds_total", limit="pair") > 0
    assert found.get("fusee_limit_rate_per_second", limit="rate") == 0.1
    assert found.get("fusee_limit_size", limit="rate") is None
    assert found.nonzero("fusee_runs_started_total") == {("one_step",): 5}


@in_loop
async def test_limits_without_metrics_are_logged_once(monkeypatch, caplog):
    monkeypatch.setattr("fusee.runtime.metrics_service.LIMIT_LABELS_MAX", 1)
    held.__init__()
    async with measured(Engine.open(":memory:", workflows=[one_step], drain=0)) as engine:
        await start_all(engine, "ab", "pair")
        scraped(engine)

    assert caplog.text.count("the others have no metrics") == 1
