"""A real primary hands over if its application hangs, but not for every blocked loop (PG-6)."""

from __future__ import annotations

import json
import select
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.support.groups.clusters import found

pytestmark = [pytest.mark.slow, pytest.mark.real]

REPLICA = Path(__file__).with_name("hanging_replica.py")
HANG_S = 300


@pytest.mark.parametrize(
    ("kind", "seconds", "limit", "expected"),
    [
        ("handler", 2 * HANG_S, [], "moved"),
        ("step", 13, [], "stayed"),
        ("step", 2 * HANG_S, ["2s"], "moved"),
        ("debugger", 6, ["3s"], "stayed"),
    ],
    ids=["a handler", "a step", "a step with the setting", "a debugger"],
)
def test_a_blocked_primary_hands_over_only_for_a_hang(tmp_path, kind, seconds, limit, expected):
    addresses, outputs = found(tmp_path), []
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}

    with ExitStack() as stack:
        for name in addresses:
            arguments = [tmp_path, name, json.dumps(addresses), kind, str(seconds), *limit]
            command = [sys.executable, REPLICA, *arguments]
            replica = stack.enter_context(subprocess.Popen(command, **pipes))
            stack.callback(replica.kill)
            outputs.append(replica.stdout)
        results = {one.readline().strip() for one in select.select(outputs, [], [], HANG_S)[0]}

    assert results == {expected}
    assert len((tmp_path / "calls").read_text().split()) == (2 if expected == "moved" else 1)
