"""What a server reports about its workers, for `fusee cluster status` and the metrics.

These structs are sent to commands of other releases. Only append fields, each with a default.
"""

import msgspec

from fusee.base.certificate_expiry import CertificateExpiry
from fusee.base.deploy_verdict import DeployVerdict
from fusee.base.fleets import FleetInfo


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
    deploy_check: DeployVerdict | None = None
    build: str | None = None
    """The build of its application, or None if that is unknown."""
    application: str = ""
    """The name of its application, if it has one."""
    fleet: str = ""
    """Its fleet, or "" if the server has no fleets."""


class OlderSession(msgspec.Struct, frozen=True):
    """A connected worker or client that does not read the server's newest format level."""

    name: str
    is_worker: bool
    version: str
    readable_level: int


class LostWorker(msgspec.Struct, frozen=True):
    """A worker that has stopped answering, and has neither returned nor been replaced."""

    name: str
    address: str
    reason: str
    """The `EndReason` of its last session."""
    text: str
    """The server's description of that reason."""
    lost_ms: int
    """The time since that session ended."""


class MissingCode(msgspec.Struct, frozen=True):
    """A workflow version for which runs are held, because the owners of their shards lack it."""

    workflow: str
    version: str
    runs: int
    is_connected: bool
    """Whether a worker that is not leaving has it."""


class SessionCertificate(msgspec.Struct, frozen=True):
    """What a connected worker or client has found in its last check of its certificates."""

    name: str
    is_worker: bool
    expiry: CertificateExpiry
    refusal: str = ""
    """A server with which certificates would prevent its next session, and why."""


class StrandedSession(msgspec.Struct, frozen=True):
    """A connected worker or client that reaches fewer servers than are up."""

    name: str
    is_worker: bool
    reached: int
    failure: str = ""
    """The addresses of its URL at which no server answers, if any."""


class StuckCalls(msgspec.Struct, frozen=True):
    """The stored calls that keep failing, without those that only wait behind them."""

    count: int
    workflow_id: str
    """That of the call that has failed for longest."""
    error: str
    """Its last error."""


class WorkerReport(msgspec.Struct, frozen=True):
    """The workers, clients and shards of a server that is the primary."""

    workers: list[WorkerInfo]
    clients: int
    shards: dict[str, int]
    """The number of shards that are "held", "moving", "reserved" for a lost worker, or "free"."""
    lease_ms: int
    refused: dict[str, int]
    """The connections that were refused or cut off, by reason."""
    older: list[OlderSession] = []
    lost: list[LostWorker] = []
    unowned: int = 0
    """The number of shards that have been moving or free for longer than a lease period."""
    missing_code: list[MissingCode] = []
    key_refusal: str = ""
    """The last worker that was refused for its keys, and why; empty once a worker has joined."""
    stored_calls: int = 0
    """How many stored calls wait for a worker."""
    refused_calls: int = 0
    """How many stored calls were refused since this server became the primary."""
    certificates: list[SessionCertificate] = []
    """Those that need attention, the earliest expiry first."""
    expired_caller: str = ""
    """The address of a caller that was refused for the dates of its certificate a moment ago."""
    stuck_calls: StuckCalls | None = None
    stranded: list[StrandedSession] = []
    fleets: list[FleetInfo] = []
    """Empty unless a worker has named a fleet. `shards` then counts those with workers."""

    @property
    def shards_text(self) -> str:
        """The counts of `shards` for people, to whom "held" means a run that needs help."""
        return ", ".join(
            f"{count} {'leased' if state == 'held' else state}"
            for state, count in self.shards.items()
            if count
        )


def session_obstacles(sessions: list[OlderSession], level: int) -> list[str]:
    """Return a sentence for each worker or client that a format level would lock out (SV-16)."""
    return [
        f"{'worker' if one.is_worker else 'client'} {one.name} reads only format level"
        f" {one.readable_level}: upgrade Fusee on it, or stop it"
        for one in sessions
        if one.readable_level < level
    ]
