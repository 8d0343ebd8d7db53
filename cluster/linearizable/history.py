"""The calls that the clients made, and Porcupine's verdict on them."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Literal

import msgspec

from cluster.lab.shell import run
from cluster.local.children import ROOT

if TYPE_CHECKING:
    from collections.abc import Sequence

CHECKER = ROOT / "build" / "linearizable-checker"
Kind = Literal["read", "write", "swap", "add", "claim"]


class State(msgspec.Struct, frozen=True):
    """The value of a key, and the number of its changes."""

    value: int = 0
    version: int = 0


class Operation(msgspec.Struct):
    """One call with all its retries. The times are from the clients' one monotonic clock."""

    key: str
    kind: Kind
    host: str
    """Where the first attempt went."""
    began_ns: int
    argument: int = 0
    expected: int = 0
    """The value that a swap replaces."""
    ended_ns: int | None = None
    """None if the outcome is unknown."""
    changed: bool = False
    seen: State | None = None
    """The state after the call, if the answer has it."""


def build_checker() -> None:
    """Compile the checker. Go downloads Porcupine the first time. Raises `DemoFailed`."""
    run("go", "-C", Path(__file__).with_name("checker"), "build", "-buildvcs=false", "-o", CHECKER)


def rejected_keys(history: Sequence[Operation], path: Path) -> dict[str, str]:
    """Save a history. Return the keys that have not passed, each with "Illegal" or "Unknown"."""
    path.write_bytes(b"".join(msgspec.json.encode(one) + b"\n" for one in history))
    verdicts = msgspec.json.decode(run(CHECKER, path), type=dict[str, str])
    return {key: verdict for key, verdict in verdicts.items() if verdict != "Ok"}
