"""`fusee check` reads files as people save them, and reports findings in every output format."""

from __future__ import annotations

import json

import pytest

PROGRAM = """\
import time, fusee
@fusee.workflow
async def flow(ctx):
    café = time.time()
"""


@pytest.mark.parametrize(
    "data",
    [
        PROGRAM.encode(),
        PROGRAM.replace("\n", "\r\n").encode("utf-8-sig"),
        PROGRAM.replace("import time, fusee", "# coding: latin-1").encode("latin-1")
        + b"import time, fusee\n",
    ],
    ids=["plain", "bom and crlf", "latin-1"],
)
def test_a_finding_names_its_place_and_the_fix(fusee, tmp_path, data):
    (tmp_path / "app.py").write_bytes(data)

    done = fusee("check", tmp_path, tmp_path / "app.py")

    assert done.exit_code == 1
    assert done.stdout.splitlines() == [
        f"{tmp_path}/app.py:4:12: time.time() reads the clock, which differs on replay;"
        " use ctx.now() [clock]",
        "findings: 1; files checked: 1; functions of workflow code: 1",
    ]


def test_a_file_that_cannot_be_parsed_is_a_finding_and_the_others_are_checked(fusee, tmp_path):
    (tmp_path / "app.py").write_text(PROGRAM)
    (tmp_path / "binary.py").write_bytes(b"\xff\x00\xfe")
    (tmp_path / "broken.py").write_text("x = 1\ndef (")

    findings = json.loads(fusee("check", tmp_path, "-o", "json").stdout)["findings"]

    assert [(one["line"], one["rule"]) for one in findings] == [
        (4, "clock"),
        (1, "unreadable"),
        (2, "unreadable"),
    ]
    assert fusee("check", tmp_path, "-o", "tsv").stdout.count("\n") == 4


def test_environments_are_skipped_and_no_file_is_imported(fusee, tmp_path):
    (tmp_path / "env").mkdir()
    (tmp_path / "env" / "pyvenv.cfg").touch()
    (tmp_path / "env" / "library.py").write_text(PROGRAM)
    (tmp_path / "app.py").write_text(PROGRAM.replace("time.time()", "1") + "raise SystemExit(3)")

    done = fusee("check", tmp_path)

    assert (done.exit_code, done.stderr) == (0, "")


def test_a_check_of_nothing_does_not_pass_silently(fusee, tmp_path):
    assert fusee("check", tmp_path / "missing").exit_code == 2
    assert fusee("check", tmp_path).exit_code == 2
    (tmp_path / "other.py").write_text("x = 1")
    assert "no function has @fusee.workflow" in fusee("check", tmp_path).stderr
