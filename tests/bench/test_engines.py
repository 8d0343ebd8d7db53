"""The comparison of engines: schedule, statistics, failures, and the Fusee driver."""

from __future__ import annotations

import asyncio
import json
import math
import os
import subprocess
import sys
import time
from pathlib import Path

import pytest

from bench.engines import usage
from bench.engines.__main__ import WINDOW_S, main
from bench.engines.catalog import CONTENDERS, TEMPORAL, Contender
from bench.engines.drivers import Driver
from bench.engines.install import Missing, require
from bench.engines.phases import RATES, Phases, StepsMissing, arrivals, load_s
from bench.engines.results import Results, Trial, combine, engine_result
from bench.engines.schedule import TrialRunner, fitted_window, rotated, run_rounds
from bench.engines.servers import Servers
from bench.engines.step import ORDER, count_down, pay_async, recording
from bench.engines.verdicts import RUNS_MIN, p99_rows
from bench.harness.deployment import BenchmarkError
from bench.harness.machine import NotADisk, check_disk
from bench.harness.payloads import State
from bench.reporting.tables import headline_table
from tests.bench.samples import trial

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="the benchmark reads /proc")

BY_NAME = {contender.name: contender for contender in CONTENDERS}
HANG_S = 300.0


class PlainLoop(Driver):
    """An engine without durability, which the tests below give faults."""

    async def start(self, variant: str, servers: Servers) -> dict[str, str]:
        return {}

    async def run(self, number: int, steps: int) -> int:
        left, done = steps, 0
        while left:
            left, done = count_down(number, left), done + 1
        return done

    async def run_order(self, number: int, steps: int) -> int:
        order, done = ORDER, 0
        while order.state is not State.PAID:
            order, done = await pay_async(number, steps - done, order), done + 1
        return done


@pytest.mark.parametrize(("deadline", "steps"), [(math.inf, 7), (0, 1)])
def test_an_order_is_paid_at_its_last_step_or_after_the_deadline(
    deadline: float, steps: int
) -> None:
    recording.reset(deadline)

    assert asyncio.run(PlainLoop().run_order(0, 7)) == len(recording.stamps) == steps


def test_the_step_with_an_order_suspends_once() -> None:
    recording.reset()
    step = pay_async(0, 2, ORDER)

    step.send(None)
    with pytest.raises(StopIteration) as end:
        step.send(None)

    assert end.value.value == ORDER


def test_a_schedule_has_the_rate_and_is_the_same_for_every_engine() -> None:
    starts = arrivals(500, 2.0, seed=3)

    assert len(starts) == 1000
    assert starts == sorted(starts) == arrivals(500, 2.0, seed=3) != arrivals(500, 2.0, seed=4)
    assert 0 <= starts[0] < starts[-1] <= 2.0
    assert 450 < sum(start < 1.0 for start in starts) < 550


def test_runs_start_without_waiting_for_earlier_ones(tmp_path: Path) -> None:
    class WaitsForAll(PlainLoop):
        barrier = asyncio.Barrier(3)

        async def run(self, number: int, steps: int) -> int:
            await self.barrier.wait()
            return await super().run(number, steps)

    latencies = asyncio.run(Phases(WaitsForAll().run, tmp_path).open_loop([0, 0.01, 0.02], HANG_S))

    assert latencies is not None
    assert len(latencies) == 3


def test_a_start_that_a_stalled_engine_delays_counts_from_its_scheduled_time(
    tmp_path: Path,
) -> None:
    class StallsOnce(PlainLoop):
        async def run(self, number: int, steps: int) -> int:
            done = await super().run(number, steps)
            time.sleep(0.2 if number == 0 else 0)  # noqa: ASYNC251
            return done

    latencies = asyncio.run(Phases(StallsOnce().run, tmp_path).open_loop([0, 0.05], HANG_S))

    assert latencies is not None
    assert latencies[1] >= 150_000


def test_a_load_whose_runs_stay_open_has_no_latencies(tmp_path: Path) -> None:
    class Stuck(PlainLoop):
        async def run(self, number: int, steps: int) -> int:
            return await asyncio.Future()

    assert asyncio.run(Phases(Stuck().run, tmp_path).open_loop([0], 0.01)) is None


def test_an_engine_that_reports_steps_it_did_not_run_is_caught(tmp_path: Path) -> None:
    class SkipsAStep(PlainLoop):
        async def run(self, number: int, steps: int) -> int:
            return await super().run(number, steps - 1) + 1

    with pytest.raises(StepsMissing):
        asyncio.run(Phases(SkipsAStep().run, tmp_path).throughput(0.01))


def test_a_chain_whose_time_is_already_over_still_has_a_figure(tmp_path: Path) -> None:
    assert len(asyncio.run(Phases(PlainLoop().run, tmp_path).chain(0)).gaps_us) == 1


def test_the_p50_is_the_median_of_trials_and_the_p99_pools_their_steps() -> None:
    figures = combine([trial([10] * 100), trial([20] * 96 + [900] * 4), trial([70] * 100)])

    empty, order = figures.workloads["empty"], figures.workloads["order"]
    assert empty.chain_p50_us.trials == [10, 20, 70]
    assert (empty.chain_p50_us.median, empty.chain_p99_us) == (20, 900)
    assert (order.chain_p50_us.median, order.chain_p99_us) == (40, 1800)


def test_a_load_counts_only_if_every_trial_sustained_it() -> None:
    figures = combine([trial([1], {10: [1, 2], 20: [3]}), trial([1], {10: [9]})])

    assert [(load.runs_per_s, load.runs, load.p50_us) for load in figures.loads] == [(10, 3, 2)]


def test_three_trials_have_enough_runs_for_a_p99_at_every_load() -> None:
    assert min(round(3 * rate * load_s(rate, WINDOW_S)) for rate in RATES) >= RUNS_MIN


def results_of(latencies_us: dict[str, dict[int, list[float]]]) -> Results:
    engines = [
        engine_result(BY_NAME[name], [trial([1], loads)], [], is_missing=False)
        for name, loads in latencies_us.items()
    ]
    return Results({}, engines)


@pytest.mark.parametrize(
    ("ours_us", "runs", "missed"),
    [
        ({10: 400, 20: 800, 50: 9000}, RUNS_MIN, []),
        ({10: 500, 20: 800}, RUNS_MIN, [10]),
        ({10: 400}, RUNS_MIN, [20]),
        ({10: 400, 20: 800}, RUNS_MIN - 1, [10, 20]),
    ],
)
def test_fusee_must_have_the_lowest_p99_at_each_load_that_another_engine_sustains(
    ours_us: dict[int, float], runs: int, missed: list[int]
) -> None:
    loads = {
        "fusee-replicated": {rate: [us] * runs for rate, us in ours_us.items()},
        "dbos-sqlite": {10: [500.0] * runs},
        "restate-single": {10: [700.0] * runs, 20: [900.0] * runs},
    }

    rows = p99_rows(results_of(loads))

    assert [row.name for row in rows if row.missed] == [f"fusee-replicated_{n}" for n in missed]


def test_the_headline_has_the_other_engine_with_the_lowest_p99() -> None:
    loads = {"dbos-sqlite": {100: [1.0, 1, 900]}, "restate-single": {100: [5.0, 5, 700]}}

    assert "| 5 µs / 700 µs (Restate)" in headline_table(results_of(loads))


@pytest.mark.parametrize("count", [1, 2, 5, 9])
def test_each_round_has_every_engine_and_they_take_turns_to_be_first(count: int) -> None:
    orders = [rotated(range(count), number, 5) for number in range(5)]

    assert all(sorted(order) == list(range(count)) for order in orders)
    assert len({order[0] for order in orders}) == min(count, 5)


def test_the_window_shrinks_only_as_far_as_the_time_limit_needs() -> None:
    assert fitted_window(0.8, round_s=100, measuring_s=80, allowed_s=140) == 0.8
    assert fitted_window(0.8, round_s=180, measuring_s=80, allowed_s=140) == pytest.approx(0.4)
    assert fitted_window(0.8, round_s=900, measuring_s=80, allowed_s=140) == 0.2


def test_an_engine_that_keeps_failing_is_dropped_and_the_others_go_on() -> None:
    sound, broken = CONTENDERS[:2]

    def run(contender: Contender, window_s: float, seed: int, timeout_s: float) -> Trial:
        if contender is broken:
            raise BenchmarkError("no server")
        return trial([1])

    outcomes = list(run_rounds([sound, broken], run, rounds=3, window_s=1, limit_s=HANG_S))

    assert [one for who, one in outcomes if who is sound] == [trial([1])] * 3
    assert [one for who, one in outcomes if who is broken] == [
        "trial 1 failed: no server",
        "trial 2 failed: no server",
        "trial 3 was skipped after 2 failures",
    ]


def test_no_trial_starts_after_the_time_limit(tmp_path: Path) -> None:
    run = TrialRunner(tmp_path, tmp_path)

    outcomes = run_rounds(CONTENDERS[:1], run, rounds=1, window_s=1, limit_s=0)

    assert list(outcomes) == [(CONTENDERS[0], "trial 1 was skipped at the time limit")]


def test_a_component_without_its_registry_client_says_what_to_install(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))

    with pytest.raises(Missing, match="put micromamba or mamba or conda on the PATH"):
        require(TEMPORAL, tmp_path, may_install=True)


def test_a_directory_of_the_user_is_not_replaced_by_an_installation(tmp_path: Path) -> None:
    sdk = BY_NAME["dbos-sqlite"].components[0]
    (tmp_path / sdk.name / "notes").mkdir(parents=True)

    with pytest.raises(Missing, match="was not made by this benchmark"):
        require(sdk, tmp_path, may_install=True)
    assert (tmp_path / sdk.name / "notes").exists()


@pytest.mark.real
def test_usage_includes_the_servers() -> None:
    program = "import time; held = b'x' * (200 << 20)\nwhile time.process_time() < 0.3: pass\n"
    cpu_before, memory_before = usage.cpu_s(), usage.memory_mib()
    command = [sys.executable, "-c", program + "print(flush=True); input()"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as server:
        assert server.stdout is not None
        server.stdout.readline()

        cpu, memory = usage.cpu_s() - cpu_before, usage.memory_mib() - memory_before
        server.communicate(b"\n")

    assert cpu >= 0.25
    assert memory >= 100


@pytest.mark.real
def test_a_trial_that_fails_leaves_no_server_running(tmp_path: Path) -> None:
    python = tmp_path / "dbos-sdk" / "bin" / "python"
    python.parent.mkdir(parents=True)
    python.write_text(
        f"#!/bin/sh\nsleep 600 &\necho $! >{tmp_path}/pid\necho no database\nexit 3\n"
    )
    python.chmod(0o755)

    with pytest.raises(BenchmarkError, match="exit code 3\nno database"):
        TrialRunner(tmp_path, tmp_path)(BY_NAME["dbos-sqlite"], 0.1, 0, HANG_S)

    server = Path("/proc", (tmp_path / "pid").read_text().strip())
    assert not os.path.exists(server / "exe")  # Also true of a zombie, which has ended.


@pytest.mark.real
@pytest.mark.slow
def test_fusee_is_measured_and_an_engine_that_is_not_installed_is_reported_as_missing(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    try:
        check_disk(tmp_path)
    except NotADisk as error:
        pytest.skip(str(error))
    names = ["fusee-local", "restate-single"]
    paths = [f"--dir={tmp_path}", f"--cache={tmp_path}/cache", f"--json={tmp_path}/out.json"]

    code = main(["--quick", "--no-install", *paths, *(f"--only={name}" for name in names)])

    local, restate = json.loads((tmp_path / "out.json").read_text())["engines"]
    assert (code, local["status"], local["problems"]) == (0, "measured", [])
    for workload in ("empty", "order"):
        figures = local["figures"]["workloads"][workload]
        assert min(figures["chain_p50_us"]["trials"] + figures["steps_per_s"]["trials"]) > 0
    assert (restate["status"], restate["figures"]) == ("missing", None)
    assert "restate-single (missing): restate is not installed" in capsys.readouterr().out
    assert [path.name for path in tmp_path.iterdir()] == ["out.json"]


@pytest.mark.real
@pytest.mark.slow
def test_the_replicated_driver_runs_steps_in_the_measuring_process(tmp_path: Path) -> None:
    run = TrialRunner(tmp_path, tmp_path)
    trials: list[Trial] = []
    for _ in range(3):  # A machine that stalls can move the primary, which voids a trial.
        try:
            trials.append(run(BY_NAME["fusee-replicated"], 0.1, 0, HANG_S))
            break
        except BenchmarkError as error:
            if StepsMissing.__name__ not in str(error):
                raise

    (measured,) = trials
    assert min(measured.samples.chains["order"].gaps_us) > 0
    assert measured.samples.throughputs["order"].steps_per_s > 0
