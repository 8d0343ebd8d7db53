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
    rows = [
        row
        for engine, step_us, rate in zip(language.choices, steps_us, rates, strict=False)
        for row in engine_rows(engine, [(Speed({}, Chain([step_us], 1), rate), 50)], 1000)
    ]
    return [row.name for row in ratio_rows(language, rows) if row.missed]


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


@pytest.mark.parametrize(("rate", "names"), [(100, []), (99, ["order_1kb_over_restate-go"])])
def test_only_the_small_order_has_a_bound(rate, names):
    ours = Speed({}, Chain([1], 1), 2, {}, {1: rate, 10: 1})
    theirs = Speed({}, Chain([9], 1), 1, {}, {1: 100, 10: 100})
    fusee, restate, _ = GO.contenders
    rows = engine_rows(fusee, [(ours, 50)], 10) + engine_rows(restate, [(theirs, 50)], 10)

    assert [row.name for row in ratio_rows(GO, rows) if row.missed] == names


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
