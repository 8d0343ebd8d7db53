"""Run one scenario on an engine of its own, and judge how it ends."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
from pathlib import Path
from typing import Literal, NamedTuple

from bench.harness.deployment import ROOT, BenchmarkError
from bench.mistakes.life import ENDING_FILE
from bench.mistakes.programs import source_of
from bench.mistakes.scenarios import Scenario

LIFE_S_MAX = 180
Outcome = Literal["right", "wrong", "stopped", "failed", "n/a"]


class Setup(NamedTuple):
    """How the processes of a trial are started."""

    engine: str
    option: str = ""
    python: str = sys.executable


def outcome_of(scenario: Scenario, setup: Setup, directory: Path) -> tuple[Outcome, str]:
    """Return the outcome, and what the run has said or done. `directory` must not exist yet."""
    if scenario.has_query and setup.engine == "dbos":
        return "n/a", "DBOS has no queries"
    directory.mkdir(parents=True)
    (directory / "effects").touch()
    ending = _live(scenario, setup, directory, 1) or _live(scenario, setup, directory, 2)
    how, value = ending
    if how != "completed":
        return how, str(value)
    effects = (directory / "effects").read_text().splitlines()
    return "right" if scenario.is_right(value, effects) else "wrong", f"{value!r} after {effects}"


def _live(scenario: Scenario, setup: Setup, directory: Path, life: int) -> list | None:
    source = source_of(scenario, setup.engine, is_deployed=life == 2)
    (directory / "program.py").write_text(source)
    (directory / ENDING_FILE).unlink(missing_ok=True)
    variables = {name: text for name, text in os.environ.items() if not name.startswith("FUSEE_")}
    variables |= {
        "PYTHONPATH": str(ROOT),
        "PYTHONHASHSEED": str(life),
        "LIFE": str(life),
        "HAS_QUERY": "1" * scenario.has_query,
    }
    try:
        done = subprocess.run(
            [setup.python, "-m", "bench.mistakes.life", setup.engine, setup.option],
            cwd=directory,
            env=variables,
            capture_output=True,
            text=True,
            timeout=LIFE_S_MAX,
            check=False,
        )
    except subprocess.TimeoutExpired as error:
        raise BenchmarkError(f"{directory.name} has not ended in {LIFE_S_MAX} s") from error
    if done.returncode != -signal.SIGKILL or not (directory / ENDING_FILE).exists():
        raise BenchmarkError(f"a process of {directory.name} has failed: {done.stderr[-2000:]}")
    return json.loads((directory / ENDING_FILE).read_text())
