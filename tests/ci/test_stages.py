"""The table of stages covers every file, and each stage's inputs have all that it imports."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from ci.changes import LAST_RELEASE, list_files
from ci.commands.__main__ import COMMANDS
from ci.commands.shell import both, in_order, in_parallel, inside
from ci.inputs import Inputs
from ci.plan import expect_minutes, find_covering, order_by_priority
from ci.stage import matches
from ci.stages import ALWAYS, ON_REQUEST, STAGES
from ci.tools import PROGRAMS, is_folder
from tests.support.children import ROOT
from tests.support.release import PREVIOUS_RELEASE

pytestmark = pytest.mark.style

FILES = list_files()
BY_NAME = {stage.name: stage for stage in STAGES}


def selected(path):
    return [stage.name for stage in find_covering(STAGES, {path: 0})]


def uncovered(paths):
    return [path for path in paths if not any(stage.covers(path) for stage in STAGES)]


def test_each_tracked_file_selects_a_stage():
    assert len(FILES) > 5000
    assert uncovered([*FILES, "swift/Package.swift"]) == ["swift/Package.swift"]


def test_each_pattern_matches_a_file():
    patterns = {word.lstrip("!") for one in STAGES for word in f"{one.paths} {one.reads}".split()}

    assert [one for one in patterns if not any(matches(one, path) for path in FILES)] == []


def test_each_tool_is_known_and_each_name_is_used_once():
    tools = {tool for stage in STAGES for tool in stage.tools.split()}

    assert [tool for tool in tools if tool not in PROGRAMS and not is_folder(tool)] == []
    assert len(BY_NAME) == len(STAGES)


@pytest.mark.real
def test_each_command_is_valid_and_make_has_a_rule_for_each_target_in_it():
    commands = "\n".join([*(one.command for one in (*STAGES, *ON_REQUEST)), *COMMANDS.values()])
    calls = re.findall(r"(?<![\w-])make ([^&'\n]+)", commands)
    targets = {word for call in calls for word in call.split() if not word.startswith("--")}

    subprocess.run(["bash", "-n"], input=commands, text=True, check=True)
    done = subprocess.run(["make", "-n", *targets], cwd=ROOT, capture_output=True, check=False)

    assert len(targets) > 20
    assert done.returncode == 0, done.stderr


@pytest.mark.real
@pytest.mark.parametrize(
    ("command", "output", "has_passed"),
    [
        (in_order("echo a", "false", "echo b"), "a", False),
        (both("false", "echo b"), "b", False),
        (both("echo a", "false"), "a", False),
        (in_order(both("echo a", "echo b"), "echo c"), "a b c", True),
        (in_parallel(1, "false", "echo 'a'"), "a", False),
        (in_parallel(2, in_order("echo a", "echo b"), "true"), "a b", True),
        (in_order(inside(".ci", "ls run"), "ls Makefile"), "run Makefile", True),
    ],
)
def test_a_combined_command_fails_if_a_part_does(command, output, has_passed):
    done = subprocess.run(["bash", "-c", command], cwd=ROOT, capture_output=True, check=False)

    assert (done.stdout.decode().split(), done.returncode == 0) == (output.split(), has_passed)


@pytest.mark.real
def test_the_help_shows_at_most_30_targets_and_each_of_the_readme():
    text = subprocess.check_output(["make", "help"], cwd=ROOT, text=True)
    shown = re.findall(r"(?m)^  make (\S+)", text)

    named = re.findall(r"(?:`|    )make ([a-z-]+)", (ROOT / "README.md").read_text())

    assert len(shown) <= 30
    assert {"test", "demo"} <= set(named) <= set(shown)


def test_a_page_selects_only_the_checks_of_pages_within_five_minutes():
    of_pages = ("manual", "start", "helm", "java-spring", "node-frameworks")

    for page in (path for path in FILES if path.endswith(".md")):
        names = selected(page)

        assert names[0] == "manual"
        assert [name for name in names if not name.startswith(of_pages)] == []
        assert sum(BY_NAME[name].minutes for name in names) <= 5, page


def test_each_test_file_that_names_a_page_has_the_mark_manual():
    tests = [path for path in FILES if re.fullmatch(r"tests/(.*/)?test_\w+\.py", path)]
    texts = {path: (ROOT / path).read_text() for path in tests if not path.startswith("tests/ci/")}

    readers = [path for path, text in texts.items() if re.search(r'\.md"\)?\.read_text', text)]

    assert len(readers) > 10
    assert [path for path in readers if "mark.manual" not in texts[path]] == []


@pytest.mark.parametrize(
    ("path", "included", "excluded"),
    [
        ("fusee/vr/normal.py", "processes compat group-seeds bugs tla", "go ansible manual"),
        ("fusee/executor/__init__.py", "processes compat slow-engine", "tla java"),
        ("fusee/host/session.py", "typescript go java rust released-sdks", "tla floors"),
        ("go/step.go", "go go-slow api-go go-libraries", "test processes java"),
        ("ansible/README.md", "manual", "ansible test"),
    ],
)
def test_a_file_selects_the_stages_of_its_part(path, included, excluded):
    assert set(included.split()) <= set(selected(path))
    assert set(excluded.split()).isdisjoint(selected(path))


def test_real_processes_and_compatibility_come_first():
    covering = find_covering(STAGES[len(ALWAYS) :], {"fusee/vr/normal.py": 0})

    names = [stage.name for stage in order_by_priority(STAGES, covering, 50)]

    assert names[:4] == ["processes", "compat", "api-python", "addons"]


def test_the_stages_of_the_newest_commit_get_their_time_before_those_of_older_ones():
    covering = find_covering(STAGES, {"fusee/vr/normal.py": 1, "tla/Membership.tla": 0})

    names = [stage.name for stage in order_by_priority(STAGES, covering, 25)]

    assert names.index("processes") < names.index("tla") < names.index("bugs")


def test_a_slow_machine_gets_more_time_for_a_stage_and_a_fast_one_no_less():
    stage = ALWAYS[0]._replace(minutes=10)

    assert [expect_minutes(stage, elapsed, usual=20) for elapsed in (10, 20, 40)] == [12, 12, 24]


def test_the_last_release_is_that_of_the_compatibility_tests():
    assert LAST_RELEASE == PREVIOUS_RELEASE


@pytest.mark.real
@pytest.mark.parametrize(
    ("name", "module"),
    [
        ("demo", "examples.checkout.__main__"),
        ("go", "conformance.checker"),
        ("compat", "tests.compat.test_stored_formats"),
    ],
)
def test_the_inputs_of_a_stage_have_each_module_that_python_really_imports(name, module):
    files = "(getattr(one, '__file__', None) or '/' for one in list(sys.modules.values()))"
    program = f"import sys, {module}; print(*{files}, sep='\\n')"

    output = subprocess.check_output([sys.executable, "-c", program], cwd=ROOT, text=True)

    paths = [Path(line) for line in output.splitlines()]
    imported = {str(path.relative_to(ROOT)) for path in paths if path.is_relative_to(ROOT)}
    assert "fusee/base/errors.py" in imported
    assert (imported & set(FILES)) - set(Inputs(FILES).of(BY_NAME[name])) == set()
