"""Build the status replies of replicas without running any."""

from __future__ import annotations

from functools import partial

import msgspec

from fusee.admin.status.replies import NoReply, PollFailure, Reply
from fusee.base.format_levels import OLDEST_LEVEL
from fusee.log.superblock import Member
from fusee.wire.admin_messages import BecomeLearner, PeerReport, ReplicaCondition, StatusReply

GROUP = bytes.fromhex("9f3c71ab4d0e42c5a8b1c6d7e8f90123")
NOW_US = 1_796_000_000_000_000


learner_request = partial(BecomeLearner, format_level=OLDEST_LEVEL)


def table(size: int = 3, *, life: int = 0) -> tuple[Member, ...]:
    return tuple(
        Member(slot, f"r{slot}", f"10.0.4.{slot + 11}:7001", bytes([life] * 15 + [slot]))
        for slot in range(size)
    )


def standing(slot: int, *, view: int = 12, size: int = 3, op: int = 100, **changes) -> StatusReply:
    """A replica of a sound group; the primary is told of the others."""
    leads = view % size == slot
    others = [other for other in range(size) if other != slot]
    acked = {"durable_op": op, "lag_ops": 0, "lag_ms": 0, "lag_bytes": 0} if leads else {}
    sound = StatusReply(
        cluster="orders",
        name=f"r{slot}",
        address=table(size)[slot].address,
        version="1.0.3",
        status=ReplicaCondition.NORMAL,
        at_us=NOW_US,
        incarnation=table(size)[slot].incarnation,
        group_id=GROUP,
        slot=slot,
        epoch=1,
        members=table(size),
        view=view,
        log_view=view,
        view_since_us=NOW_US - 130_000_000,
        is_leading=leads,
        head_op=op,
        durable_op=op,
        commit_op=op,
        readable_level=OLDEST_LEVEL,
        format_level=OLDEST_LEVEL,
        peers=tuple(PeerReport(other, is_connected=True, heard_ms=4, **acked) for other in others),
    )
    return msgspec.structs.replace(sound, **changes)


def blank(slot: int, **changes) -> StatusReply:
    """A replica that belongs to no group."""
    said = StatusReply(
        "orders", f"r{slot}", table()[slot].address, "1.0.3", ReplicaCondition.BLANK, at_us=NOW_US
    )
    return msgspec.structs.replace(said, **{"readable_level": OLDEST_LEVEL, **changes})


def heard(said: StatusReply, address: str | None = None, *, age_s: int = 0) -> Reply:
    return Reply(address or said.address, said, 380, NOW_US - age_s * 1_000_000)


def dead(slot: int, trouble: PollFailure = PollFailure.CONNECTION_REFUSED) -> NoReply:
    address = table(5)[slot].address
    return NoReply(address, trouble, f"connection refused at {address}", 3)
