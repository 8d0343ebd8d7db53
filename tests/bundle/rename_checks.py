"""An owner renames a clone of the last commit, releases it, and tags it."""

import json
import os
import shlex
import subprocess

import pytest

from bundle import go
from bundle.names import NAMES
from bundle.tools import ROOT, BuildFailed, run
from tests.bundle.owner import OPTIONS, OWNER
from tests.bundle.project import GoProject, Quickstart

pytestmark = [
    pytest.mark.real,
    pytest.mark.timeout(3600),
    pytest.mark.skipif(not NAMES.are_placeholders, reason="the clone is renamed"),
]
RENAME = ("make", "rename", f"ARGS={shlex.join(OPTIONS)}")


@pytest.fixture(scope="module")
def clone(tmp_path_factory):
    path = tmp_path_factory.mktemp("owner") / "flow.git"
    run("git", "clone", "--no-tags", ROOT, path)
    for setting in (("user.name", "Owner"), ("user.email", "owner@git.example")):
        run("git", "config", *setting, cwd=path)
    return path


@pytest.fixture(scope="module")
def renamed(clone):
    run(*RENAME, cwd=clone)
    run("git", "commit", "--all", "--message", "Rename the packages", cwd=clone)
    return clone


@pytest.fixture(scope="module")
def released(renamed):
    """`make release` also runs each language's quickstart from the packages."""
    subprocess.run(["make", "release", "tag"], cwd=renamed, check=True)
    return renamed


def changes(clone):
    return run("git", "status", "--short", cwd=clone)


def test_uncommitted_work_stops_the_command(clone):
    (notes := clone / "notes.txt").touch()

    with pytest.raises(BuildFailed, match="commit or remove these changes"):
        run(*RENAME, cwd=clone)

    notes.unlink()
    assert changes(clone) == ""


def test_a_tool_that_fails_leaves_the_clone_unchanged(clone, tmp_path):
    (tmp_path / "cargo").symlink_to("/bin/false")

    with pytest.raises(BuildFailed, match="cargo exited with 1"):
        run(*RENAME, cwd=clone, PATH=f"{tmp_path}:{os.environ['PATH']}")

    assert changes(clone) == ""


def test_the_manifests_have_the_names_and_keep_them(renamed):
    with pytest.raises(BuildFailed, match="has its names already"):
        run(*RENAME, cwd=renamed)

    code = "from bundle.names import NAMES; print(NAMES)"
    assert run(".venv/bin/python", "-c", code, cwd=renamed) == f"{OWNER}\n"


def test_a_release_changes_no_file_and_is_tagged_once(released):
    assert changes(released) == ""
    with pytest.raises(BuildFailed, match="raise the version"):
        run("make", "tag", cwd=released)


def test_go_gets_the_modules_of_dist_through_the_tags(released, tmp_path):
    project, page = GoProject(tmp_path, "git"), Quickstart(released / "docs/languages/go.md")
    local = f"url.{released.parent.as_uri()}/.insteadOf"
    project.run("git", "config", "--global", local, "https://git.example/Acme/")
    from_git = {"GOPRIVATE": "git.example", "GIT_ALLOW_PROTOCOL": "https:file"}
    from_dist = {"GOPROXY": (released / "dist/go").as_uri(), "GOMODCACHE": str(tmp_path / "other")}
    project.write("main.go", page.block("go"))

    project.run("go", "get", f"{OWNER.go}@latest", **from_git)

    assert f"{OWNER.go} {go.VERSION}" in project.run("go", "list", "-m", "all").splitlines()
    host = str(released / "dist/fusee/bin/fusee")
    assert project.run(*page.command, FUSEE_COMMAND=host) == page.printed
    for folder in go.FOLDERS:
        module = f"{OWNER.go.removesuffix('go')}{folder}@{go.VERSION}"
        tagged, packed = (
            json.loads(project.run("go", "mod", "download", "-json", module, **source))["Sum"]
            for source in (from_git, from_dist)
        )
        assert tagged == packed, module


@pytest.mark.parametrize(
    "command",
    [
        "make lint",
        """bash -c "$(cd .ci && python3 -c 'import ci.commands.go as go; print(go.VET)')\"""",
        "MAKEFLAGS= .venv/bin/pytest -n 2 tests/manual/start_checks.py",
        ".venv/bin/pytest tests/test_docs.py tests/bundle",
        ".venv-ansible/bin/pytest ansible/tests/test_plugins.py",
        # These use the runs or the code of older releases, which have the placeholders.
        # Go also succeeds if no test has the name.
        "go -C go test -v -run TestTheReleases | grep '^--- PASS: TestTheReleases'",
        ".venv/bin/pytest tests/compat/typescript_checks.py",
        "cargo fetch --locked --manifest-path rust/Cargo.toml"
        " && .venv/bin/pytest tests/rust/slow_checks.py -k of_a_release",
    ],
)
def test_the_projects_own_checks_still_pass(released, command):
    variables = os.environ | {"FUSEE_COMMAND": str(released / ".venv/bin/fusee")}

    assert subprocess.call(command, shell=True, cwd=released, env=variables) == 0
