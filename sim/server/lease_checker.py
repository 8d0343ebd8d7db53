"""Check that no shard ever has two owners, from the committed log and the bytes on the network.

    a lease record commits     a shard's lease keeps its worker, and a new one has a higher number
    a group commits            its author sent it under the lease that the log has at that point
    a grant is sent            the log has that lease, for that worker
    a commit is reported       the log has the groups of those tickets
    a step function begins     its worker has been sent the newest lease of the shard
    a shard is revoked         no other shard is being moved for balance

With fleets, the lease of a group or a step is that of the fleet which the log names for its run.
The checker reads no state of the server or of the workers.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, NamedTuple

from fusee.base.checksum import shard_of
from fusee.base.fleets import DEFAULT_FLEET
from fusee.base.limits import SHARD_COUNT, WORKER_PACKET_BYTES_MAX
from fusee.engine.runs.run_table import ENCRYPTION_MARKER, FLEETS_ID, HIDDEN_IDS, LEASES_ID
from fusee.log.batch import sections
from fusee.record.group import decode_group, decode_records, decode_section
from fusee.record.kinds import (
    Closed,
    Controlled,
    FleetsChanged,
    LeasesChanged,
    Queued,
    QueueStage,
    Status,
)
from fusee.server.handshake import decode_hello
from fusee.wire import worker_messages as messages
from fusee.wire.packets import server_decoder, worker_decoder

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.log.batch import Batch
    from fusee.record.group import Group
    from fusee.wire.packets import PacketDecoder
    from sim.server.homes import Homes
    from sim.server.sockets import StreamSocket

GroupKey = tuple[str, int, int, bytes]
"""The ID, the ordinal, the marks and the records of a group."""


class Lease(NamedTuple):
    """A lease of one shard."""

    number: int
    worker_id: bytes


@dataclass(slots=True, eq=False)
class Connection:
    """What has been written to one connection, in both directions."""

    slot: int
    """The worker's machine."""
    worker_id: bytes = b""
    fleet: str = DEFAULT_FLEET
    leases: dict[int, int] = field(default_factory=dict)
    """The leases that it was granted and has not released."""
    revoked: set[int] = field(default_factory=set)
    unreported: deque[tuple[int, GroupKey]] = field(default_factory=deque)
    """The tickets and groups that it has sent, and whose commit has not been reported."""


@dataclass(slots=True)
class _Stream:
    connection: Connection
    decoder: PacketDecoder[Any, Any]
    has_hello: bool = False


class LeaseChecker:
    """Passes each violation to `blame`, and counts what happened with `mark`."""

    def __init__(
        self,
        homes: Homes,
        blame: Callable[[str], None],
        mark: Callable[[str], None],
        trace: Callable[..., None],
    ) -> None:
        self.homes = homes
        self.has_mixed_code = False
        """Set if one fleet's workers may differ. A start then moves its shard at once (SV-8)."""
        self.recorded: dict[int, Lease] = {}
        """The leases in the committed log, by `Homes.index`."""
        self.granted: dict[int, Lease] = {}
        """By the same index, the newest lease that a server has sent."""
        self.connections: dict[int, Connection] = {}
        """The newest connection of each worker's machine."""
        self.grant_count = 0
        self._blame = blame
        self._mark = mark
        self._trace = trace
        self._last_number = 0
        self._overlap = ""
        self._streams: dict[StreamSocket, _Stream] = {}
        self._authors: dict[GroupKey, set[Lease]] = {}
        """The leases under which each group was sent. Two owners may send the same bytes."""
        self._committed: set[GroupKey] = set()

    # ------------------------------------------------------------ the log

    def on_committed(self, batch: Batch) -> None:
        """Check the next committed batch of records.

        A batch is sorted by shard, so a group may be under a lease that a record of the same batch
        replaces. It cannot be under a lease that this batch grants (SV-4). Likewise it may be
        under either fleet of a workflow that moves in this batch.
        """
        groups: list[tuple[int, Group, set[str]]] = []
        tables: list[FleetsChanged] = []
        changes: list[LeasesChanged] = []
        for shard, section in sections(batch):
            for group in decode_section(section):
                if group.workflow_id == LEASES_ID:
                    records = decode_records(group.records)
                    changes += (record for record in records if type(record) is LeasesChanged)
                elif group.workflow_id == FLEETS_ID:
                    records = decode_records(group.records)
                    tables += (record for record in records if type(record) is FleetsChanged)
                else:
                    groups.append((shard, group, self.homes.of_group(group)))
        for table in tables:
            self._on_fleets(table)
        for shard, group, fleets in groups:
            self._check_author(batch.op, shard, group, fleets | self.homes.of_group(group))
        for change in changes:
            self._on_recorded(change)

    def _on_fleets(self, table: FleetsChanged) -> None:
        facts, homes = self.homes.facts, self.homes
        before = {run: homes.of_run(run) for run in facts.started if run not in facts.closed}
        homes.on_recorded(table)
        self._trace("homes", sorted(homes.by_workflow.items()))
        if any(fleet != homes.of_run(run) for run, fleet in before.items()):
            self._mark("fleet:open-run-moved")

    def _check_author(self, op: int, shard: int, group: Group, fleets: set[str]) -> None:
        key = _key_of(group)
        self._committed.add(key)
        authors = self._authors.get(key, set())
        leases = [self.recorded.get(self.homes.index(fleet, shard)) for fleet in sorted(fleets)]
        lease = leases[0]
        is_by_server = not authors and group.workflow_id in (ENCRYPTION_MARKER, *HIDDEN_IDS)
        if not authors and not is_by_server and _is_control(group):
            self._mark("server:controls-a-run")
            if lease is not None and None not in leases:
                self._blame(
                    f"in op {op}, the server controls {group.workflow_id}/{group.ordinal} while a"
                    f" worker may still act under lease {lease.number} of its shard (SV-17)"
                )
        elif authors.isdisjoint(leases) and not is_by_server:
            self._blame(
                f"op {op} has a group of {group.workflow_id}/{group.ordinal} that was sent under"
                f" the leases {sorted(one.number for one in authors)} of shard {shard}, while the"
                f" log has lease {lease and lease.number} for fleet {min(fleets)!r}: the run has"
                " two owners (SV-2, FL-4)"
            )

    def _on_recorded(self, change: LeasesChanged) -> None:
        leases: dict[int, Lease] = {}
        for row in change.leases:
            if (index := self.homes.index_of_row(row.shard)) is not None:
                leases[index] = Lease(row.number, bytes.fromhex(row.worker))
            elif row.number > self._last_number:
                self._blame(f"lease {row.number} is recorded before its fleet (FL-1)")
        for shard, lease in leases.items():
            if lease != self.recorded.get(shard) and lease.number <= self._last_number:
                self._blame(f"shard {shard} gets lease {lease.number}, which is not new (SV-1)")
        self._last_number = max([self._last_number, *(one.number for one in leases.values())])
        self.recorded = leases

    # ------------------------------------------------------------ the network

    def on_write(self, end: StreamSocket, data: bytes, *, is_from_worker: bool) -> None:
        """Check the messages that a process writes to a socket."""
        stream = self._streams.get(end) or self._open(end if is_from_worker else end.other, end)
        stream.decoder.feed(data)
        if not stream.has_hello:
            hello = stream.decoder.take_hello()
            stream.has_hello = hello is not None
            self._on_message(stream.connection, hello)
        while stream.has_hello and (packet := stream.decoder.take()) is not None:
            for message in packet:
                self._on_message(stream.connection, message)
        if self._overlap:
            self._blame(self._overlap)
            self._overlap = ""

    def _open(self, worker_end: StreamSocket, end: StreamSocket) -> _Stream:
        connection, to_server = Connection(worker_end.slot), server_decoder(decode_hello)
        to_server.packet_bytes_max = WORKER_PACKET_BYTES_MAX
        self._streams[worker_end] = _Stream(connection, to_server)
        self._streams[worker_end.other] = _Stream(connection, worker_decoder())
        return self._streams[end]

    def _on_message(self, connection: Connection, message: object) -> None:
        match message:
            case messages.Append():
                self._on_append(connection, message)
            case messages.Committed():
                self._on_commit_reported(connection, message.ticket)
            case messages.Grant():
                self._on_grant(connection, message.leases)
            case messages.Revoke():
                self._on_revoke(connection, message.shard)
            case messages.Released():
                for shard in message.leases:
                    connection.leases.pop(shard, None)
                    connection.revoked.discard(shard)
            case messages.WorkerHello():
                connection.worker_id = message.worker_id
                connection.fleet = message.fleet or DEFAULT_FLEET
                if message.takes_shards:  # A test of a connection has an ID of its own.
                    self.connections[connection.slot] = connection
            case messages.Leave():
                self._mark("worker:left")
            case messages.Stragglers() | messages.StopStragglers() | messages.Borrow():
                self._mark(f"straggler:{type(message).__name__}")
            case messages.SessionEnd():
                self._on_end(connection, message)
            case _:
                pass

    def _on_append(self, connection: Connection, append: messages.Append) -> None:
        for ticket, shard, data in append.groups:
            key = _key_of(decode_group(data))
            lease = Lease(append.leases.get(shard, 0), connection.worker_id)
            self._authors.setdefault(key, set()).add(lease)
            connection.unreported.append((ticket, key))
            if lease != self.granted.get(self.homes.index(connection.fleet, shard)):
                self._mark("lease:stale-append")

    def _on_commit_reported(self, connection: Connection, ticket: int) -> None:
        unreported = connection.unreported
        while unreported and unreported[0][0] <= ticket:
            _, key = unreported.popleft()
            if key not in self._committed:
                self._blame(f"a group of {key[0]}/{key[1]} is reported before it is committed")

    def _on_grant(self, connection: Connection, leases: dict[int, int]) -> None:
        self._trace("grant", connection.slot, len(leases), min(leases, default=-1))
        self.grant_count += 1
        connection.leases.update(leases)
        for shard, number in leases.items():
            index = self.homes.index(connection.fleet, shard)
            lease, before = Lease(number, connection.worker_id), self.granted.get(index)
            if number > self._last_number:
                self._blame(f"lease {number} of shard {shard} is sent before its commit (SV-4)")
            if before is not None and before.number > number:
                continue  # A deposed server sends a grant that has been overtaken.
            if before is not None:
                is_same = before.worker_id == lease.worker_id
                self._mark("lease:reclaimed" if is_same else "lease:moved")
            self.granted[index] = lease

    def _on_revoke(self, connection: Connection, shard: int) -> None:
        self._mark("lease:revoked")
        if connection.revoked and not self.has_mixed_code:
            self._overlap = f"shard {shard} is revoked while {min(connection.revoked)} moves (SV-6)"
        connection.revoked.add(shard)
        if connection.revoked >= connection.leases.keys():
            self._overlap = ""  # One packet may take all the shards of a slow worker (PG-10).

    def _on_end(self, connection: Connection, end: messages.SessionEnd) -> None:
        self._trace("session-end", connection.slot, end.reason)
        self._mark(f"session:{end.reason}")
        if end.reason in _WORKER_ERRORS:
            self._blame(f"the server refuses worker {connection.slot}: {end.reason}: {end.text}")

    # ------------------------------------------------------------ step functions

    def lease_of(self, slot: int, run: str, key: str) -> int:
        """Check that a worker may start a step function now, and return its lease number."""
        shard, fleet = shard_of(run.rpartition("/")[0], SHARD_COUNT), self.homes.of_run(run)
        lease = self.granted.get(self.homes.index(fleet, shard), Lease(0, b""))
        if lease.worker_id != self.connections[slot].worker_id:
            self._blame(
                f"worker {slot} starts step {key} although another worker has been granted lease"
                f" {lease.number} of shard {shard} in fleet {fleet!r} (SV-3, FL-5)"
            )
        return lease.number


_WORKER_ERRORS = frozenset(
    messages.EndReason[name]
    for name in ("BAD_APPEND", "BAD_FRAME", "BAD_MESSAGE", "FENCED", "FLOODING", "TOO_LARGE")
)
"""A correct worker never gives the server one of these reasons to end its session."""


def _is_control(group: Group) -> bool:
    """Return whether a group has only the records that a server may add to a run."""
    records = decode_records(group.records)
    match records:
        case [Queued(stage=QueueStage.LEFT), *rest, Closed() as end]:  # It waited in its queue.
            records = [*rest, end]
        case _:
            pass
    return bool(records) and all(
        type(one) is Controlled or (type(one) is Closed and one.status == Status.TERMINATED)
        for one in records
    )


def _key_of(group: Group) -> GroupKey:
    return group.workflow_id, group.ordinal, group.marks, bytes(group.records)
