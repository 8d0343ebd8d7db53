"""The rows of the TypeScript benchmark can miss their bounds. The SDK has its smoke test."""

import pytest

from bench.engines.catalog import TYPESCRIPT_CONTENDERS
from bench.engines.phases import Chain, StepsMissing
from bench.engines.typescript import engine_rows, memory_row, ratio_rows
from bench.engines.typescript_trial import Burst, Memory, Speed, repeat
from tests.support.aio import in_loop


def missed(steps_us, rates):
    """Return the ratios that miss their bounds, for Python, TypeScript, DBOS and Restate."""
    rows = [
        row
        for engine, step_us, rate in zip(TYPESCRIPT_CONTENDERS, steps_us, rates, strict=False)
        for row in engine_rows(engine, [(Speed({}, Chain([step_us], 1), rate), 50)], 1000)
    ]
    return [row.name for row in ratio_rows(rows) if row.missed]


@pytest.mark.parametrize(
    ("steps_us", "rates", "names"),
    [
        ((100, 219, 330, 330), (100, 16, 99, 99), []),
        ((100, 221, 900, 900), (100, 16, 1, 1), ["chain_over_fusee-python"]),
        ((100, 200, 900, 900), (100, 14, 1, 1), ["throughput_over_fusee-python"]),
        ((100, 200, 299, 900), (100, 16, 1, 1), ["chain_over_dbos-typescript"]),
        ((100, 200, 900, 299), (100, 16, 1, 1), ["chain_over_restate-typescript"]),
        ((100,), (100,), []),
    ],
)
def test_each_ratio_has_its_bound(steps_us, rates, names):
    assert missed(steps_us, rates) == names


@pytest.mark.parametrize(("resident", "verdict"), [(119, "reached"), (121, "NOT REACHED")])
def test_memory_may_grow_by_a_fifth(resident, verdict):
    assert memory_row(Memory([100, resident], [5, 5]), 1, 100).verdict == verdict


@pytest.mark.parametrize(("ran", "reported"), [(1, 2), (3, 2), (2, 1)])
@in_loop
async def test_a_step_that_is_skipped_or_repeated_fails_the_trial(ran, reported):
    async def burst(_runs, _steps):
        return Burst(1.0, [0.0] * ran, reported)

    with pytest.raises(StepsMissing):
        await repeat(burst, 1, 2, 0)
