"""The benchmarks run, say everything they must, and their verdicts follow from figures alone."""

from __future__ import annotations

import argparse
import asyncio
import json
import math
import subprocess
import sys
from pathlib import Path

import pytest

from bench import submit_switch
from bench.__main__ import MODULES, NAMES, run
from bench.chain import chain
from bench.machine import IN_MEMORY, NotADisk, check_disk, warning
from bench.open_load import lone_chain, run_lone_chain
from bench.raw import RawWrites, calibration_notes
from bench.rows import Limit, Row, checked, exit_code, failed_row, table
from bench.stats import gaps, p50, p99, unrest
from bench.switch_over import PATHS
from bench.watch import Watched
from fusee import Engine
from fusee.io.mounts import find_mount

ROOT = Path(__file__).parents[2]

ROWS = [
    "chain",
    "chain_memory",
    "many",
    "many_memory",
    "read_only",
    "second_load_0",
    "second_load_5000",
    "second_load_20000",
    "group_commit",
    "host_timer",
    "reopen",
    "reopen_parked",
    "storm",
    "open_stored",
    "stored_memory",
    "lists",
    "signal_stored",
    "store_beside",
    "store_cost",
    "submit_switch",
    "replicated_chain",
    "replicated_many",
    "replicated_slow_disk",
]
BOUNDS = {
    "chain": "ratio 0.95 to 1.2; writes a step >= 1",
    "chain_memory": "a step <= 10 µs",
    "many": "steps/s >= 50,000",
    "read_only": "flushes 1 to 1; control >= 3",
    "second_load_20000": (
        "chain p50 0.95 to 2 flushes; writes an iteration <= 1.1; load >= 19,000 /s"
    ),
    "group_commit": (
        "each over the one before >= 1.1; shortest wait >= 0.9 flushes; longest wait <= 2 flushes"
    ),
    "storm": "last <= 5 s late; <= 64 places from its turn",
    "open_stored": "<= 300 ms",
    "stored_memory": "memory <= 50 B; disk <= 400 B",
    "lists": "newest p50 <= 20 ms; status p50 <= 20 ms; attribute p50 <= 20 ms",
    "signal_stored": "p50 <= 2 ms",
    "store_beside": "computing <= 3 times; callbacks of 1 ms <= 3 times",
    "store_cost": "cost <= 15 %; load >= 60,000 steps/s",
    "reopen": ">= 200 MiB/s; linear within 0.8 to 1.25",
}


@pytest.mark.slow
@pytest.mark.real
@pytest.mark.serial
def test_a_quick_run_has_every_row(tmp_path: Path) -> None:
    file = tmp_path / "out" / "quick.json"
    before = set(ROOT.glob(".fusee-bench-*"))

    done = subprocess.run(
        [sys.executable, "-m", "bench", "--quick", "--json", file, "--dir", ROOT],
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=False,
    )

    assert file.exists(), done.stderr
    found = json.loads(file.read_bytes())
    rows = {row["name"]: row for row in found["rows"]}
    assert {name: row["problem"] for name, row in rows.items() if row["problem"]} == {}
    assert list(rows) == ROWS
    for row in rows.values():
        assert row["figures"], row
        assert all(math.isfinite(value) for value in row["figures"].values()), row
        assert row["measure"] in done.stdout
    for name, bounds in BOUNDS.items():
        limits = [Limit(**limit) for limit in rows[name]["limits"]]
        assert "; ".join(map(str, limits)) == bounds
    # Whether the disk and the neighbours allow the bounds today is not for a test to say.
    missed = any(row["verdict"] in ("NOT REACHED", "DISTURBED") for row in rows.values())
    assert done.returncode == int(missed), done.stderr
    assert found["machine"]["raw_p50_us"] > 0
    # Counts do not depend on how busy the machine is.
    assert rows["read_only"]["verdict"] == "reached"
    assert rows["chain"]["figures"]["writes_a_step"] >= 1
    assert set(ROOT.glob(".fusee-bench-*")) <= before, "a run leaves nothing behind"


def row_of(**figures: float) -> Row:
    limits = [
        Limit("ratio", "ratio", at_most=1.2),
        Limit("rate", "rate", at_least=50_000, unit="steps/s"),
    ]
    return Row("planted", "planted", "1", figures, limits)


@pytest.mark.parametrize(
    ("figures", "verdict"),
    [
        ({"ratio": 1.2, "rate": 50_000}, "reached"),
        ({"ratio": 1.1, "rate": 90_000}, "reached"),
        ({"ratio": 1.2001, "rate": 50_000}, "NOT REACHED"),
        ({"ratio": 1.1, "rate": 49_999}, "NOT REACHED"),
        ({"ratio": 1.1}, "NOT REACHED"),
        ({"ratio": math.nan, "rate": 50_000}, "NOT REACHED"),
        ({"ratio": 1.1, "rate": math.inf}, "NOT REACHED"),
    ],
)
def test_a_verdict_follows_from_the_figures(figures: dict[str, float], verdict: str) -> None:
    row = row_of(**figures)
    assert row.verdict == verdict
    assert exit_code([row]) == int(verdict != "reached")
    assert verdict in table([row])


def test_a_ratio_to_a_disturbed_floor_is_no_pass() -> None:
    calm = row_of(ratio=1.1, rate=60_000, raw_unrest=1.3)
    busy = row_of(ratio=1.0, rate=60_000, raw_unrest=40.0)
    assert (calm.verdict, exit_code([calm])) == ("reached", 0)
    assert (busy.verdict, exit_code([busy])) == ("DISTURBED", 1)
    assert unrest([80.0] * 99 + [4000.0]) == 1
    assert unrest([80.0] * 40 + [4000.0] * 60) == 50


def test_a_row_without_bounds_is_reported_and_one_that_broke_fails_the_run() -> None:
    reported = Row("reported", "some figure", "7 µs", {"figure": 7.0})
    broken = failed_row("broken", "Traceback\nKeyError: 'x'")
    assert reported.verdict == "reported"
    assert exit_code([reported]) == 0
    assert broken.verdict == "FAILED"
    assert exit_code([reported, broken]) == 1
    assert "KeyError" in table([reported, broken])


def test_the_table_says_which_of_several_bounds_was_missed() -> None:
    text = table([row_of(ratio=1.5, rate=60_000)])
    assert "missed: ratio <= 1.2" in text
    assert "missed: rate" not in text


def test_a_module_that_breaks_takes_no_other_with_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.chdir(ROOT)
    rows = {"chain": [Row("chain", "chain", "1.0", {"ratio": 1.0})]}

    def child(name: str, place: Path, *, quick: bool) -> list[Row]:
        return rows.get(name) or [failed_row(name, "it broke")]

    monkeypatch.setattr("bench.__main__.run_child", child)
    file = tmp_path / "latest.json"
    options = argparse.Namespace(only=["many", "chain"], quick=True, json=file)
    assert run(options, tmp_path) == 1
    said = json.loads(file.read_bytes())["rows"]
    assert [(row["name"], row["verdict"]) for row in said] == [
        ("many", "FAILED"),
        ("chain", "reported"),
    ]
    assert "it broke" in capsys.readouterr().out


def test_memory_is_refused_with_what_to_do() -> None:
    memory = Path("/dev/shm")
    if not memory.is_dir() or find_mount(memory).fs_type not in IN_MEMORY:
        pytest.skip("no file system in memory here")
    with pytest.raises(NotADisk, match="--dir"):
        check_disk(memory)


def test_a_busy_machine_is_warned_of() -> None:
    assert warning(0.01, 0.1) == ""
    assert "Ratios lie" in warning(0.4, 0.1)
    assert "Ratios lie" in warning(0.0, 64.0 * 64)


def test_a_calibration_that_a_neighbour_spoiled_is_said() -> None:
    assert calibration_notes(95_000, [90_000, 100_000]) == []
    (note,) = calibration_notes(400_000, [90_000, 100_000])
    assert "400 µs" in note


def test_raw_writes_are_timed_one_by_one(tmp_path: Path) -> None:
    with RawWrites(tmp_path) as raw:
        took = raw.write(5)
        assert len(took) == 5
        assert min(took) > 0
        assert raw.method
    assert list(tmp_path.iterdir()) == []


@pytest.mark.stays("how many batches a run takes")
def test_the_counters_of_an_engine_see_every_record_and_every_write(tmp_path: Path) -> None:
    steps = 5

    async def main() -> None:
        watched = Watched(tmp_path / "engine", [chain])
        async with watched.engine as engine:
            watched.node.reset()
            batches, written = watched.device.batches, watched.node.batches_written
            await engine.run(chain, "one", steps)
            batches = watched.device.batches - batches
            assert batches == watched.node.batches_written - written == steps + 1
            # Started, and for each step that it was scheduled and completed, and the end.
            assert watched.node.records() == 1 + 2 * steps + 1
            assert len(watched.node.waits_ns) == len(watched.node.groups)
            assert min(watched.node.waits_ns) > 0
        assert watched.device.seals >= 1, "closing seals"

    asyncio.run(main())


def test_a_chain_whose_time_is_over_before_its_first_step_still_has_a_figure() -> None:
    async def main() -> list[int]:
        async with Engine.open(":memory:", workflows=[lone_chain]) as engine:
            return await run_lone_chain(engine, "late", 0.0)

    assert p50(gaps(asyncio.run(main()))) > 0


@pytest.mark.parametrize(("path", "yields"), [path[1:] for path in PATHS])
def test_a_write_that_outlasts_its_measurement_is_a_cycle_all_the_same(
    path: str, yields: str
) -> None:
    cycles_us, turns_a_second = asyncio.run(submit_switch.run(1000, path, yields, 4, 100, 0.0))

    assert len(cycles_us) == 1
    assert cycles_us[0] >= 1000
    assert turns_a_second > 0


def test_statistics() -> None:
    assert p50([3, 1, 2]) == 2
    assert p99(list(range(1000))) == 990
    assert math.isnan(p50([]))
    assert math.isnan(p99([]))


def test_every_module_is_there() -> None:
    for name in NAMES:
        assert (ROOT / (MODULES[name].replace(".", "/") + ".py")).is_file()


def test_a_figure_without_samples_fails_its_row_by_name() -> None:
    assert checked(row_of(ratio=p50([]))).problem == "no samples for ratio"
    assert checked(row_of(ratio=1.0)) == row_of(ratio=1.0)
