"""Falsify a real history, to show that the checker would have seen each kind of violation in it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from cluster.lab.shell import require

if TYPE_CHECKING:
    from collections.abc import Sequence

    from cluster.linearizable.history import Kind, Operation


def forge(history: Sequence[Operation]) -> list[Operation]:
    """Return copies of some keys' operations, each with one false call, and named after it.

    The history must end with a read of every key. Raises `DemoFailed` if it lacks a kind of change.
    """

    def changes(kind: Kind) -> list[Operation]:
        found = [one for one in history if one.kind == kind and one.changed]
        require(found, f"no {kind} has succeeded, so the history proves too little")
        return found

    write, end_ns = changes("write")[0], max(one.ended_ns or 0 for one in history) + 1
    false_calls = {
        "stale-read": replace(write, kind="read", changed=False, began_ns=end_ns, ended_ns=end_ns),
        "lost-update": replace(changes("write")[-1], argument=-1, seen=None),
        "lost-signal": replace(changes("add")[-1], argument=-1),
        "two-winners-of-a-swap": changes("swap")[-1],
        "two-runs-of-an-id": replace(changes("claim")[-1], argument=-1),
    }
    return [
        replace(one, key=name)
        for name, call in false_calls.items()
        for one in (*history, call)
        if one.key == call.key
    ]
