"""The runner: finds, shrinks, reports, and never mistakes a lost worker for a clean seed."""

from __future__ import annotations

import json
import re
import shlex
import sys
from pathlib import Path

import pytest

import sim.levels
from sim.runner import HASH_SEED
from sim.swarm import CLEAN, FAILED, USAGE, main
from tests.sim import tiny_level

LEVEL = "tests.sim.tiny_level"
pytestmark = pytest.mark.real


def swarm(capsys, workload: str, *more: str, seeds: str = "0:20") -> tuple[int, str]:
    command = f"--seeds {seeds} --level {LEVEL} --workload {workload} --jobs 2"
    code = main([*shlex.split(command), *more])
    return code, capsys.readouterr().out


def test_a_clean_campaign_says_what_it_did(capsys, tmp_path):
    code, out = swarm(capsys, "clean", "--json", str(tmp_path / "out.json"))

    assert code == CLEAN
    said = (
        r"20 seeds  clean 20  [\d,]+ seeds/h/core  crashes 60  recoveries 60"
        r"  faults: lost 20 rot 20 torn 20"
    )
    assert re.search(said, out)
    summary = json.loads((tmp_path / "out.json").read_text())
    assert summary["verdicts"] == {"clean": 20}
    assert summary["work"]["commits"]["histogram"] == {"8-15": 20}
    assert summary["marks"] == {"even": 10, "odd": 10}


def test_a_violation_is_shrunk_to_a_command_that_shows_it_again(capsys):
    code, out = swarm(capsys, "broken")

    assert code == FAILED
    assert "seed 5: violation\n  acknowledged start of a/1 is lost\n  and one more\n" in out
    assert "the last 40 events:" in out
    first, last = re.findall(r"replay: python -m sim.swarm (.+)", out)
    assert "--without" not in first
    assert "--without rot,torn" in last
    assert "--clients 2" in last
    assert int(re.search(r"--events (\d+)", last).group(1)) in range(37, 40)

    assert main([*shlex.split(last), "--no-shrink"]) == FAILED
    assert "acknowledged start of a/1 is lost" in capsys.readouterr().out


@pytest.mark.slow
@pytest.mark.parametrize(
    ("workload", "said"),
    [
        ("dies", "seed 5: crashed\n  the process of this seed died by signal 9"),
        ("exits", "seed 5: crashed\n  the process of this seed ended with code 3"),
        ("hangs", "seed 5: stuck\n  this seed hangs: no outcome after 5 s"),
        ("raises", "seed 5: crashed\n  ZeroDivisionError: of our own code"),
    ],
)
def test_a_worker_that_is_lost_is_a_finding_and_the_other_seeds_are_run(capsys, workload, said):
    limit = ["--seed-seconds", "5"] if workload == "hangs" else []
    code, out = swarm(capsys, workload, *limit, "--failures", "3", "--no-shrink")

    assert code == FAILED
    assert said in out
    assert "20 seeds  clean 19 " in out
    if workload == "hangs":
        assert "in run_seed" in out, "where it hangs"
    if workload == "exits":
        assert "last words" in out


@pytest.mark.parametrize("first", [0, 4])
def test_a_trace_that_depends_on_the_hash_seed_is_a_violation(capsys, first):
    code, out = swarm(capsys, "leaks", seeds=f"{first}:20")

    assert code == FAILED
    assert f"seed {first}: violation\n  not deterministic: trace hash" in out


def test_each_python_reruns_the_seeds_and_one_that_differs_is_named(capsys, tmp_path):
    same = tmp_path / "same"  # It takes the first worker's hash seed, so nothing leaks.
    same.write_text(f'#!/bin/sh\nPYTHONHASHSEED={HASH_SEED} exec "{sys.executable}" "$@"\n')
    same.chmod(0o755)
    pythons = [f"--recheck-python={python}" for python in (same, sys.executable)]

    code, out = swarm(capsys, "leaks", *pythons, "--failures=9", f"--json={tmp_path}/out.json")

    assert code == FAILED
    assert f" on {sys.executable}\n" in out
    assert f" on {same}\n" not in out
    assert json.loads((tmp_path / "out.json").read_text())["counters"]["rechecked"] == 2


def test_a_long_campaign_that_misses_a_mark_fails_and_names_it(capsys):
    code, out = swarm(capsys, "unmarked", seeds="0:10000")

    assert code == FAILED
    assert "mark never reached: odd" in out
    assert "mark never reached: even" not in out


def test_a_campaign_of_idle_seeds_fails(capsys):
    code, out = swarm(capsys, "idle", seeds="0:1000")

    assert code == FAILED
    assert "idle seeds: commits: half of the seeds did at most 0, the floor is 5" in out


def test_a_reduced_campaign_is_not_judged_by_its_marks(capsys):
    code, _ = swarm(capsys, "idle", "--without", "torn", seeds="0:1000")

    assert code == CLEAN


def test_fresh_seeds_begin_where_they_say_and_end_in_time(capsys):
    code, out = swarm(capsys, "clean", "--minutes", "0.02", seeds="fresh")

    assert code == CLEAN
    assert re.match(r"seeds from \d+ on\n", out)


@pytest.mark.slow
def test_a_seed_that_hangs_when_the_time_is_up_is_reported(capsys):
    more = ["--minutes", "0.001", "--seed-seconds", "1", "--jobs", "1", "--no-shrink"]
    code, out = swarm(capsys, "hangs", *more, seeds="5:9")

    assert code == FAILED
    assert "seed 5: stuck" in out


@pytest.fixture
def odd_levels(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Write the package `odd`, with levels that fail, cannot be imported, or cannot run here."""
    head = f"from {LEVEL} import *\nfrom sim.unsupported import *\ndef run_seed(seed, options): "
    package = tmp_path / "odd"
    package.mkdir()
    (package / "failing.py").write_text(head + "1 / 0")
    (package / "lacking.py").write_text(head + "raise UnsupportedPython('it has no VFS')")
    (package / "unimportable.py").write_text("raise ImportError('a name has moved')")
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=":")


@pytest.mark.usefixtures("odd_levels")
@pytest.mark.parametrize(
    ("first", "code", "said"),
    [
        ("odd.failing", FAILED, r"FAILED, 1 seeds; seed \d+: crashed"),
        ("odd.unimportable", FAILED, r"FAILED to run: ImportError\('a name has moved'\)"),
        ("odd.lacking", CLEAN, "not run: it has no VFS"),
    ],
)
def test_no_level_keeps_the_next_from_its_seeds(capsys, monkeypatch, first, code, said):
    monkeypatch.setattr(sim.levels, "names", lambda: [first, LEVEL])
    command = "--level all --seeds fresh --minutes 0.001 --jobs 1 --no-shrink"

    assert main(shlex.split(command)) == code
    summary = rf"\n{first}: {said}\n{LEVEL}: clean, [1-9][\d,]* seeds\n$"
    assert re.search(summary, capsys.readouterr().out)


@pytest.mark.usefixtures("odd_levels")
def test_a_single_level_that_this_python_cannot_run_does_not_pass(capsys):
    assert main(["--level", "odd.lacking", "--seeds", "1", "--jobs", "1"]) == USAGE
    assert "it has no VFS" in capsys.readouterr().err


def test_every_module_of_the_levels_gets_its_share_of_the_time_that_is_left(monkeypatch):
    folder = Path(sim.levels.__path__[0])
    modules = {path.relative_to(folder).with_suffix("").parts for path in folder.rglob("[!_]*.py")}
    shares: dict[tuple[str, ...], float] = {}

    def end_at_once(given):
        shares[(given.level, given.mode) if given.mode else (given.level,)] = given.minutes
        return CLEAN, "clean"

    monkeypatch.setattr("sim.swarm.try_level", end_at_once)

    assert main(["--level", "all", "--seeds", "fresh", "--minutes", "600"]) == CLEAN
    assert set(shares) == modules
    expected = [600 / (len(modules) - done) for done in range(len(modules))]
    assert list(shares.values()) == pytest.approx(expected, rel=0.01)


@pytest.mark.slow
def test_the_command_that_a_failure_prints_runs_the_seed_in_the_same_mode(capsys, tmp_path):
    once = ["--jobs=1", "--recheck=0", "--no-shrink"]
    timing_out = ["--level=queues", "--mode=server", "--seeds=4", "--seed-seconds=0.001"]
    assert main([*timing_out, *once]) == FAILED
    (replay,) = re.findall(r"replay: python -m sim.swarm (.+)", capsys.readouterr().out)

    assert main([*shlex.split(replay), *once, f"--json={tmp_path}/out.json"]) == CLEAN

    summary = json.loads((tmp_path / "out.json").read_text())
    assert summary["mode"] == "server"
    assert summary["counters"]["grants"] > 0, "only a server grants leases"


@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        ("--seeds x", "two numbers as in 0:1000, or fresh"),
        ("--seeds 5:5", "from a number up to a larger one"),
        ("--seeds fresh", "has no end: say for how many --minutes"),
        ("--seeds 1 --level nothing", "--level nothing: there is"),
        ("--seeds fresh --level all", "has no end: say for how many --minutes"),
        ("--seeds 1 --level all --events 0", "--events needs one level, not --level all"),
        ("--seeds 1 --level all --mode group", "--mode needs one level, not --level all"),
        ("--seeds 1 --level byte --mode group", "--mode group: level byte has no --mode"),
        ("--seeds 1 --level schedules --mode server", "level schedules has standalone, group"),
        ("--seeds 1 --without smoke", "level tiny has lost, rot, torn"),
        ("--seeds 1 --workload shop", "level tiny has ['clean', "),
        ("--seeds 1 --bug none", "there is no bug 'none'"),
        ("--seeds 1 --clients 0", "--clients 0: at least 1"),
        ("--seeds 1 --events -1", "--events -1: at least 0"),
        ("--seeds 1 --minutes nan", "--minutes nan: more than 0"),
        ("--seeds 1 --minutes -1", "--minutes -1.0: more than 0"),
        ("--seeds 1 --json /nowhere/found.json", "/nowhere/found.json: there is no such"),
        ("--seeds 1 --recheck-python /nowhere", "--recheck-python /nowhere: there is no such"),
        ("--seeds 1 --jobs 0", "--jobs, --failures and --seed-seconds are at least 1"),
    ],
)
def test_a_bad_command_line_says_what_is_wrong(capsys, arguments, said):
    level = [] if "--level" in arguments else ["--level", LEVEL]

    assert main([*shlex.split(arguments), *level]) == USAGE
    assert said in capsys.readouterr().err


def test_an_argument_that_is_not_known_is_refused(capsys):
    with pytest.raises(SystemExit) as ended:
        main(["--seeds", "1", "--smoke"])
    assert ended.value.code == USAGE


def test_the_tiny_level_can_do_what_the_tests_ask_for():
    assert tiny_level.run_seed(1, tiny_level.Options()).is_clean
