"""Gains over another commit: their arithmetic and bounds, paired loads, and real deployments."""

from __future__ import annotations

import json
import os
import sys
from contextlib import closing
from pathlib import Path

import pytest

from bench import costs, cpu, ratios
from bench.__main__ import GAINS as NAMES
from bench.harness import paired
from bench.harness.deployment import ROOT, BenchmarkError, ChildProcess, Deployment, resolve_commit
from bench.harness.gains import TARGETS_AGAINST_C
from bench.harness.loads import Load, Sample
from bench.harness.paired import Side, Window, measure_pair
from bench.harness.rounds import Plan

GAINS = {gain.name: gain for gain in cpu.LOADS}
RATIOS = {ratio.gain.name: ratio for ratio in (*ratios.LOCAL, *ratios.REPLICATED)}
needs_linux = pytest.mark.skipif(sys.platform != "linux", reason="pins processes to a core")


@pytest.mark.parametrize(("baseline_us", "verdict"), [(96, "NOT REACHED"), (97, "reached")])
def test_cpu_time_may_not_grow_beyond_the_noise(baseline_us, verdict) -> None:
    assert GAINS["retry"].row(100, baseline_us).verdict == verdict


def test_more_throughput_is_a_gain_and_more_latency_is_a_loss() -> None:
    def verdict(name, current) -> str:
        return RATIOS[name].gain.median_row([(current, 100)] * 5).verdict

    assert verdict("replicated_throughput", 96) == "NOT REACHED"
    assert verdict("replicated_throughput", 97) == "reached"
    assert verdict("local_chain", 104) == "NOT REACHED"


def test_memory_is_compared_after_equal_work_and_for_each_load() -> None:
    def verdict(*current_mib) -> str:
        current, baseline = [Sample(1, peak) for peak in current_mib], [Sample(1, 100)]
        row = cpu.MEMORY.median_row([(98, 100)] * 5)
        cpu.add_memory_loads(row, {"one": [cpu.peaks_mib(current, baseline)], "other": [(90, 100)]})
        return row.verdict

    assert verdict(100, 200) == "reached", "only the faster side did the second repetition"
    assert verdict(106) == "NOT REACHED", "the other load's saving must not hide this"


@pytest.mark.parametrize(("is_c", "verdict"), [(False, "NOT REACHED"), (True, "reached")])
def test_only_the_working_tree_gets_the_advised_collector(monkeypatch, is_c, verdict) -> None:
    def measure_pair(sides, _place, _window):
        return [[Sample(100 if side.load.has_advised_gc else 95, 1)] for side in sides]

    monkeypatch.setattr(cpu, "measure_pair", measure_pair)

    (row,) = cpu.measure(["order_tuned_gc"], Plan(ROOT, ROOT, is_against_c=is_c))

    assert (row.text, row.verdict) == ("0.95 [0.95-0.95]", verdict)


def test_each_target_against_c_names_a_row() -> None:
    assert TARGETS_AGAINST_C.keys() <= set(NAMES)


@pytest.mark.manual
def test_the_readme_names_every_row() -> None:
    readme = (ROOT / "bench" / "README.md").read_text()

    assert [name for name in NAMES if f"`{name}`" not in readme] == []


def test_payloads_have_the_sizes_that_their_rows_state() -> None:
    for step in costs.ORDERS:
        for size_kb in costs.SIZES:
            row = costs.MEASURES[f"step_{step}_{size_kb}kb"].row("", 1, 1)
            assert row.figures["payload_bytes"] == pytest.approx(size_kb * 1000, rel=0.12)


@pytest.mark.real
def test_an_unknown_commit_and_a_missing_python_are_refused(tmp_path: Path) -> None:
    with pytest.raises(BenchmarkError, match="cannot read commit no-such-branch"):
        resolve_commit("no-such-branch")
    with pytest.raises(BenchmarkError, match="is not a working Python"):
        costs.describe_python(str(tmp_path / "python"))


@pytest.mark.real
def test_the_faster_side_goes_on_until_the_slower_has_its_samples(tmp_path: Path) -> None:
    sample = json.dumps({"cpu_us": 1, "peak_mib": 1})
    fast = f"print({sample!r}, flush=True)"
    slow = f"import sys; sys.stdin.readline(); print({sample!r}, flush=True); sys.stdin.readline()"

    class Fast(ChildProcess):
        received = 0

        def receive(self):
            self.received += 1
            if self.received == 5:
                late.send("now")
            return super().receive()

    with (
        closing(ChildProcess(ROOT, ["-c", slow], tmp_path / "slow.log")) as late,
        closing(Fast(ROOT, ["-c", f"while True: {fast}"], tmp_path / "fast.log")) as early,
    ):
        many, few = paired._collect([early, late], Window(seconds=0, samples=1))

    assert len(many) >= 5
    assert len(few) == 1


@needs_linux
@pytest.mark.real
@pytest.mark.slow
@pytest.mark.parametrize(
    "load",
    [
        Load(step="shipment", runs=2, has_uvloop=True, has_tuned_gc=True),
        Load("replay", step="agent"),
        Load("server"),
        Load("first_result"),
        Load("runs_list"),
    ],
    ids=lambda load: load.kind,
)
def test_every_kind_of_load_gives_a_sample(load: Load, tmp_path: Path) -> None:
    cores = os.sched_getaffinity(0)

    (samples,) = measure_pair([Side(load)], tmp_path, paired.QUICK)

    assert samples[0].cpu_us > 0
    assert samples[0].peak_mib > 10
    assert os.sched_getaffinity(0) == cores
    assert list(tmp_path.iterdir()) == []


@needs_linux
@pytest.mark.real
@pytest.mark.slow
def test_a_side_that_imports_another_tree_is_refused(tmp_path: Path) -> None:
    with pytest.raises(BenchmarkError, match=f"imported Fusee from .*, not {tmp_path}"):
        measure_pair([Side(Load(), tree=tmp_path)], tmp_path, paired.QUICK)


@pytest.mark.real
def test_a_worker_that_cannot_start_is_reported_with_its_error(tmp_path: Path) -> None:
    (tmp_path / "fusee.py").write_text("raise SystemExit('this tree is broken')")

    with (
        closing(Deployment(tmp_path, tmp_path, is_replicated=False)) as deployment,
        pytest.raises(BenchmarkError, match="this tree is broken"),
    ):
        deployment.start()


@pytest.mark.real
@pytest.mark.slow
def test_every_elapsed_measure_gives_a_figure(tmp_path: Path) -> None:
    with closing(Deployment(ROOT, tmp_path, is_replicated=True)) as deployment:
        deployment.start()
        first = {worker.pid for worker in deployment.workers}

        figures = [ratio.sample(deployment, ratios.QUICK) for ratio in RATIOS.values()]

        assert min(figures) > 0
        assert len(first - {worker.pid for worker in deployment.workers}) == 1, "one was killed"
