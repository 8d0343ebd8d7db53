"""The quickstart of the README is a program that runs, and that does what the text says."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.examples.test_tutorial import output_of

pytestmark = pytest.mark.manual

ROOT = Path(__file__).parents[2]


def quickstart() -> str:
    (program,) = re.findall(r"```python\n(.*?)```", (ROOT / "README.md").read_text(), re.DOTALL)
    return program


def run_quickstart(folder: Path, cool_off: str) -> subprocess.CompletedProcess[str]:
    """Run the program with another duration of its sleep."""
    (folder / "shop.py").write_text(quickstart().replace('"5s"', repr(cool_off)))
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

    assert (first.stdout, first.stderr) == ("charging 1980\nshipped, paid by ch_1\n", "")
    assert (second.stdout, second.stderr) == ("shipped, paid by ch_1\n", "")
    commands = re.findall(r"^    (fusee runs .*)", (ROOT / "README.md").read_text(), re.MULTILINE)
    assert ["completed" in output_of(tmp_path, command) for command in commands] == [True, True]


@pytest.mark.real
def test_a_typo_after_the_charge_does_not_lead_to_a_second_charge(tmp_path: Path) -> None:
    first, mended = run_quickstart(tmp_path, "10 mnutes"), run_quickstart(tmp_path, "10ms")

    assert (first.stdout, mended.stdout) == ("charging 1980\n", "")
    assert "run order-1/1 failed" in first.stderr
    assert "run order-1/1 failed" in mended.stderr
