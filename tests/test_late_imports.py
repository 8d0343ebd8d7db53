"""An engine saves the modules that it may import later, and so survives a deploy (LI-1)."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

import fusee

ROOT = Path(fusee.__file__).parents[1]


@pytest.mark.real
def test_the_first_use_of_each_feature_works_after_the_package_was_removed(tmp_path):
    # Other processes write compiled modules meanwhile, under names that come and go.
    shutil.copytree(ROOT / "fusee", tmp_path / "fusee", ignore=shutil.ignore_patterns("*.pyc.*"))
    shutil.copy(ROOT / "tests/support/apps/deployed_app.py", tmp_path)
    shutil.copy(ROOT / "tests/support/waiting.py", tmp_path)

    output = subprocess.check_output(
        [sys.executable, "deployed_app.py"], cwd=tmp_path, text=True, timeout=300
    )

    assert output.splitlines() == [
        "scheduled: ['nightly']",
        "waits for a pool: True",
        "pages: [200, 200, 200, 200, 200]",
        "the same step process: True",
        "a new step process: ChildProcessError",
        "stopped: None",
    ]
