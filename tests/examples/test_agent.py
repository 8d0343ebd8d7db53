"""The agent example is killed in a tool call, and resumes without repeating finished work."""

from __future__ import annotations

import re
import signal
import sqlite3
from contextlib import closing

import pytest

from tests.support import children

pytestmark = [pytest.mark.real, pytest.mark.slow]


def test_a_killed_agent_resumes_and_opens_each_ticket_once(tmp_path):
    arguments = ("examples.agent", str(tmp_path), "--verbose")

    killed = children.run(*arguments, "--kill-after-ticket", "4")
    resumed = children.run(*arguments)
    repeated = children.run(*arguments)

    assert killed.returncode == -signal.SIGKILL
    assert (resumed.returncode, resumed.stderr) == (0, "")
    first, *_, answer, size = resumed.stdout.splitlines()
    assert first.startswith("ticket 4 was open already")
    assert answer == "I read 200 pages and opened 10 tickets."
    assert int(re.fullmatch(r"journal: 423 steps in (\d+) KiB", size)[1]) < 600
    assert repeated.stdout.splitlines() == [answer, size]
    model_calls = re.findall(r"the model reads (\d+) messages", killed.stdout + resumed.stdout)
    assert list(map(int, model_calls)) == list(range(1, 424, 2))
    with closing(sqlite3.connect(tmp_path / "tickets.db")) as tickets:
        assert tickets.execute("SELECT count(*) FROM tickets").fetchone() == (10,)
