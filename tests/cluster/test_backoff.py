"""Real processes: a step that keeps the interpreter lock costs a group a few primaries, not all."""

from __future__ import annotations

import pytest

from tests.support.groups.clusters import NAMES
from tests.support.groups.order_group import order_group

PAUSE_S = 4


@pytest.mark.slow
@pytest.mark.real
def test_a_pause_that_repeats_is_survived_and_a_kill_is_still_noticed_at_once(tmp_path):
    with order_group(tmp_path) as group:
        for name in NAMES:
            group.start(name)
        group.until_blank(*NAMES)
        assert group.command("init").exit_code == 0
        group.until_healthy()

        for run in ("first", "again"):  # One pause alone only doubles the timeout.
            group.tell("a", f"freeze {run} {PAUSE_S}")
            group.until(lambda run=run: run in group.results())
            group.until_healthy()
        before = group.document("status")
        assert all(one["backoff_ms"] > 1_500 * PAUSE_S for one in before["replicas"])
        assert "(back-off after a pause)" in group.command("status").stdout

        group.tell("a", f"freeze second {PAUSE_S}")
        group.until(lambda: "second" in group.results())
        group.until_healthy()
        assert group.document("status")["primary"]["view"] == before["primary"]["view"]
        assert sum(key.startswith("second/") for key, _ in group.calls()) == 1

        group.kill(before["primary"]["name"])
        group.until(lambda: group.document("status")["primary"])
        assert "connection_lost" in group.command("history").stdout.splitlines()[1]
