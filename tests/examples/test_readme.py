"""The quickstart of the README is a program that runs, and that does what the text says."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]


def quickstart() -> str:
    (program,) = re.findall(r"```python\n(.*?)```", (ROOT / "README.md").read_text(), re.DOTALL)
    return program


def run_quickstart(folder: Path, cool_off: str) -> subprocess.CompletedProcess[str]:
    """Run the program with another duration, and let it print a line for each charge."""
    program = quickstart().replace('"20s"', repr(cool_off))
    (folder / "shop.py").write_text(program.replace('return f"ch_', 'print(key); return f"ch_'))
    return subprocess.run(
        [sys.executable, "shop.py"],
        cwd=folder,
        env={"PYTHONPATH": str(ROOT)},
        capture_output=True,
        text=True,
        check=False,
    )


@pytest.mark.real
def test_the_quickstart_charges_once_and_then_prints_the_recorded_result(tmp_path: Path) -> None:
    first, second = run_quickstart(tmp_path, "10ms"), run_quickstart(tmp_path, "10ms")

    assert (first.stdout, first.stderr) == ("order-123/1/2\nch_order-123/1/2_19.80\n", "")
    assert (second.stdout, second.stderr) == ("ch_order-123/1/2_19.80\n", "")


@pytest.mark.real
def test_a_typo_after_the_charge_does_not_lead_to_a_second_charge(tmp_path: Path) -> None:
    first, mended = run_quickstart(tmp_path, "10 mnutes"), run_quickstart(tmp_path, "10ms")

    assert (first.stdout, mended.stdout) == ("order-123/1/2\n", "")
    assert "run order-123/1 failed" in first.stderr
    assert "run order-123/1 failed" in mended.stderr
