"""An engine opens under developers' tools, and writes the journal that it writes without them."""

from __future__ import annotations

import subprocess
import sys

import pytest

from fusee.testing import Replayer
from tests.support.children import environment
from tests.testing.journal_flows import leaves_a_generator

pytestmark = pytest.mark.real

APP = "tests.libraries.tooled_app"
TRIO = f"import runpy, trio_asyncio; runpy.run_module({APP!r}, run_name='__main__')"


@pytest.mark.parametrize(
    "tool",
    [
        pytest.param(["-m", APP], id="none"),
        pytest.param(["-m", "coverage", "run", "--include=none", "-m", APP], id="coverage"),
        pytest.param(["-m", "cProfile", "-o", "profile", "-m", APP], id="cProfile"),
        pytest.param(
            ["-c", TRIO],
            id="trio-asyncio",
            marks=pytest.mark.xfail(strict=True, reason="no release of it runs on Python 3.15"),
        ),
    ],
)
def test_a_tool_changes_neither_the_result_nor_the_journal(tool, tmp_path):
    done = subprocess.run(
        [sys.executable, *tool, "data"],
        cwd=tmp_path,
        env=environment(),
        capture_output=True,
        text=True,
        check=False,
    )

    assert done.stdout.splitlines() == [
        "[4, 6, 8] ['open', '', 'close', 'double', 'timeout', 'double', 'double']",
        "[4, 6, 8]",
    ], done.stderr
    Replayer([leaves_a_generator]).replay_id(tmp_path / "data", "g").raise_if_different()
