"""Check that runs are deleted at the first retention mark after they expire, not sooner (RS-9).

This check uses only the records. `store_checker.py` uses the real fold, and would share its bugs.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.record.kinds import Status

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Iterator, Set

    from fusee.engine.projection.retention import Expired
    from sim.checkers.facts import Facts


def over_at(facts: Facts, expired: Expired) -> Iterator[str]:
    """Yield the runs whose time is over at a mark."""
    for run, closed in facts.closed.items():
        retention_s = facts.started[run].retention_s
        expiry_us = closed.at_us + retention_s * 1_000_000
        if retention_s and any(after < expiry_us <= until for after, until in expired.ranges()):
            yield run


def is_needed(facts: Facts, run: str) -> bool:
    """Return whether an expired run may stay: it has messages (OB-4), or was reset (RS-11)."""
    workflow_id, _, ordinal = run.rpartition("/")
    successor = f"{workflow_id}/{int(ordinal) + 1}"
    return run in facts.sending or (successor in facts.resets and successor not in facts.closed)


def overstayed(store: sqlite3.Connection, over: Set[str]) -> Iterator[str]:
    """Yield those of them that a store still has. One that is continued may stay (RS-11)."""
    for workflow_id, ordinal, status in store.execute("SELECT id, ordinal, status FROM runs"):
        if (run := f"{workflow_id}/{ordinal}") in over and status != Status.CONTINUED:
            yield run
