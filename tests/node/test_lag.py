"""The event loop lag that a node reports to its group."""

from __future__ import annotations

from random import Random

from fusee.node.lag import SECOND_NS, LagMeter

TICKS = 200


def minute(meter: LagMeter, lags: list[int], from_s: int = 0) -> None:
    for number, lag_ns in enumerate(lags):
        meter.add(lag_ns, from_s * SECOND_NS + (number + 1) * SECOND_NS // TICKS)


def test_a_dozen_lags_of_a_minute_are_longer():
    random = Random(1)
    lags = [int(random.expovariate(1e-6)) for _ in range(60 * TICKS)]
    meter = LagMeter()
    minute(meter, lags)

    assert meter.lag_ns == sorted(lags, reverse=True)[12]


def test_one_long_pause_counts_for_nothing_and_many_for_a_minute():
    meter = LagMeter()
    minute(meter, [1_000] * 60 * TICKS)
    minute(meter, [500_000_000] + [1_000] * 59 * TICKS, 60)
    assert meter.lag_ns == 1_000
    minute(meter, [40_000_000] * 20 + [1_000] * 20 * TICKS, 120)
    assert meter.lag_ns == 40_000_000
    minute(meter, [1_000] * 61 * TICKS, 180)
    assert meter.lag_ns == 1_000


def test_one_pause_of_a_process_that_has_just_begun_counts_for_nothing():
    meter = LagMeter()
    minute(meter, [500_000_000] + [1_000] * 2 * TICKS)

    assert meter.lag_ns == 1_000


def test_one_pause_counts_for_nothing_though_an_idle_node_wakes_seldom():
    meter = LagMeter()
    for number in range(600):
        meter.add(500_000_000 if number == 300 else 1_000, number * SECOND_NS // 10)

    assert meter.lag_ns == 1_000
