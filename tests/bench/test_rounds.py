"""The median of paired rounds, its interval, and the verdicts on seeded synthetic samples."""

from __future__ import annotations

import math
import random
from collections import Counter
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest

from bench.harness import rounds
from bench.harness.deployment import BenchmarkError
from bench.harness.gains import Gain, Pair
from bench.harness.rounds import Plan, Series, take_rounds
from bench.harness.rows import Row, exit_code
from bench.harness.stats import ROUNDS_MIN, median_interval, p50

GAIN, OTHER = Gain("gain", "a gain"), Gain("other", "another gain")
PLAN = Plan(Path(), Path())
SEEDS = range(200)


@pytest.fixture(autouse=True)
def clock(monkeypatch: pytest.MonkeyPatch) -> SimpleNamespace:
    clock = SimpleNamespace(now_s=0.0)
    monkeypatch.setattr(rounds, "time", SimpleNamespace(monotonic=lambda: clock.now_s))
    return clock


def noisy(clock: SimpleNamespace, seed: int, gain: float, noise: float) -> Series:
    """Return rounds of a minute each, on a machine whose speed drifts threefold between them."""
    draw = random.Random(seed)

    def take(_number: int, _wanted: list[Gain]) -> dict[Gain, Pair]:
        clock.now_s += 60
        cost = draw.uniform(100, 300)
        return {GAIN: (cost, cost * gain * draw.lognormvariate(0, noise))}

    return Series("noisy", [GAIN], take)


def verdicts(clock: SimpleNamespace, gain: float, noise: float) -> Counter[str]:
    series = (noisy(clock, seed, gain, noise) for seed in SEEDS)
    return Counter(take_rounds([one], PLAN, 30)[0].verdict for one in series)


def test_a_loss_of_a_tenth_is_not_reached(clock) -> None:
    assert verdicts(clock, 0.9, 0.03) == {"NOT REACHED": len(SEEDS)}


def test_no_loss_is_reached_or_undecided(clock) -> None:
    found = verdicts(clock, 1, 0.03)

    assert found.keys() <= {"reached", "undecided"}
    assert found["reached"] > 0.9 * len(SEEDS)


def test_heavy_noise_is_undecided_except_for_the_stated_risk(clock) -> None:
    found = verdicts(clock, 0.97, 0.5)

    assert max(found["reached"], found["NOT REACHED"]) < 0.08 * len(SEEDS)


@pytest.mark.parametrize("count", [ROUNDS_MIN, 6, 10, 31])
def test_the_interval_contains_the_median_and_usually_the_true_one(count: int) -> None:
    draw, covered = random.Random(count), 0
    for _ in range(1000):
        values = [draw.expovariate(1) for _ in range(count)]
        low, high = median_interval(values)
        assert min(values) <= low <= p50(values) <= high <= max(values)
        covered += low <= math.log(2) <= high

    assert covered > 920


def test_too_few_rounds_decide_nothing_and_can_be_saved() -> None:
    row = GAIN.median_row([(100, 50)] * (ROUNDS_MIN - 1))

    assert (row.text, row.verdict) == ("0.50", "undecided")
    assert msgspec.json.decode(msgspec.json.encode(row), type=Row) == row


def test_a_gain_is_the_median_of_the_rounds_and_not_the_ratio_of_two_medians() -> None:
    row = GAIN.median_row([(100, 110), (100, 120), (300, 390), (400, 100), (500, 700)])

    assert row.text == "1.20 [0.25-1.40]"
    assert row.notes == ["300.0 µs against 120.0 µs; 5 rounds"]


def test_undecided_has_its_own_exit_code_and_hides_no_miss() -> None:
    reached, missed = (GAIN.median_row([(100, cost)] * 5) for cost in (97, 96))
    undecided = GAIN.median_row([(100, 96)] * 4 + [(100, 97)])

    assert [exit_code([reached, row]) for row in (reached, undecided, missed)] == [0, 3, 1]
    assert exit_code([undecided, missed]) == 1


@pytest.mark.parametrize(
    ("plan", "count"),
    [
        (PLAN, 8),
        (Plan(Path(), Path(), minutes=20.5), 20),
        (Plan(Path(), Path(), minutes=1), ROUNDS_MIN),
        (Plan(Path(), Path(), is_quick=True), 1),
    ],
)
def test_only_an_undecided_gain_gets_rounds_until_the_time_limit(clock, plan, count) -> None:
    def take(number: int, wanted: list[Gain]) -> dict[Gain, Pair]:
        clock.now_s += 60
        return {gain: (100, 50 if gain == GAIN and number % 2 else 150) for gain in wanted}

    undecided, decided = take_rounds([Series("both", [GAIN, OTHER], take)], plan, 8.5)

    assert (undecided.verdict, undecided.figures["rounds"]) == ("undecided", count)
    assert decided.figures["rounds"] == min(count, ROUNDS_MIN)


def test_a_round_that_fails_ends_only_its_own_series(clock) -> None:
    def take(_number: int, _wanted: list[Gain]) -> dict[Gain, Pair]:
        raise BenchmarkError("no space")

    rows = take_rounds([Series("broken", [OTHER], take), noisy(clock, 0, 2, 0)], PLAN, 30)

    assert [(row.verdict, row.problem) for row in rows] == [("FAILED", "no space"), ("reached", "")]
