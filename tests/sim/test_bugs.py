"""The deliberate bugs: each fits the product of today, and each is caught."""

from __future__ import annotations

import subprocess
import sys
from dataclasses import replace
from importlib import import_module

import pytest

import sim.bug_injection
import sim.bug_table
import sim.bugs
import sim.levels
import sim.scenarios
from sim.bug_table import Row, notice, play_scenario, seeds_to_catch, table, verdict_of
from sim.bugs import Bug
from sim.files import vfs
from tests.support.unsupported import skipped_if_not_here

BUGS = sim.bugs.names()
CHECKERS = sim.bugs.names(checkers=True)
LEVELS = sim.levels.combinations()
TOY = Bug(
    name="toy",
    description="A toy.",
    module="tests.sim.toy",
    level="byte",
    scenario="new_logs_are_empty",
    fragment="return 1",
    instead="return 2",
)
SOURCE = """\
class A:
    @staticmethod
    def f() -> int:
        return 1


def g() -> int:
    return 0
"""


def level_of(bug: Bug) -> tuple[str, str | None]:
    return bug.level, sim.levels.choose_mode(bug.level, bug.mode)


@pytest.mark.parametrize("name", BUGS + CHECKERS)
def test_every_bug_fits_the_product(name):
    bug = sim.bugs.load(name)

    sim.bug_injection.check_fits(bug)
    assert bug.scenario in sim.scenarios.names()
    assert level_of(bug) in LEVELS
    assert bug.description.endswith(".")


@pytest.mark.parametrize("name", CHECKERS)
def test_every_bug_of_a_checker_says_how_it_is_noticed(name):
    noticed = sim.bugs.load(name).noticed

    assert noticed == "violation" or noticed.removeprefix("canary:") in BUGS


@pytest.mark.slow
@pytest.mark.parametrize(("level", "mode"), LEVELS)
def test_a_level_runs_the_code_that_its_bugs_are_in(level, mode):
    code = f"import sys, sim.levels; sim.levels.load({level!r}, {mode!r}); print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", code], text=True).split()

    bugs = [bug for bug in map(sim.bugs.load, BUGS) if level_of(bug) == (level, mode)]
    assert [bug.name for bug in bugs if bug.module not in loaded] == []


def test_there_are_enough_bugs():
    assert len(BUGS) >= 25
    assert len({sim.bugs.load(name).module for name in BUGS}) >= 15


def test_a_fragment_is_replaced():
    assert "return 2" in sim.bug_injection.changed_source(TOY, SOURCE, "toy.py")


@pytest.mark.parametrize(("fragment", "count"), [("return 5", 0), ("return", 2)])
def test_a_fragment_that_does_not_match_once_names_the_file(fragment, count):
    said = f"bug toy: the fragment matches {count} times in toy.py"
    with pytest.raises(sim.bug_injection.BugDoesNotFit, match=said):
        sim.bug_injection.changed_source(replace(TOY, fragment=fragment), SOURCE, "toy.py")


def test_a_function_is_replaced_with_its_decorators():
    bug = replace(TOY, function="A.f", instead="\ndef f(self) -> int:\n    return 7\n")
    namespace: dict = {}

    changed = sim.bug_injection.changed_source(bug, SOURCE, "toy.py")

    exec(compile(changed, "toy.py", "exec"), namespace)
    assert "staticmethod" not in changed
    assert namespace["A"]().f() == 7
    assert namespace["g"]() == 0


def test_a_function_that_is_not_there_names_the_file():
    with pytest.raises(
        sim.bug_injection.BugDoesNotFit, match=r"the function A.h is defined 0 times in toy.py"
    ):
        sim.bug_injection.changed_source(replace(TOY, function="A.h"), SOURCE, "toy.py")


def test_a_bug_that_comes_too_late_is_refused():
    with pytest.raises(sim.bug_injection.BugDoesNotFit, match="is imported already"):
        sim.bug_injection.install(replace(TOY, module="sim.bug_injection"))


def test_a_bug_for_no_module_is_refused():
    with pytest.raises(sim.bug_injection.BugDoesNotFit, match=r"there is no module fusee\.nothing"):
        sim.bug_injection.check_fits(replace(TOY, module="fusee.nothing"))


def test_a_bug_that_does_not_compile_is_refused():
    bug = replace(TOY, module="fusee.base.checksum", fragment="def hash128(", instead="def (")
    with pytest.raises(sim.bug_injection.BugDoesNotFit, match="does not compile"):
        sim.bug_injection.check_fits(bug)


def test_no_bug_has_the_name_of_another(monkeypatch):
    monkeypatch.setattr("sim.bugs.log.BUGS", (TOY, replace(TOY, instead="return 3")))

    with pytest.raises(ValueError, match="two bugs have the name toy"):
        sim.bugs.by_name.__wrapped__()


def test_each_bug_is_listed_under_the_package_that_it_changes():
    for bug in map(sim.bugs.load, BUGS):
        assert bug in import_module(f"sim.bugs.{bug.module.split('.')[1]}").BUGS, bug.name


def test_an_unknown_bug_is_refused():
    with pytest.raises(sim.bugs.UnknownBug, match="there is no bug 'nobody'"):
        sim.bugs.load("nobody")


def test_a_bug_that_fails_by_its_own_text_is_not_caught():
    assert verdict_of(1, "the engine stopped: AssertionError('one outcome')") == "caught"
    assert "outdated" in verdict_of(1, "the engine stopped: TypeError('f() missing 1 argument')")


def test_a_bug_counts_as_caught_only_by_all_that_was_tried():
    assert Row(TOY, "caught").is_caught
    assert not Row(TOY, "missed").is_caught
    assert Row(TOY, "caught", [5, None, 9]).is_caught
    assert Row(TOY, "caught", [5, None, 9]).median == 9
    assert not Row(TOY, "caught", [None]).is_caught
    assert Row(replace(TOY, equivalent="because"), "caught", [None]).is_caught
    assert "| toy | byte | caught | >50 | 0/1 |" in table([Row(TOY, "caught", [None], tried=50)])


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.parametrize("name", BUGS)
def test_every_bug_is_caught_by_its_scenario(name):
    bug = sim.bugs.load(name)
    if bug.level == "files":
        with skipped_if_not_here():
            vfs.check()

    assert play_scenario(bug.scenario, name) == "caught"


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.parametrize("name", CHECKERS)
def test_every_bug_of_a_checker_is_noticed(name):
    assert notice(sim.bugs.load(name)).startswith("noticed")


def declare_hang(monkeypatch: pytest.MonkeyPatch, bug: Bug) -> None:
    monkeypatch.setitem(sim.bugs.by_name(), bug.name, replace(bug, hangs="It loops for ever."))


@pytest.mark.real
def test_a_scenario_that_times_out_catches_only_a_bug_that_declares_a_hang(monkeypatch):
    bug = sim.bugs.load("payload_hash_not_checked")
    monkeypatch.setattr(sim.bug_table, "SCENARIO_S_MAX", 0)

    assert play_scenario(bug.scenario, bug.name).startswith("error: timed out")
    declare_hang(monkeypatch, bug)
    assert play_scenario(bug.scenario, bug.name) == "caught"


@pytest.mark.real
@pytest.mark.parametrize("noticed", ["violation", "canary:"])
def test_a_timeout_does_not_notice_the_bug_of_a_checker(monkeypatch, noticed):
    bug = next(bug for bug in map(sim.bugs.load, CHECKERS) if bug.noticed.startswith(noticed))
    monkeypatch.setattr(sim.bug_table, "SCENARIO_S_MAX", 0)

    assert notice(bug).startswith("unnoticed: error: timed out")


@pytest.mark.real
@pytest.mark.slow
def test_a_seed_that_times_out_catches_only_a_bug_that_declares_a_hang(monkeypatch, tmp_path):
    bug = replace(sim.bugs.load("payload_hash_not_checked"), level="odd.hanging")
    (tmp_path / "odd").mkdir()
    (tmp_path / "odd" / "hanging.py").write_text(
        f"import signal, sys, {bug.module}\n"
        "from tests.sim.tiny_level import Options, run_seed\n"
        "if '--bug' in sys.argv:\n"
        "    def run_seed(seed, options):\n"
        "        while True: signal.pause()\n"
    )
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=":")
    monkeypatch.setattr(sim.bug_table, "SEED_S_MAX", 0.1)

    said = "3 seeds timed out, and the bug does not declare a hang"
    assert seeds_to_catch(bug, 0, 100) == (None, said)
    assert seeds_to_catch(replace(bug, hangs="It loops for ever."), 0, 100)[0] == 1


def sim_command(*arguments: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", *arguments]
    return subprocess.run(command, capture_output=True, text=True, check=False)


@pytest.mark.real
@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        (("sim.bugs", "--only", "nobody"), "sim.bugs: there is no bug 'nobody'"),
        (("sim.bugs", "--level", "sky"), "--level sky: no such bug is of this level"),
        (("sim.bugs", "--level", "byte", "--mode", "group"), "no such bug is of this mode"),
        (("sim.bugs", "--starts", "0"), "--jobs and --starts are at least 1, --seeds 0"),
        (("sim.bugs", "--jobs", "0", "--seeds", "0"), "--jobs and --starts are at least 1"),
        (("sim.bugs", "--canary", "no_gate", "--seeds", "0"), "--seeds is at least 1"),
        (("sim.scenarios", "nothing"), "sim.scenarios: there is no 'nothing'"),
        (("sim.scenarios", "new_logs_are_empty", "--bug", "x"), "there is no bug 'x'"),
        (
            ("sim.scenarios", "new_logs_are_empty", "--bug", "message_does_not_wake_run"),
            "nothing imports fusee.engine.ops.message",
        ),
    ],
)
def test_a_bad_command_line_says_what_is_wrong(arguments, said):
    ended = sim_command(*arguments)

    assert ended.returncode == 2
    assert said in ended.stderr


@pytest.mark.real
def test_one_bug_from_the_command_line():
    ended = sim_command("sim.bugs", "--only", "fill_as_new_as_frames", "--seeds", "0")
    assert ended.returncode == 0
    assert "| fill_as_new_as_frames | byte | caught |" in ended.stdout


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.parametrize(
    ("bug", "seeds", "code", "said"),
    [
        ("payload_hash_not_checked", "500", 0, "caught after"),
        ("out_of_order_completion_counts", "3", 1, "not caught in 3 seeds"),
    ],
)
def test_a_canary_must_be_caught(bug, seeds, code, said):
    ended = sim_command("sim.bugs", "--canary", bug, "--seeds", seeds)

    assert ended.returncode == code
    assert said in ended.stdout
