"""`.ci/run` reports each failure where a log that keeps only the end of the output still has it."""

from __future__ import annotations

import os
import shutil
import subprocess
from pathlib import Path

import pytest

pytestmark = pytest.mark.real

ROOT = Path(__file__).parent.parent
MAKE = """
seq -f "$1: line %g" 100
case " $FAILING " in *" $1 "*) echo "$1: the reason" >&2; exit 7 ;; esac
"""


def run_ci(place: Path, failing: str) -> tuple[int, str]:
    """Run the script with a `make` that prints 100 lines, and fails for the targets named."""
    scripts = place / ".ci"
    scripts.mkdir()
    shutil.copy(ROOT / ".ci/run", scripts)
    for name in ("make", "java", "chromium", "nginx", "optimized-python", "alerts"):
        (scripts / name).write_text(f"#!/bin/sh\n{MAKE if name == 'make' else ''}")
        (scripts / name).chmod(0o755)
    variables = os.environ | {"PATH": f"{scripts}:{os.environ['PATH']}", "FAILING": failing}
    done = subprocess.run(
        [scripts / "run"], env=variables, capture_output=True, text=True, check=False
    )
    return done.returncode, done.stdout


def test_a_run_without_a_failure_prints_all_output_once(tmp_path):
    code, output = run_ci(tmp_path, "")

    assert code == 0
    assert "FAILED" not in output
    for target in ("test", "docs", "tla", "sim-fixed", "sim-fresh", "test-ansible", "test-s3"):
        assert output.count(f"\n{target}: line 100\n") == 1


def test_the_end_of_a_failed_stage_or_job_is_repeated_after_the_last_stage(tmp_path):
    code, output = run_ci(tmp_path, "test-slow tla")

    end = output.partition("== models (the rest)")[2].partition("\n")[2]
    assert code == 1
    assert end.count("ended with exit code 7") == end.count(" FAILED in ") == 2
    for target in ("test-slow", "tla"):
        assert f"{target}: line 100\n{target}: the reason\n" in end
        assert f"{target}: line 1\n" not in end
