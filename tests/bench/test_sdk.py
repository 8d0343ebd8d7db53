"""The rows of the SDKs' benchmarks can miss their bounds. Each driver has its smoke test."""

import pytest

from bench.engines.go import GO
from bench.engines.phases import Chain, StepsMissing
from bench.engines.sdk import cpu_rows, engine_rows, memory_rows, ratio_rows
from bench.engines.sdk_trial import Burst, Memory, Speed, repeat
from bench.engines.typescript import TYPESCRIPT
from tests.support.aio import in_loop


def missed(language, steps_us, rates):
    """Return the ratios that miss their bounds, for Python, the language and its rivals."""
    trials = {
        engine: [Speed({}, Chain([step_us], 1), rate)]
        for engine, step_us, rate in zip(language.choices, steps_us, rates, strict=False)
    }
    return [row.name for row in ratio_rows(language, trials) if row.missed]


@pytest.mark.parametrize(
    ("steps_us", "rates", "names"),
    [
        ((100, 219, 330, 330), (100, 16, 99, 13), []),
        ((100, 219, 330, 330), (100, 16, 99, 14), ["throughput_over_restate-typescript"]),
        ((100, 221, 900, 900), (100, 16, 1, 1), ["chain_over_fusee-python"]),
        ((100, 200, 900, 900), (100, 14, 1, 1), ["throughput_over_fusee-python"]),
        ((100, 200, 299, 900), (100, 16, 1, 1), ["chain_over_dbos-typescript"]),
        ((100, 200, 900, 299), (100, 16, 1, 1), ["chain_over_restate-typescript"]),
        ((100,), (100,), []),
    ],
)
def test_each_ratio_of_typescript_has_its_bound(steps_us, rates, names):
    assert missed(TYPESCRIPT, steps_us, rates) == names


@pytest.mark.parametrize(
    ("steps_us", "names"),
    [
        ((100, 219, 439, 439), []),
        ((100, 221, 900, 900), ["chain_over_fusee-python"]),
        ((100, 200, 399, 399), ["chain_over_restate-go", "chain_over_temporal-go"]),
    ],
)
def test_go_has_bounds_for_the_chain(steps_us, names):
    assert missed(GO, steps_us, (100, 2, 1, 100)) == names


@pytest.mark.parametrize("language", [GO, TYPESCRIPT], ids=lambda language: language.title)
@pytest.mark.parametrize(
    ("rates", "loads"),
    [({1: 120, 10: 90}, []), ({1: 119, 10: 90}, ["order_1kb"]), ({1: 120, 10: 89}, ["order_10kb"])],
)
def test_each_order_has_its_bound(language, rates, loads):
    restate = next(one for one in language.contenders if one.driver == "restate")
    trials = {
        language.contenders[0]: [Speed({}, Chain([1], 1), 2, {}, rates)],
        restate: [Speed({}, Chain([9], 1), 1, {}, {1: 100, 10: 100})],
    }

    names = [row.name for row in ratio_rows(language, trials) if row.missed]

    assert names == [f"{load}_over_{restate.name}" for load in loads]


def test_a_ratio_is_the_median_of_the_rounds_ratios():
    fusee, restate, _ = GO.contenders
    trials = {
        engine: [Speed({}, Chain([1 / rate], 1), rate, {}, {1: rate}) for rate in rates]
        for engine, rates in ((fusee, (100, 200, 900)), (restate, (50, 400, 300)))
    }

    assert [row.text for row in ratio_rows(GO, trials)] == ["2.00"] * 3


def test_an_engine_reports_the_median_and_the_range_of_its_trials():
    trials = [(Speed({}, Chain([us], 1), 1000 / us, {}, {1: us}), 50) for us in (1, 2, 10)]

    texts = [row.text for row in engine_rows(GO.contenders[0], trials, 10)]

    assert texts == ["2 µs (1 µs to 10 µs)", "500 (100 to 1,000)", "2 (1 to 10)"]


def test_the_sdk_may_use_as_much_cpu_as_its_host():
    speed = Speed({}, Chain([1], 1), 1, {"chain": [99, 100], "burst": [101, 100]})

    assert [row.verdict for row in cpu_rows(GO, [speed])] == ["reached", "NOT REACHED"]


@pytest.mark.parametrize(
    ("language", "resident", "threads", "names"),
    [
        (TYPESCRIPT, 119, 10, []),
        (TYPESCRIPT, 121, 10, ["parked"]),
        (GO, 121, 12, ["parked"]),
        (GO, 119, 13, ["parked_threads"]),
    ],
)
def test_memory_and_threads_may_grow_by_a_fifth(language, resident, threads, names):
    rows = memory_rows(language, Memory([100, resident], [5, 5], [10, threads]), 1, 100)

    assert [row.name for row in rows if row.missed] == names


@pytest.mark.parametrize(("ran", "reported"), [(1, 2), (3, 2), (2, 1)])
@in_loop
async def test_a_step_that_is_skipped_or_repeated_fails_the_trial(ran, reported):
    async def burst(_runs, _steps):
        return Burst(1.0, [0.0] * ran, reported)

    with pytest.raises(StepsMissing):
        await repeat(burst, 1, 2, 0)
