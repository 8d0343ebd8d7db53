"""Any thread can read a node's status, wherever the node's thread is interrupted."""

from __future__ import annotations

import sys

from fusee.node.status import StatusTracker
from fusee.vr.reconfig import epochs
from fusee.vr.status import Condition
from sim import scenarios
from tests.node.groups import Times


def test_a_replica_says_how_it_stands_at_each_moment_of_taking_another_slot():
    seen = set()

    def look(frame, event, _):
        """Threads take turns where a function is called."""
        caller = frame.f_back
        if event == "call" and caller.f_code.co_filename == epochs.__file__:
            state = caller.f_locals.get("state")
            if state is not None:
                seen.add(StatusTracker(state, Times()).status().condition)

    before = sys.getprofile()
    sys.setprofile(look)
    try:
        scenarios.run("a_replaced_primary_steps_back")
    finally:
        sys.setprofile(before)

    assert {Condition.NORMAL, Condition.BARRED} <= seen
