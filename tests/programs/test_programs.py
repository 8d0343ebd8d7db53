"""Ordinary, correct programs run under `strict` and across crashes, with no hold and no warning.

Each other module of this folder is one program. Its `scenario` checks the result.
"""

import importlib
import re
from pathlib import Path

import pytest

from fusee import Context, workflow
from fusee.lint.checker import check_paths
from fusee.sdk.workflow import Workflow
from fusee.testing import Faults, Simulator

FOLDER = Path(__file__).parent
PROGRAMS = sorted({path.stem for path in FOLDER.glob("*.py")} - {"__init__", Path(__file__).stem})
FAULTS = Faults(crash=0.3, evict=0.3, deaths_max=5)


def run_strictly(workflows, scenario, seed):
    """Return how many processes have ended. The last crash replays each run that is still open."""

    async def and_crash(sim):
        await scenario(sim)
        await sim.crash()

    sim = Simulator(workflows, seed=seed, faults=FAULTS, strict=True)
    sim.run(and_crash)
    # Recovery reports the write that a crash has torn, which says nothing about the program.
    assert [line for line in sim.world.log if not re.search(" INFO |recovery-report", line)] == []
    return sim.world.lives - 1


@pytest.mark.parametrize("name", PROGRAMS)
def test_a_correct_program_runs_without_a_hold_or_a_warning(name):
    program = importlib.import_module(f"tests.programs.{name}")
    workflows = [one for one in vars(program).values() if isinstance(one, Workflow)]

    crashes = [run_strictly(workflows, program.scenario, seed) for seed in range(4)]

    assert max(crashes) > 1, "no seed has crashed during the program"


def test_the_linter_accepts_the_programs():
    report = check_paths([FOLDER / f"{name}.py" for name in PROGRAMS])

    assert (report.findings, len(PROGRAMS) >= 30) == ([], True)


@workflow
async def forgets_to_wait(ctx: Context) -> None:
    ctx.sleep("1d")


@workflow
async def gives_a_step_a_queue(ctx: Context) -> None:
    await ctx.options(queue="reports").step(str)


@pytest.mark.parametrize(
    ("wrong", "code"),
    [(forgets_to_wait, "unawaited-operation"), (gives_a_step_a_queue, "ignored-option")],
)
def test_a_planted_hold_or_warning_is_found(wrong, code):
    with pytest.raises(AssertionError, match=code):
        run_strictly([wrong], lambda sim: sim.engine.run(wrong, "a"), seed=0)
