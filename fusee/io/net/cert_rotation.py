"""Replace connections, one at a time, after the certificate files have changed.

Otherwise a peer that is no longer trusted could keep its connection for months. The new connection
is opened before the old one is closed, so the replica sees no disconnect and does not suspect its
primary.

A replica cannot reconnect to an operator. An operator's connection stays open unless the new files
might refuse it (L-8).
"""

import asyncio
from collections.abc import Iterable
from typing import Final, Protocol

from fusee.base.addresses import split_address
lazy from fusee.io.net.admin_connection import AdminConnection
lazy from fusee.io.net.peer_connection import PeerConnection
lazy from fusee.io.net.tls import Tls
lazy from fusee.wire.hello import LocalIdentity, Purpose

HELLO_WAIT_S: Final = 2.0
"""How long the old connection stays open while the new one completes its hello."""
PAUSE_S: Final = 1.0
"""The pause between two replacements, so that a replica never replaces two at once."""
LATER_S: Final = 5.0
"""How long the replica with the higher slot waits, in case its peer is reconnecting too."""


class Reconnector(Protocol):
    """Opens connections for this replica."""

    me: LocalIdentity

    async def call_once(
        self, slot: int, purpose: Purpose, host: str, port: int
    ) -> PeerConnection | None:
        """Connect to a member. Return None on failure."""
        ...


class CertRotation:
    """Replaces the connections that were opened with older certificate files."""

    def __init__(self, tls: Tls, peers: Reconnector) -> None:
        self._tls = tls
        self._peers = peers
        self._task: asyncio.Task[None] | None = None

    def tick(
        self, connections: Iterable[PeerConnection], admin_connections: Iterable[AdminConnection]
    ) -> None:
        """Drop untrusted operators, and start replacing the next old connection. Call each tick."""
        for admin in admin_connections:
            if not self._tls.still_trusts(admin.tls):
                admin.abort()
        if self._task is not None and not self._task.done():
            return
        old = next((one for one in connections if self._is_old(one)), None)
        if old is not None:
            self._task = asyncio.get_running_loop().create_task(self._renew(old))

    async def close(self) -> None:
        """Cancel the replacement in progress."""
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait((self._task,))

    def _is_old(self, connection: PeerConnection) -> bool:
        return connection.session.peer is not None and not self._tls.secures(connection.tls)

    async def _renew(self, old: PeerConnection) -> None:
        peer, me = old.session.peer, self._peers.me
        assert peer is not None
        if peer.slot < me.slot:
            await asyncio.wait((old.gone,), timeout=LATER_S)
        row = next((one for one in (*me.members, *me.non_voters) if one.slot == peer.slot), None)
        if row is not None and not old.gone.done():
            address = split_address(row.address)
            new = await self._peers.call_once(peer.slot, peer.purpose, *address)
            if new is not None:
                first = asyncio.FIRST_COMPLETED
                await asyncio.wait((old.gone, new.gone), timeout=HELLO_WAIT_S, return_when=first)
        old.abort()  # A peer that is still trusted reconnects.
        await asyncio.sleep(PAUSE_S)
