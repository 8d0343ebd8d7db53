"""The router between the hosts, which is the network namespace of the session.

Its rules drop only packets from one host to another. The clients run on the router, so they reach
both sides of every partition.
"""

from __future__ import annotations

import json
import os
from itertools import product
from pathlib import Path
from typing import TYPE_CHECKING

from cluster.lab.shell import require, run

if TYPE_CHECKING:
    from collections.abc import Iterable

    from cluster.local.group import Replica

_CHAIN = "ip faults forward"


def become_router() -> None:
    """Forward packets. Raises `DemoFailed` unless the namespaces are new, and so lead nowhere."""
    is_new = os.getpid() == 1 and not any(json.loads(run("ip", "-json", "link", "show", "up")))
    require(is_new, "the session must run in its own namespaces: .ci/run linearizable")
    run("ip", "link", "set", "lo", "up")
    Path("/proc/sys/net/ipv4/ip_forward").write_text("1")  # Each namespace has its own value.
    run(
        "nft", f"add table ip faults; add chain {_CHAIN} {{ type filter hook forward priority 0; }}"
    )


def drop(senders: Iterable[Replica], receivers: Iterable[Replica], percent: int = 100) -> None:
    """Drop a share of the packets in one direction."""
    chance = f"numgen random mod 100 < {percent}" if percent < 100 else ""
    rules = (
        f"add rule {_CHAIN} ip saddr {one.place.web[0]} ip daddr {other.place.web[0]} {chance} drop"
        for one, other in product(senders, receivers)
    )
    run("nft", ";".join(rules))


def separate(these: list[Replica], those: list[Replica]) -> None:
    """Drop all packets between two sets of hosts."""
    drop(these, those)
    drop(those, these)


def heal() -> None:
    """Let all packets pass."""
    run("nft", f"flush chain {_CHAIN}")
