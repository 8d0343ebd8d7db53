"""What a server reports about its workers, for `fusee cluster status` and the metrics.

These structs are sent to commands of other releases. Only append fields, each with a default.
"""

from __future__ import annotations

import msgspec


class WorkerInfo(msgspec.Struct, frozen=True):
    """One connected worker."""

    name: str
    address: str
    version: str
    """Its release of Fusee."""
    workflows: list[tuple[str, str]]
    """The names and versions of the workflows that it can run."""
    leases: dict[int, int]
    """The number of each lease that it holds, by shard."""
    is_leaving: bool
    silent_ms: int
    """The time since the server last heard from it."""


class WorkerReport(msgspec.Struct, frozen=True):
    """The workers, clients and shards of a server that is the primary."""

    workers: list[WorkerInfo]
    clients: int
    shards: dict[str, int]
    """The number of shards that are "held", "moving", "reserved" for a lost worker, or "free"."""
    lease_ms: int
    refused: dict[str, int]
    """The connections that were refused or cut off, by reason."""
