"""`fusee replay` compares exported journals with the code of a module."""

from __future__ import annotations

import json
import subprocess
import sys

import pytest

pytestmark = pytest.mark.real

APP = """\
import asyncio, fusee

async def charge() -> None: ...
async def refund() -> None: ...

@fusee.workflow
async def order(ctx):
    await ctx.step(charge)

@fusee.workflow
async def report(ctx): ...

everything = [order, report]

async def main():
    async with fusee.Engine.open("data", workflows=everything) as engine:
        await engine.run(order, "order-1")
        await engine.run(report, "report-1")

if __name__ == "__main__":
    asyncio.run(main())
"""


def test_a_changed_workflow_is_named_with_its_line(fusee, start_fusee, tmp_path):
    def replay(*arguments):
        process = start_fusee("replay", "journals", *arguments, "--hash-seeds", 1, cwd=tmp_path)
        out, err = process.communicate()
        return process.returncode, out, err

    (tmp_path / "app.py").write_text(APP)
    (tmp_path / "changed.py").write_text(APP.replace("step(charge)", "step(refund)"))
    subprocess.run([sys.executable, "app.py"], cwd=tmp_path, check=True)
    assert fusee("export", tmp_path / "journals", "--dir", tmp_path / "data").exit_code == 0

    summary = "matching runs: 2; different: 0; without code: 0; hash seeds: 1\n"
    assert replay("app:everything") == (0, summary, "")

    code, _, err = replay("changed:everything", "--open-only")
    assert (code, "has no open run of the workflows" in err) == (1, True)

    code, out, _ = replay("changed:everything")
    assert code == 1
    assert out.startswith("order-1/1: the journal recorded step 'charge' here but the code called")
    assert "changed.py:8" in out

    code, out, err = replay("app:order", "--strict", "-o", "json")
    assert (code, json.loads(out)["without_code"]) == (1, ["report-1/1"])
    assert "lacks the workflow or version" in err


def test_a_changed_input_is_a_warning_and_a_moved_one_a_difference(start_fusee, tmp_path):
    def replay(module):
        process = start_fusee("replay", "data", f"{module}:everything", "-o", "json", cwd=tmp_path)
        out, err = process.communicate()
        return process.returncode, json.loads(out), err

    for module, cards in {"app": "'abcdef'", "changed": "'abcdeX'", "moved": "{*'abcdef'}"}.items():
        code = APP.replace("await ctx.step(charge)", f"for c in {cards}: await ctx.step(charge, c)")
        code = code.replace("charge() -> None: ...", "charge(card) -> str: return card")
        (tmp_path / f"{module}.py").write_text(code)
    subprocess.run([sys.executable, "app.py"], cwd=tmp_path, check=True)

    code, result, err = replay("changed")
    assert (code, result["same"], [*result["changed_inputs"]]) == (0, 2, ["order-1/1"])
    assert "warning: order-1/1: on replay, the code passes step 'charge' at position 6" in err

    code, result, _ = replay("moved")
    assert (code, result["changed_inputs"]) == (1, {})
    assert "recorded an input of step 'charge'" in result["different"]["order-1/1"]


def test_a_renamed_field_is_a_difference(start_fusee, tmp_path):
    for module, field in {"app": "cents", "changed": "amount"}.items():
        step = (
            f"import msgspec\nclass Quote(msgspec.Struct):\n    {field}: int = 0\n"
            "async def quote() -> Quote:\n    return Quote(5)\n"
        )
        (tmp_path / f"{module}.py").write_text(step + APP.replace("step(charge)", "step(quote)"))
    subprocess.run([sys.executable, "app.py"], cwd=tmp_path, check=True)

    process = start_fusee("replay", "data", "changed:everything", cwd=tmp_path)

    assert process.communicate()[0].count("Quote.amount gets its default") == 1
    assert process.returncode == 1


def test_bad_arguments_are_refused(fusee, tmp_path):
    assert fusee("replay", tmp_path, "no_colon").exit_code == 2
    assert (
        fusee("replay", tmp_path / "missing", "tests.support.apps.dev_shop:checkout").exit_code == 9
    )


def test_a_run_is_replayed_under_pdb_and_stops_at_a_breakpoint(tmp_path):
    (tmp_path / "app.py").write_text(APP)
    subprocess.run([sys.executable, "app.py"], cwd=tmp_path, check=True)
    command = ["-m", "fusee.cli", "replay", "data", "app:everything", "--id"]

    debugged = subprocess.run(
        [sys.executable, "-m", "pdb", *command, "order-1"],
        input="break app.py:8\ncontinue\np ctx.info.id.upper()\nclear 1\ncontinue\nquit\n",
        cwd=tmp_path,
        capture_output=True,
        text=True,
        check=True,
    )

    assert "'ORDER-1'" in debugged.stdout
    assert "matching runs: 1; different: 0" in debugged.stdout
