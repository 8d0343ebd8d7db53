"""A replica that has no group yet: it listens and waits for `fusee cluster init`.

The command first reserves every replica durably, and only then sends them the member table. So the
same command can finish an interrupted init, or undo it while no replica has the table (F-1, F-2).
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import closing

import msgspec

from fusee.base.errors import DirectoryRefused, EngineError
from fusee.base.format_levels import INITIAL_LEVEL, NEWEST_LEVEL, OLDEST_LEVEL, too_old
from fusee.io.net.peers import Peers
from fusee.io.wal.bootstrap import BootstrapPoint, create_group_from_log, new_learner
from fusee.io.wal.files import (
    check_blank,
    format_directory,
    is_storage_low,
    load_superblock,
    read_superblock,
)
from fusee.io.wal.reservation import Reservation, format_member, load_reservation, save_reservation
from fusee.log.recovery.standalone_scan import LogScan
from fusee.log.superblock import BatchId, Checkpoint, Superblock
from fusee.store.catch_up import apply_missing_batches
from fusee.store.checkpoint.export import checkpoint_at
from fusee.store.validation import open_database
from fusee.wire.admin_messages import (
    Answer,
    BecomeLearner,
    CreateGroup,
    GetStatus,
    GroupCreated,
    Question,
    Release,
    Released,
    ReplicaCondition,
    RequestRefusal,
    RequestRefusalReason,
    Reserve,
    Reserved,
    StatusReply,
)
from fusee.wire.hello import TEXT_MAX, LocalIdentity
from fusee.wire.member_table import has_room, is_table
lazy from fusee.base.replica_settings import ReplicaSettings
lazy from fusee.io.host.environment import Environment
lazy from fusee.io.net.tls import Tls
lazy from fusee.log.device import Device
lazy from fusee.store.stores import Stores
lazy from fusee.vr.messages import AnyMessage


class ReplicaIdentity(msgspec.Struct, frozen=True):
    """This replica's identity, as configured by the application."""

    cluster: str
    name: str
    address: str
    """The address at which its peers reach it."""
    version: str
    replicas: tuple[str, ...] = ()
    """The addresses of all replicas, including this one."""
    settings: ReplicaSettings | None = None


class UninitializedNode:
    """Answers operators for a directory that belongs to no group.

    The directory is empty, or belongs to a standalone engine. In the second case it can only become
    slot 0 of a group that keeps its ID and starts with its log. Implements
    `fusee.io.net.admin_connection.RequestHandler`.
    """

    def __init__(
        self,
        device: Device,
        me: ReplicaIdentity,
        environment: Environment,
        checkpoint: Callable[[], Checkpoint] = Checkpoint,
    ) -> None:
        """`checkpoint` returns the initial checkpoint of a group created from this log (F-4).

        Raises `DirectoryRefused` if the directory belongs to a group or is damaged.
        """
        self.founded: asyncio.Future[Superblock] = asyncio.get_running_loop().create_future()
        """Resolves when the directory has joined a group, and fails if the disk does."""
        self._device = device
        self._me = me
        self._environment = environment
        self._checkpoint = checkpoint
        loaded = load_superblock(device)
        alone = loaded[0].superblock if loaded is not None else None
        if alone is not None and alone.is_of_group:
            raise DirectoryRefused("superblock: this directory belongs to a group already")
        if alone is None:
            check_blank(device)
        self._has_log = alone is not None
        self._format_level = INITIAL_LEVEL if alone is None else alone.format_level
        self._reserved = (
            load_reservation(device)
            if alone is None
            else Reservation(alone.group_id, 0, alone.incarnation)
        )

    async def answer(self, question: Question) -> Answer:
        """Answer one request."""
        if self.founded.done():
            return RequestRefusal(
                RequestRefusalReason.NOT_BLANK, f"{self._me.name} is already joining its group"
            )
        try:
            match question:
                case GetStatus():
                    return self._status()
                case Reserve():
                    return self._reserve(question)
                case CreateGroup() | BecomeLearner() if question.format_level > NEWEST_LEVEL:
                    text = f"{self._me.name} does not read format level {question.format_level}"
                    return RequestRefusal(
                        RequestRefusalReason.LEVEL_NOT_READ, f"{text}: upgrade Fusee on it"
                    )
                case CreateGroup() | BecomeLearner() if question.format_level < OLDEST_LEVEL:
                    text = too_old("the group", question.format_level)
                    return RequestRefusal(RequestRefusalReason.LEVEL_NOT_READ, text)
                case CreateGroup():
                    return self._create_group(question)
                case BecomeLearner():
                    return self._become_learner(question)
                case Release():
                    return self._release(question)
                case _:
                    return RequestRefusal(
                        RequestRefusalReason.NOT_LEADING, f"{self._me.name} belongs to no group yet"
                    )
        except EngineError as error:  # Nothing was changed.
            return RequestRefusal(
                RequestRefusalReason.FAILED, f"{self._me.name}: {error}"[:TEXT_MAX]
            )
        except OSError as error:
            # The disk's content is now unknown, so the process must restart (S-8).
            self.founded.set_exception(error)
            return RequestRefusal(
                RequestRefusalReason.FAILED, f"the disk of {self._me.name} failed: {error}"
            )

    def _status(self) -> StatusReply:
        me, reserved = self._me, self._reserved
        status = StatusReply(
            cluster=me.cluster,
            name=me.name,
            address=me.address,
            version=me.version,
            status=ReplicaCondition.BLANK,
            at_us=self._environment.clock.wall_us(),
            named=me.replicas,
            settings=me.settings,
            is_full=is_storage_low(self._device),
            readable_level=NEWEST_LEVEL,
            format_level=self._format_level,
        )
        if reserved is None:
            return status
        return msgspec.structs.replace(
            status,
            group_id=reserved.group_id,
            slot=reserved.slot,
            incarnation=reserved.incarnation,
            has_log=self._has_log,
        )

    def _reserve(self, asked: Reserve) -> Reserved | RequestRefusal:
        """Reserve the directory for a slot. A repeated request gets the same answer (F-1)."""
        reserved = self._reserved
        if reserved is None:
            incarnation = self._environment.entropy(16)
            reserved = Reservation(asked.group_id, asked.slot, incarnation)
            save_reservation(self._device, reserved)
            self._reserved = reserved
        elif (reserved.group_id, reserved.slot) != (asked.group_id, asked.slot):
            return self._refuse_other_group(reserved)
        return Reserved(reserved.incarnation)

    def _create_group(self, asked: CreateGroup) -> GroupCreated | RequestRefusal:
        """Become a member, if the table lists this directory in its reserved slot (F-2)."""
        name, reserved = self._me.name, self._reserved
        if reserved is None:
            return RequestRefusal(
                RequestRefusalReason.NOT_RESERVED, f"{name} was not reserved for this group"
            )
        if reserved.group_id != asked.group_id:
            return self._refuse_other_group(reserved)
        if (
            not is_table(asked.members)
            or reserved.slot >= len(asked.members)
            or asked.members[reserved.slot].incarnation != reserved.incarnation
        ):
            return RequestRefusal(
                RequestRefusalReason.BAD_TABLE,
                f"the member table does not list {name} in its reserved slot",
            )
        if self._has_log:
            founded = create_group_from_log(
                self._device, asked.members, self._checkpoint(), asked.format_level
            )
        else:
            founded = BootstrapPoint(
                asked.group_id, asked.head, asked.shard_count, asked.format_level
            )
            format_member(self._device, reserved, founded, asked.members)
        self._end()
        return GroupCreated(founded.head, founded.shard_count)

    def _become_learner(self, asked: BecomeLearner) -> GroupCreated | RequestRefusal:
        """Become a learner of an existing group, which later makes it a member (M-8)."""
        name, reserved, own = self._me.name, self._reserved, asked.own
        if reserved is None or self._has_log:
            return RequestRefusal(
                RequestRefusalReason.NOT_RESERVED, f"{name} was not reserved for this group"
            )
        if (reserved.group_id, reserved.slot) != (asked.group_id, own.slot):
            return self._refuse_other_group(reserved)
        if own.incarnation != reserved.incarnation or not has_room(asked.members, own):
            return RequestRefusal(
                RequestRefusalReason.BAD_TABLE, f"{name} does not fit into the member table"
            )
        if any(one.incarnation == own.incarnation for one in asked.members):
            return RequestRefusal(
                RequestRefusalReason.BAD_TABLE,
                f"{name} is already in the member table. If an init was interrupted, fusee cluster"
                " init finishes it. Otherwise start the replica on a completely empty directory",
            )
        group = BootstrapPoint(
            asked.group_id, shard_count=asked.shard_count, format_level=asked.format_level
        )
        new = new_learner(group, asked.epoch, asked.members, own)
        format_directory(self._device, new, now_us=0)  # The group's time comes from its log (TM-2).
        save_reservation(self._device, None)
        self._end()
        return GroupCreated()

    def _end(self) -> None:
        """Report that the directory now belongs to a group."""
        loaded = load_superblock(self._device)
        assert loaded is not None, "it was written just now"
        self.founded.set_result(loaded[0].superblock)

    def _release(self, asked: Release) -> Released | RequestRefusal:
        reserved = self._reserved
        if reserved is not None:
            if reserved.group_id != asked.group_id:
                return self._refuse_other_group(reserved)
            if not self._has_log:
                save_reservation(self._device, None)
                self._reserved = None
        return Released()

    def _refuse_other_group(self, reserved: Reservation) -> RequestRefusal:
        return RequestRefusal(
            RequestRefusalReason.RESERVED,
            f"{self._me.name} is reserved for slot {reserved.slot} of group"
            f" {reserved.group_id.hex()}",
        )


def make_initial_checkpoint(device: Device, stores: Stores) -> Checkpoint:
    """Durably apply the whole log to the store of a locked directory, and return its checkpoint.

    If the log was trimmed, the other members cannot fetch its early batches and need a checkpoint
    instead (C-6). It must exist before the group commits anything, so it is the run store at the
    end of the log (F-4).

    The checkpoint is empty if the log still begins with its first batch, because the other members
    then copy the log. Raises `DirectoryRefused` if the store is unusable, and the errors of
    `LogScan.batches`.
    """
    superblock = read_superblock(device)
    if superblock is None or superblock.base.op == 0:
        return Checkpoint()
    base, place = superblock.base, stores.place(superblock.store_op)
    with closing(open_database(place, superblock.group_id, base_op=base.op)) as store:
        scan = LogScan(device.read, device.files(), superblock)
        apply_missing_batches(store, BatchId(base.op, base.hash), scan.batches())
        store.apply((), is_savepoint=True)
        return checkpoint_at(store.state)


class _NoGroup:
    """A `fusee.io.net.peers.PeersOwner` for a blank replica, which accepts no peers."""

    def on_message(self, slot: int, message: AnyMessage) -> None:
        raise AssertionError("bug in Fusee: a replica without a group accepted a peer connection")

    def on_connected(self, slot: int) -> None:
        raise AssertionError("bug in Fusee: a replica without a group accepted a peer connection")

    def on_disconnected(self, slot: int) -> None:
        raise AssertionError("bug in Fusee: a replica without a group accepted a peer connection")

    def on_failure(self, error: BaseException) -> None:
        raise error


async def wait_for_init(
    device: Device,
    me: ReplicaIdentity,
    environment: Environment,
    host: str,
    port: int,
    tls: Tls | None = None,
    *,
    on_waiting: Callable[[], None],
    checkpoint: Callable[[], Checkpoint] = Checkpoint,
    is_plain: bool = False,
) -> Superblock:
    """Listen until the directory has joined a group, and return its superblock.

    `on_waiting` is called once operators can reach the replica. The listener is closed afterwards,
    so that the node can bind the address. Raises `DirectoryRefused`, or OSError if the address
    cannot be bound or the disk fails.
    """
    blank = UninitializedNode(device, me, environment, checkpoint)
    identity = LocalIdentity(me.cluster, 0, bytes(16), me.version)
    peers = Peers(identity, _NoGroup(), environment.random, tls, handler=blank, is_plain=is_plain)
    try:
        await peers.listen(host, port)
        on_waiting()
        return await blank.founded
    finally:
        await peers.close()
