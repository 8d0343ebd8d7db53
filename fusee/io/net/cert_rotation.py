"""Connections outlive the certificates that secured them: they are made anew, one after another.

    files were renewed ──> a second connection to the same member ──agreed──> the old one is void

So whom the authority does not know any more is not heard for months because he has hung up never.
A connection that is replaced is no connection that has ended: nobody suspects a primary.

An operator cannot be called. His connection stays unless the new files may refuse him (L-8).
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Final, Protocol

from fusee.base.addresses import split_address

if TYPE_CHECKING:
    from collections.abc import Iterable

    from fusee.io.net.admin_connection import AdminConnection
    from fusee.io.net.peer_connection import PeerConnection
    from fusee.io.net.tls import Tls
    from fusee.wire.hello import LocalIdentity, Purpose

AGREED_S: Final = 2.0
"""So long the old connection waits for the new one."""
APART_S: Final = 1.0
"""Between one connection and the next: never are two of a group renewed at once."""
LATER_S: Final = 5.0
"""Of two who renew at once the one with the larger slot leaves it to the other."""


class Reconnector(Protocol):
    """The connections of this replica."""

    me: LocalIdentity

    async def call_once(
        self, slot: int, purpose: Purpose, host: str, port: int
    ) -> PeerConnection | None:
        """Connect with a member; None if that fails."""
        ...


class CertRotation:
    """Looks after the connections that were secured by `tls`."""

    def __init__(self, tls: Tls, peers: Reconnector) -> None:
        self._tls = tls
        self._peers = peers
        self._going: asyncio.Task[None] | None = None

    def look(
        self, connections: Iterable[PeerConnection], visits: Iterable[AdminConnection]
    ) -> None:
        """Called with every tick: begin with the next one that was secured by older files."""
        for visit in visits:
            if not self._tls.still_trusts(visit.tls):
                visit.abort()
        if self._going is not None and not self._going.done():
            return
        old = next((one for one in connections if self._is_old(one)), None)
        if old is not None:
            self._going = asyncio.get_running_loop().create_task(self._renew(old))

    async def close(self) -> None:
        """Begin nothing any more."""
        if self._going is not None:
            self._going.cancel()
            await asyncio.wait((self._going,))

    def _is_old(self, connection: PeerConnection) -> bool:
        return connection.session.peer is not None and not self._tls.secures(connection.tls)

    async def _renew(self, old: PeerConnection) -> None:
        peer, me = old.session.peer, self._peers.me
        assert peer is not None
        if peer.slot < me.slot:
            await asyncio.wait((old.gone,), timeout=LATER_S)
        row = next((one for one in (*me.members, *me.guests) if one.slot == peer.slot), None)
        if row is not None and not old.gone.done():
            address = split_address(row.address)
            new = await self._peers.call_once(peer.slot, peer.purpose, *address)
            if new is not None:
                first = asyncio.FIRST_COMPLETED
                await asyncio.wait((old.gone, new.gone), timeout=AGREED_S, return_when=first)
        old.abort()  # Whoever is let in connects again.
        await asyncio.sleep(APART_S)
