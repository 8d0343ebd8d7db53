"""`.ci/run` and `make check` run the stages that cover a change, and remember each pass."""

import json
import os
import re
import shutil
import subprocess
import sys

import pytest

from ci.changes import LAST_RELEASE
from tests.support.children import ROOT

pytestmark = pytest.mark.real

TABLE = """
from ci.stage import Stage

def stage(name, minutes, paths, **more):
    return Stage(name, minutes, f"./check {name}", paths, **more)

ON_REQUEST = (stage("nightly", 600, ""),)
SETUP = stage("setup", 1, "")
ALWAYS = (stage("test", 7, "fusee"), stage("demo", 1, "fusee"))
STAGES = (
    *ALWAYS,
    stage("processes", 6, "fusee", reads="tests/real/test_kills.py"),
    stage("go", 2, "go", tools="go .venv-go"),
    stage("seeds", 3, "sim", is_repeatable=False),
    stage("manual", 1, "*.md"),
    stage("long", 60, "fusee/vr"),
)
"""
ALL = ["setup", "test", "demo", "processes", "go", "seeds", "manual", "long"]
CHECK = """#!/bin/sh
mkdir build/lock || echo "two stages run at once"
seq -f "$1: line %g" 100
rmdir build/lock
eval "$DURING"
case " $FAILING " in *" $1 "*) echo "$1: the reason" >&2; exit 7 ;; esac
"""


class Checkout:
    """A repository with the real `.ci/run` and Makefile, and stages that only print 100 lines."""

    def __init__(self, place):
        self.place = place
        shutil.copytree(ROOT / ".ci", place / ".ci")
        for path in (".gitignore", "Makefile", "pyproject.toml"):
            shutil.copy(ROOT / path, place)
        for path in re.findall(r"\S+\.mk", (ROOT / "Makefile").read_text()):
            self.write(path, "")
        self.write(".ci/ci/stages.py", TABLE)
        self.write("check", CHECK).chmod(0o755)
        self.write("tests/real/test_kills.py", "from tests.support import victim")
        self.write("tests/support/victim.py", 'COMMAND = ["python", "-m", "sim.swarm"]')
        for path in ("sim/swarm.py", "sim/bugs/log.py", "fusee/engine.py", "go/step.go"):
            self.write(path)
        self.install_go("echo go1.26")
        self.git("init", "--initial-branch=main")
        self.commit()

    def write(self, path, text=None):
        file = self.place / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(os.urandom(8).hex() if text is None else text)
        return file

    def install_go(self, script):
        self.write("build/bin/go", f"#!/bin/sh\n{script}").chmod(0o755)

    def git(self, *arguments):
        command = ["git", "-c", "user.name=Test", "-c", "user.email=test@example.com", *arguments]
        variables = {"PATH": os.environ["PATH"]}
        return subprocess.check_output(command, cwd=self.place, env=variables, text=True).strip()

    def commit(self, *paths):
        for path in paths:
            self.write(path)
        self.git("add", ".")
        self.git("commit", "--message=Change")

    def release(self):
        path = ".ci/ci/changes.py"
        head = self.git("rev-parse", "HEAD")
        self.write(path, (ROOT / path).read_text().replace(LAST_RELEASE, head))
        self.commit()

    def run(self, *arguments, program=".ci/run", **variables):
        path = os.pathsep.join([str(self.place / "build/bin"), os.environ["PATH"]])
        return subprocess.run(
            [program, *arguments],
            cwd=self.place,
            env={"PATH": path, "HOME": os.environ["HOME"], **variables},
            capture_output=True,
            text=True,
            check=False,
        )

    def check(self, *arguments, **variables):
        return self.run("check", *arguments, program="make", **variables)


@pytest.fixture
def checkout(tmp_path):
    return Checkout(tmp_path)


def started(done):
    return re.findall(r"^== (?!total)(\S+): ", done.stdout, re.M)


def test_all_runs_every_stage_alone_and_then_only_those_with_fresh_seeds(checkout):
    first, second = checkout.run("all"), checkout.run("all")

    assert (first.returncode, second.returncode) == (0, 0)
    assert started(first) == ALL
    assert "at once" not in first.stdout
    assert started(second) == ["setup", "seeds"]
    assert checkout.git("status", "--short") == ""


def test_all_resumes_with_the_stages_that_failed(checkout):
    first, second = checkout.run("all", FAILING="demo long"), checkout.run("all")

    assert (first.returncode, second.returncode) == (1, 0)
    assert started(second) == ["setup", "demo", "seeds", "long"]


def test_a_failure_outranks_an_earlier_pass_with_the_same_inputs(checkout):
    checkout.run("all")

    checkout.run("go", FAILING="go")

    assert started(checkout.run("all")) == ["setup", "go", "seeds"]


@pytest.mark.parametrize(
    ("change", "repeated"),
    [
        pytest.param(lambda it: it.write("go/step.go"), ["go"], id="an edit"),
        pytest.param(lambda it: it.write("go/new.go"), ["go"], id="a new file"),
        pytest.param(lambda it: (it.place / "go/step.go").unlink(), ["go"], id="a deletion"),
        pytest.param(lambda it: (it.place / "go/step.go").chmod(0o755), ["go"], id="a mode"),
        pytest.param(lambda it: it.install_go("echo go1.27"), ["go"], id="a tool"),
        pytest.param(lambda it: it.write(".venv-go/conda-meta/a-2.json"), ["go"], id="a package"),
        pytest.param(lambda it: it.write("tests/support/victim.py"), ["processes"], id="an import"),
        pytest.param(lambda it: it.write("sim/bugs/log.py"), ["processes"], id="a program"),
        pytest.param(lambda it: it.write("tests/conftest.py"), ["processes"], id="a conftest"),
        pytest.param(lambda it: it.write("tests/real/test_other.py"), [], id="another test"),
    ],
)
def test_a_change_repeats_the_stages_whose_inputs_have_it(checkout, change, repeated):
    checkout.run("all")

    change(checkout)

    assert [name for name in started(checkout.run("all"))[1:] if name != "seeds"] == repeated


def test_a_pass_of_some_tests_does_not_stand_for_all_of_them(checkout):
    checkout.run("all", PYTEST_ADDOPTS="-k torn")

    assert started(checkout.run("all")) == ALL


def test_a_pass_counts_for_no_version_of_a_file_that_changed_meanwhile(checkout):
    checkout.run("go", DURING='[ "$1" != go ] || echo edit >> go/step.go')
    after_edit = checkout.check("SINCE=HEAD", FAILING="go")

    assert started(after_edit) == ["setup", "go"]


def test_a_pass_counts_for_the_packages_that_the_stage_has_installed(checkout):
    install = '[ "$1" != go ] || { mkdir .venv-go; touch .venv-go/go_1.deb; }'

    checkout.run("all", DURING=install)

    assert started(checkout.run("all")) == ["setup", "seeds"]


def test_a_stage_whose_tool_is_missing_has_not_passed(checkout):
    checkout.run("all")
    checkout.install_go("exit 127")

    done = checkout.run("all")

    assert done.returncode == 1
    assert re.search(r"== go +NOT CHECKED: it needs go", done.stdout)


def test_a_stage_that_cannot_install_its_tool_has_not_passed(checkout):
    done = checkout.run("go", DURING='[ "$1" != go ] || exec .ci/missing Prometheus')

    assert done.returncode == 1
    assert "not checked: Prometheus" in done.stdout


def test_check_runs_the_covering_stages_with_the_quickest_first_and_resumes(checkout):
    checkout.write("fusee/engine.py")
    checkout.write("go/a new file.go")

    first, second = checkout.check(FAILING="processes"), checkout.check()

    assert (first.returncode, second.returncode) == (2, 0)
    assert started(first) == ["setup", "demo", "go", "processes", "test"]
    assert started(second) == ["setup", "processes"]


def test_check_covers_the_commits_that_the_upstream_branch_lacks(checkout):
    checkout.commit("fusee/engine.py")
    checkout.git("switch", "--create", "work", "--track", "main")

    checkout.commit("go/README.md")

    assert started(checkout.check()) == ["setup", "manual"]
    assert started(checkout.check("SINCE=main~")) == ["setup", "demo", "processes", "test"]


def test_a_plain_run_always_has_the_tests_and_the_demo(checkout):
    checkout.write("README.md")

    first, second = checkout.run(), checkout.run()

    assert started(first) == ["setup", "test", "demo", "manual"]
    assert started(second) == ["setup", "test", "demo"]


def test_a_clean_clone_checks_the_changes_since_the_last_release(checkout):
    checkout.commit("sim/swarm.py")
    checkout.release()
    checkout.commit("go/step.go")
    checkout.commit("README.md")

    done = checkout.run()

    assert "Checking the changes since the last release" in done.stderr
    assert started(done) == ["setup", "test", "demo", "go", "manual"]


def test_a_history_without_the_release_has_all_its_files_checked(checkout):
    done = checkout.run()

    assert "Checking all files" in done.stderr
    assert started(done) == ["setup", "test", "demo", "processes", "go", "seeds"]


def test_a_plain_run_ends_by_naming_the_stages_that_do_not_fit_and_passes(checkout):
    checkout.write("fusee/vr/normal.py")

    done, short = checkout.run(), checkout.run("--minutes=0", "--since=HEAD", PYTHON="other")

    assert (done.returncode, short.returncode) == (0, 0)
    assert started(done) == ["setup", "test", "demo", "processes"]
    assert done.stdout.endswith("did not fit: .ci/run long\n")
    assert short.stdout.endswith("did not fit: .ci/run processes long\n")


def test_a_named_stage_runs_after_the_setup_alone_although_it_has_passed(checkout):
    assert [started(checkout.run("long")) for _ in range(2)] == [["setup", "long"]] * 2


def test_the_matrix_has_each_covering_stage_with_its_tools(checkout):
    checkout.commit("go/step.go", "fusee/vr/normal.py")

    matrix = json.loads(checkout.run("--matrix", "--since=HEAD~").stdout)

    assert [job["stage"] for job in matrix] == ["test", "demo", "processes", "go", "long"]
    assert matrix[3]["tools"] == ["go", ".venv-go"]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [(["go", "s4"], "no stage 's4'; choose from: all, "), (["--since", "x"], "check --since")],
)
def test_a_wrong_argument_is_refused_before_any_stage(checkout, arguments, message):
    done = checkout.run(*arguments)

    assert (done.returncode, done.stdout) == (2, "")
    assert message in done.stderr


def test_the_end_of_a_failed_stage_is_repeated_after_the_last_stage(checkout):
    done = checkout.run("test", "go", "manual", FAILING="test go")

    end = done.stdout.partition("manual: line 100\n")[2]
    assert done.returncode == 1
    assert end.count(" FAILED with exit code 7 in ") == 2
    for name in ("test", "go"):
        assert f"{name}: line 100\n{name}: the reason\n" in end
        assert f"{name}: line 1\n" not in end


def test_a_stage_records_the_time_of_each_test(checkout):
    tests = "import time\ndef test_quick(): pass\ndef test_slow(): time.sleep(0.5)"
    checkout.write("build/test_times.py", tests)
    checkout.write(
        "build/pytest.ini", "[pytest]\naddopts = -p xdist -p tests.support.durations -n 2"
    )

    checkout.run(
        "go",
        DURING=f'[ "$1" != go ] || (cd build && {sys.executable} -m pytest test_times.py)',
        PYTHONPATH=str(ROOT),
        PYTEST_DISABLE_PLUGIN_AUTOLOAD="1",
    )

    lines = (checkout.place / "build/ci/times/go.tsv").read_text().splitlines()
    seconds = {test: float(time) for time, test in (line.split("\t") for line in lines)}
    assert len(lines) == 2
    assert seconds.keys() == {"test_times.py::test_slow", "test_times.py::test_quick"}
    assert seconds["test_times.py::test_slow"] >= 0.5


def test_the_times_of_a_stage_include_only_its_own_junit_reports(checkout):
    report = '<testsuite><testcase classname="sdk" name="{}" time="1.5"/></testsuite>'
    checkout.write("build/junit/old.xml", report.format("old"))
    checkout.write("build/new/whole.xml", report.format("new"))
    checkout.write("build/new/half.xml", report[:20])

    done = checkout.run("go", DURING='[ "$1" != go ] || cp build/new/* build/junit')

    assert done.returncode == 0, done.stderr
    assert (checkout.place / "build/ci/times/go.tsv").read_text() == "1.50\tsdk::new\n"
