"""Run each SDK's tests with real libraries, which need a PostgreSQL: `.ci/run go-libraries`."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.children import ROOT


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("sdk", ["typescript", "go", "java", "rust"])
def test_libraries(url, sdk):
    command = Path(sys.executable).with_name("fusee")
    variables = {**os.environ, "FUSEE_COMMAND": str(command), "FUSEE_TEST_POSTGRESQL": url}

    assert subprocess.call([ROOT / sdk / "libraries/run"], env=variables) == 0
