"""A group of three real processes finishes work that stalls whichever of them is the primary."""

from __future__ import annotations

import json
import select
import subprocess
import sys
from collections import Counter
from contextlib import ExitStack
from pathlib import Path

import pytest

from sim.cluster.starvation import CALLS_MAX
from tests.support.groups.clusters import found

pytestmark = [pytest.mark.slow, pytest.mark.real]

REPLICA = Path(__file__).with_name("stalling_replica.py")
HANG_S = 300
DEFAULTS = ("1s", "60s")
WITHOUT_BACKOFF = ("1s", "1s")
SHORTEST = ("150ms", "60s")


@pytest.mark.parametrize(
    ("kind", "count", "timeouts"),
    [
        ("computes", 40, SHORTEST),
        ("holds_the_lock", 1, WITHOUT_BACKOFF),
        ("blocks_the_loop", 1, DEFAULTS),
        ("collects_garbage", 1, DEFAULTS),
    ],
    ids=["storm", "lock", "loop", "garbage"],
)
def test_a_group_finishes_steps_that_stall_its_primary(tmp_path, kind, count, timeouts):
    addresses = found(tmp_path)

    with ExitStack() as stack:
        replicas = {}
        for name in addresses:
            arguments = [tmp_path, name, json.dumps(addresses), kind, str(count), *timeouts]
            replicas[name] = replica = stack.enter_context(
                subprocess.Popen(
                    [sys.executable, REPLICA, *arguments],
                    stdin=subprocess.PIPE,
                    stdout=subprocess.PIPE,
                    text=True,
                )
            )
            stack.callback(replica.kill)
        said = replicas["a"].stdout
        has_ended = select.select([said], [], [], HANG_S)[0]
        result = said.readline() if has_ended else "nothing"

    calls = Counter((tmp_path / "calls").read_text().split())
    assert result == f"{count}\n"
    assert len(calls) == count
    assert max(calls.values()) <= CALLS_MAX
