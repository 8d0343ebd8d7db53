"""`.ci/run` chooses its stages by the latest changes and in rotation, and reports each failure."""

from __future__ import annotations

import os
import re
import runpy
import shutil
import subprocess
from pathlib import Path

import pytest

pytestmark = pytest.mark.real

ROOT = Path(__file__).parent.parent
TABLE = runpy.run_path(str(ROOT / ".ci/ci/stages.py"))
ALWAYS = [stage.name for stage in (TABLE["SETUP"], *TABLE["ALWAYS"])]
ROTATING = [stage.name for stage in TABLE["ROTATING"]]
STAGES = {stage.name: stage for stage in (TABLE["SETUP"], *TABLE["ALWAYS"], *TABLE["ROTATING"])}
SHORTEST = min(range(len(ROTATING)), key=lambda index: STAGES[ROTATING[index]].minutes)
MAKE = """
mkdir build || echo "two stages run at once"
seq -f "$1: line %g" 100
rmdir build
case " $FAILING " in *" $1 "*) echo "$1: the reason" >&2; exit 7 ;; esac
"""


class Checkout:
    """A repository with the real `.ci/run`, and a `make` that only prints 100 lines."""

    def __init__(self, place):
        self.place = place
        shutil.copytree(ROOT / ".ci", place / ".ci")
        shutil.copy(ROOT / ".gitignore", place)
        for name in ("make", "java", "setup", "alerts", "actionlint"):
            (place / ".ci" / name).write_text(f"#!/bin/sh\n{MAKE if name == 'make' else ''}")
            (place / ".ci" / name).chmod(0o755)
        self.git("init")
        self.commit(hour=0)
        self.commit(hour=10)

    def git(self, *arguments, **variables):
        command = ["git", "-c", "user.name=Test", "-c", "user.email=test@example.com", *arguments]
        variables |= {"PATH": os.environ["PATH"]}
        subprocess.run(command, cwd=self.place, env=variables, capture_output=True, check=True)

    def change(self, path):
        (self.place / path).parent.mkdir(parents=True, exist_ok=True)
        (self.place / path).write_text("changed")

    def commit(self, hour):
        self.git("add", ".")
        date = f"{1_800_000_000 + hour * 3600} +0000"
        self.git("commit", "--allow-empty", "--message=Change", GIT_COMMITTER_DATE=date)

    def run(self, *arguments, failing=""):
        scripts = self.place / ".ci"
        variables = os.environ | {"PATH": f"{scripts}:{os.environ['PATH']}", "FAILING": failing}
        command = [scripts / "run", *arguments]
        return subprocess.run(command, env=variables, capture_output=True, text=True, check=False)

    def share(self, *arguments):
        names = re.findall(r"^(\S+) +[\d.]+ min ", self.run("--list", *arguments).stdout, re.M)
        assert names[: len(ALWAYS)] == ALWAYS
        return names[len(ALWAYS) :]


@pytest.fixture
def checkout(tmp_path):
    return Checkout(tmp_path)


def started(done):
    return re.findall(r"^== (?!total)(\S+): ", done.stdout, re.M)


def test_all_runs_every_stage_once_and_alone(checkout):
    done = checkout.run("all")

    assert done.returncode == 0
    on_request = ["release", "rename", "kubernetes", "linearizable", "newest-agents"]
    assert started(done) == [*ALWAYS, *ROTATING, *on_request]
    assert "FAILED" not in done.stdout
    assert "at once" not in done.stdout
    for target in ("test", "docs", "tla", "test-real", "sim-fresh", "test-ansible", "test-s3"):
        assert done.stdout.count(f"\n{target}: line 100\n") == 1


def test_a_missing_tool_fails_its_stage_only_under_all(checkout):
    (checkout.place / ".ci/alerts").write_text("#!/bin/sh\n.ci/missing Prometheus")

    named, every = checkout.run("alerts"), checkout.run("all")

    assert (named.returncode, every.returncode) == (0, 1)
    assert "not checked: Prometheus" in named.stdout
    assert re.findall(r"^== (\S+) +FAILED", every.stdout, re.M) == ["alerts", "alerts"]


def test_a_plain_run_has_the_checks_of_every_change_and_the_share_that_it_lists(checkout):
    done = checkout.run()

    assert started(done) == ALWAYS + checkout.share()
    for target in (
        "test",
        "test-compat-quick",
        "sim-quick",
        "test-typescript",
        "test-real",
        "demo",
    ):
        assert ["make", target] in [STAGES[name].command.split()[:2] for name in ALWAYS]


@pytest.mark.parametrize("name", ["s3", "newest-agents"])
def test_a_named_stage_runs_after_the_setup_alone(checkout, name):
    assert started(checkout.run(name)) == ["setup", name]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [(["s3", "s4"], "no stage 's4'; choose from: all, "), (["--since", "x"], "check --since")],
)
def test_a_wrong_argument_is_refused_before_any_stage(checkout, arguments, message):
    done = checkout.run(*arguments)

    assert (done.returncode, done.stdout) == (2, "")
    assert message in done.stderr


def test_the_end_of_a_failed_stage_is_repeated_after_the_last_stage(checkout):
    done = checkout.run("test", "tla", "s3", failing="test tla")

    end = done.stdout.partition("test-s3: line 100\n")[2]
    assert done.returncode == 1
    assert end.count("ended with exit code 7") == end.count(" FAILED in ") == 2
    for target in ("test", "tla"):
        assert f"{target}: line 100\n{target}: the reason\n" in end
        assert f"{target}: line 1\n" not in end


def test_a_stage_comes_first_while_it_covers_one_of_the_latest_changes(checkout):
    rotation = f"--rotation={SHORTEST}"
    unchanged = checkout.share(rotation)

    checkout.change("ansible/a role.yml")
    uncommitted = checkout.share(rotation)
    checkout.commit(hour=11)
    checkout.commit(hour=12)
    recent = checkout.share(rotation)
    checkout.commit(hour=20)

    assert unchanged[0] == ROTATING[SHORTEST]
    assert uncommitted[:2] == recent[:2] == ["ansible", ROTATING[SHORTEST]]
    assert checkout.share(rotation) == unchanged
    assert checkout.share(rotation, "--since=HEAD~3") == recent


def test_successive_commits_reach_every_stage_although_one_part_keeps_changing(checkout):
    checkout.change("fusee/engine/run.py")

    shares = []
    for _ in ROTATING:
        checkout.commit(hour=11)
        shares.append(checkout.share())

    assert {name for share in shares for name in share} == set(ROTATING)
    for share in shares:
        minutes = sum(STAGES[name].minutes for name in share)
        assert minutes <= TABLE["STAGE_MINUTES_MAX" if len(share) == 1 else "SHARE_MINUTES"]


def test_a_run_names_the_covering_stages_that_it_omits(checkout):
    checkout.change("fusee/engine/run.py")
    covering = {name for name in ROTATING if STAGES[name].covers(["fusee/engine/run.py"])}

    omitted = checkout.run("--list").stdout.partition("do not fit: .ci/run ")[2].split()

    assert set(omitted) == covering - set(checkout.share()) != set()


def test_the_stages_of_a_run_usually_take_at_most_forty_five_minutes():
    assert sum(STAGES[name].minutes for name in ALWAYS) + TABLE["STAGE_MINUTES_MAX"] <= 45


def test_every_path_that_a_stage_covers_exists():
    paths = {path for stage in STAGES.values() for path in stage.paths.split()}

    assert [path for path in paths if not (ROOT / path).exists()] == []
