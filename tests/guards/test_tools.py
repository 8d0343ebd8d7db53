"""The guards work beside coverage and a debugger, and leave those their events."""

import json
import subprocess
import sys

import pytest

from tests.support.children import environment

pytestmark = pytest.mark.real

PROGRAM = """
import sys, time, fusee
for tool in map(int, sys.argv[2:]):
    sys.monitoring.use_tool_id(tool, "another")

@fusee.workflow
async def flow(ctx: fusee.Context) -> float:
    if sys.argv[1] == "stop":
        breakpoint()
    return time.time()

async def main():
    async with fusee.Engine.open(":memory:", workflows=[flow]) as engine:
        run = await engine.start(flow, "a")
        while (info := await run.describe()).status == "running" and not info.held:
            await asyncio.sleep(0.01)
        print("outcome:", info.held or info.status)

import asyncio
asyncio.run(main())
"""
HELD = "outcome: diagnostic:clock-in-workflow"


def output_of(folder, *arguments, typed=""):
    (folder / "program.py").write_text(PROGRAM)
    command = [sys.executable, *arguments]
    options = {"cwd": folder, "env": environment(), "input": typed, "text": True, "timeout": 240}
    done = subprocess.run(command, capture_output=True, check=True, **options)
    return done.stdout + done.stderr


@pytest.mark.parametrize("core", ["sysmon", "ctrace"])
def test_coverage_and_the_guard_both_see_a_line(tmp_path, core):
    (tmp_path / ".coveragerc").write_text(f"[run]\ncore = {core}\ninclude = program.py")

    assert HELD in output_of(tmp_path, "-m", "coverage", "run", "program.py", "go")

    output_of(tmp_path, "-m", "coverage", "json")
    report = json.loads((tmp_path / "coverage.json").read_text())
    assert 10 in report["files"]["program.py"]["executed_lines"]


def test_what_a_user_types_in_a_debugger_is_no_workflow_code(tmp_path):
    typed = "p time.time() > 0\np open('note', 'w').close()\ncontinue\n"

    output = output_of(tmp_path, "program.py", "stop", typed=typed)

    assert "True" in output
    assert (tmp_path / "note").exists()
    assert HELD in output
    assert "program.py:10" in output


def test_the_guard_takes_another_id_if_its_own_is_in_use(tmp_path):
    assert HELD in output_of(tmp_path, "program.py", "go", "4")


def test_an_engine_warns_if_no_id_is_free(tmp_path):
    output = output_of(tmp_path, "program.py", "go", "3", "4", "5")

    assert "[unwatched-calls]" in output
    assert "outcome: completed" in output
