"""The identities of the three replicas of a test group."""

from __future__ import annotations

import socket

from fusee.log.superblock import Member
from fusee.wire.hello import LocalIdentity, certificate_name

GROUP = b"the group we try"
NAMES = ("a", "b", "c")


def _closed_address() -> str:
    """Return a loopback address that refuses connections for as long as this process lives."""
    reserved = socket.socket()
    reserved.bind(("127.0.0.1", 0))
    host, port = reserved.getsockname()
    reserved.detach()
    return f"{host}:{port}"


ADDRESSES = {name: _closed_address() for name in NAMES}
"""Replicas call the members of their table, and must not ask a name server for them."""


def incarnation(slot: int, life: int = 0) -> bytes:
    return bytes([life]) * 15 + bytes([slot])


def members(**lives: int) -> tuple[Member, ...]:
    return tuple(
        Member(slot, name, ADDRESSES[name], incarnation(slot, lives.get(name, 0)))
        for slot, name in enumerate(NAMES)
    )


def replica(name: str, *, epoch: int = 1, life: int = 0, group: bytes = GROUP, **lives: int):
    """What a replica knows; `lives` are the incarnations that it has in its table."""
    slot = NAMES.index(name)
    table = members(**lives)
    own = Member(slot, name, ADDRESSES[name], incarnation(slot, life))
    return LocalIdentity("orders", slot, own.incarnation, "1.2.3", group, epoch, table, own=own)


def blank(name: str) -> LocalIdentity:
    slot = NAMES.index(name)
    return LocalIdentity("orders", slot, incarnation(slot), "1.2.3")


def certificate(*names: str, cluster: str = "orders") -> frozenset[str]:
    return frozenset(certificate_name(cluster, name) for name in names)
