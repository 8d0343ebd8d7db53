"""The connections of one replica to the others of its group, over TCP.

    peers = Peers(me, owner, tls)
    await peers.listen("10.0.0.1", 7001)
    peers.call({1: ("10.0.0.2", 7001)})       kept up from here on, come what may
    peers.send(1, message)                    now, or never: nothing waits for a connection

Of two replicas the one with the smaller slot calls, so there is one connection a pair; a new
one takes the place of the old. A connection that ends is a hint to the owner, no proof of
anything (N-11). Who calls again waits 5 ms, then longer, up to 200 ms.

What applications say to each other has a connection of its own for each pair, kept up in the same
way; `lines` has them. Operators' commands come to the same listener; `desk` answers them.

Lives on one loop. Strangers are refused by name, counted, and logged once for each reason and
host; whatever they send, the group goes on.
"""

from __future__ import annotations

import asyncio
import socket
import ssl
from collections import Counter
from contextlib import suppress
from ipaddress import ip_address
from typing import TYPE_CHECKING, Protocol

from msgspec.structs import replace

from fusee.base.addresses import join_address, split_address
from fusee.base.limits import STRANGERS_MAX, VISITS_MAX
from fusee.io.net.admin_connection import AdminConnection
from fusee.io.net.cert_rotation import CertRotation
from fusee.io.net.listener import Listener
from fusee.io.net.peer_connection import HELLO_S, PeerConnection
from fusee.io.net.refusal_counter import RefusalCounter
from fusee.io.net.tls import reason_of
from fusee.vr.messages import encode
from fusee.vr.reconfig.members import FIRST_EPOCH, GUESTS_FROM
from fusee.wire.hello import Purpose, number_of
from fusee.wire.session import Session, message_frame

if TYPE_CHECKING:
    from collections.abc import Mapping
    from random import Random

    from fusee.base.measurements import PeerTraffic
    from fusee.io.net.admin_connection import RequestHandler
    from fusee.io.net.rpc import RpcTransport
    from fusee.io.net.tls import Tls
    from fusee.log.superblock import Member
    from fusee.vr.messages import AnyMessage
    from fusee.vr.reconfig.members import MemberTable
    from fusee.wire.frame import BadFrame
    from fusee.wire.hello import LocalIdentity
    from fusee.wire.session import ReceivedMessage

AGAIN_S_MIN, AGAIN_S_MAX = 0.005, 0.2
STAYS_AWAY_S = 0.5
"""How long a member with a smaller slot may be missing before it is called itself."""
CALL_S = 2.0
"""How long a call may take to be answered by the other's machine."""
VISITS_END_S = 0.5
"""How long closing waits for answers that are on their way to operators."""


class PeersOwner(Protocol):
    """Who the group's messages are for."""

    def on_message(self, slot: int, message: AnyMessage) -> None:
        """A member has said something."""
        ...

    def on_connected(self, slot: int) -> None:
        """A member can be spoken to."""
        ...

    def on_disconnected(self, slot: int) -> None:
        """The connection to a member has ended: perhaps it is dead."""
        ...

    def on_failure(self, error: BaseException) -> None:
        """One of these has raised. Nothing more is handed over."""
        ...


class Peers:
    """The mesh as one replica sees it."""

    def __init__(
        self,
        me: LocalIdentity,
        owner: PeersOwner,
        random: Random,
        tls: Tls | None = None,
        *,
        desk: RequestHandler | None = None,
        lines: RpcTransport | None = None,
        hello_s: float = HELLO_S,
    ) -> None:
        self.me = me
        """What the next hello says; connections that are agreed stay."""
        self.refused = RefusalCounter()
        """Connections that were refused or ended by a fault, by reason."""
        self.dropped: Counter[int] = Counter()
        """Messages that found no connection or no room, by slot."""
        self._traffic: PeerTraffic | None = None
        self._owner = owner
        self._random = random
        self._tls = tls
        self._hello_s = hello_s
        self._desk = desk
        self._lines = lines
        self._visits: dict[AdminConnection, None] = {}  # In the order in which they came.
        self._up: dict[int, PeerConnection] = {}
        self._all: dict[PeerConnection, None] = {}  # In the order in which they were made.
        self._calls: dict[tuple[int, Purpose, str, int], asyncio.Task[None]] = {}
        listening = tls.listening if tls is not None else None
        self._door = Listener(self._connection, self.refused.note, listening, hello_s)
        self._renewal = CertRotation(tls, self) if tls is not None else None
        self._has_failed = False
        self._last_message: AnyMessage | None = None
        self._last_frame = b""
        """The frame of that message: a broadcast is encoded and checksummed only once."""

    @property
    def connected(self) -> frozenset[int]:
        """Slots of the members that can be spoken to."""
        return frozenset(self._up)

    # ------------------------------------------------------------ coming and going

    async def listen(self, host: str, port: int) -> int:
        """Begin to listen; return the port, which is another one where 0 was asked for.

        Raises OSError where the address cannot be had.
        """
        try:
            return await self._door.open(host, port)
        except OSError as error:
            raise OSError(
                error.errno,
                f"cannot listen at {join_address(host, port)}: {error.strerror}. Is this the"
                " address of this replica and not of another one, and is the port free?",
            ) from error

    def call(self, addresses: Mapping[int, tuple[str, int]]) -> None:
        """Keep up connections to these members, and to no others.

        Members with a smaller slot are left out: they call. But who has missed a change of members
        may not know where this one is; then it is called when it has not come for a while.
        """
        is_member = any(row.incarnation == self.me.incarnation for row in self.me.members)
        wanted = {
            (slot, purpose, *address)
            for slot, address in addresses.items()
            for purpose in (Purpose if is_member else (Purpose.PROTOCOL,))
            if (slot > self.me.slot or self.me.epoch > FIRST_EPOCH)
            and self._may_have(slot, purpose)
        }
        for call in self._calls.keys() - wanted:
            self._calls.pop(call).cancel()
        for call in sorted(wanted - self._calls.keys()):
            task = asyncio.get_running_loop().create_task(self._keep_calling(*call))
            self._calls[call] = task

    def _may_have(self, slot: int, purpose: Purpose) -> bool:
        """Whether there may be such a connection: applications of members call each other."""
        return purpose is Purpose.PROTOCOL or (self._lines is not None and slot < GUESTS_FROM)

    def meet(self, table: MemberTable, guests: tuple[Member, ...]) -> None:
        """Go by another table of members, on the same connections as far as they are in it.

        Who is in it no more is hung up on, and not let in again (L-2). Neither is a replica that
        cannot read the table's format level (K-4).
        """
        self.me = replace(
            self.me,
            epoch=table.epoch,
            members=table.members,
            guests=guests,
            format_level=table.format_level,
        )
        self._up = {}
        moved: list[tuple[int, int]] = []
        known = {row.incarnation for row in (*table.members, *guests)}
        for connection in list(self._all):
            connection.session.me = self.me
            before = connection.session.peer
            if before is None:
                continue
            slot = before.slot % GUESTS_FROM
            number = number_of(self.me, slot, before.incarnation, before.purpose)
            is_stranger = before.incarnation not in known and before.epoch <= table.epoch
            heard_as = number if before.purpose is Purpose.PROTOCOL else slot
            is_certified = connection.session.may_be(heard_as)
            may_stay = is_certified and before.readable_level >= table.format_level
            if is_stranger or not (may_stay and self._may_have(number, before.purpose)):
                connection.abort()
                if before.purpose is Purpose.PROTOCOL:
                    moved.append((before.slot, -1))
            elif before.purpose is Purpose.PROTOCOL:
                connection.session.peer = replace(before, slot=number)
                self._up[number] = connection
                if number != before.slot:
                    moved.append((before.slot, number))
        for old, new in moved:
            if old not in self._up:
                self._owner.on_disconnected(old)
            if new >= 0:
                self._owner.on_connected(new)
        own = self.me.own.address if self.me.own is not None else ""
        rows = [row for row in (*table.members, *guests) if row.address != own]
        self.call({row.slot: split_address(row.address) for row in rows})

    def look(self) -> None:
        """Called with every tick: see to connections that older certificates have secured."""
        if self._renewal is not None:
            self._renewal.look(self._all, self._visits)

    async def close(self) -> None:
        """Hang up on everybody and listen no more. Idempotent."""
        await self._door.close()
        if self._renewal is not None:
            await self._renewal.close()
        calls, self._calls = list(self._calls.values()), {}
        for task in calls:
            task.cancel()
        everybody = list(self._all)
        for connection in everybody:
            connection.abort()
        visits = list(self._visits)
        for visit in visits:
            visit.close()
        await asyncio.gather(*calls, return_exceptions=True)
        await asyncio.gather(*(connection.gone for connection in everybody))
        if visits:
            # Who does not take its answer is not waited for.
            await asyncio.wait([visit.gone for visit in visits], timeout=VISITS_END_S)

    # ------------------------------------------------------------ messages

    def measure(self, traffic: PeerTraffic) -> None:
        """Count the protocol messages in `traffic` from now on."""
        traffic.dropped = self.dropped
        self._traffic = traffic

    def send(self, slot: int, message: AnyMessage) -> None:
        """Send a message to a member, if it can be spoken to now."""
        connection = self._up.get(slot)
        if connection is not None:
            if message is not self._last_message:
                self._last_frame = message_frame(self.me.group_id, encode(message))
                self._last_message = message
            if connection.send(self._last_frame):
                if self._traffic is not None:
                    self._traffic.sent[slot, type(message)] += 1
                    self._traffic.sent_bytes[slot] += len(self._last_frame)
                return
        self.dropped[slot] += 1

    # ------------------------------------------------------------ calling

    async def _keep_calling(self, slot: int, purpose: Purpose, host: str, port: int) -> None:
        again_s = AGAIN_S_MIN
        while True:
            await self._until_it_is_missing(slot, purpose)
            connection = await self.call_once(slot, purpose, host, port)
            if connection is not None:
                await asyncio.shield(connection.gone)
                if connection.session.peer is not None:
                    again_s = AGAIN_S_MIN
            # Half of it by chance: replicas that were cut off together do not come together.
            await asyncio.sleep(again_s * (0.5 + self._random.random() / 2))
            again_s = min(2 * again_s, AGAIN_S_MAX)

    async def _until_it_is_missing(self, slot: int, purpose: Purpose) -> None:
        """Wait until there is no connection with a replica; for a while, if it is the one to call.

        A learner and its primary may both be: each new connection would end that of the other.
        """
        while True:
            if slot < self.me.slot:
                await asyncio.sleep(STAYS_AWAY_S)
            agreed = [
                one
                for one in self._all
                if (peer := one.session.peer) is not None
                and (peer.slot, peer.purpose) == (slot, purpose)
            ]
            if not agreed:
                return
            await asyncio.shield(agreed[0].gone)

    async def call_once(
        self, slot: int, purpose: Purpose, host: str, port: int
    ) -> PeerConnection | None:
        """Connect with a member; None if that fails."""
        connection = self._connection(slot, purpose)
        try:
            async with asyncio.timeout(CALL_S):
                await self._connect(connection, host, port)
            return connection
        except Exception as error:  # Of TLS, the time limit, a name that can be none.
            connection.given_up()
            is_tls = isinstance(error, ssl.SSLError)
            if is_tls or not isinstance(error, OSError):  # Time may not mend it.
                connection.address = join_address(host, port)
                reason = reason_of(error) if is_tls else "no call"
                self.refused.note(connection.address, reason, str(error))
            return None
        except asyncio.CancelledError:
            connection.given_up()
            raise

    async def _connect(self, connection: PeerConnection, host: str, port: int) -> None:
        """Try the addresses of a host in turn; raise the last error if none accepts."""
        addresses = await _resolve(host)
        for address in addresses:
            try:
                await asyncio.get_running_loop().create_connection(
                    lambda: connection,
                    address,
                    port,
                    ssl=self._tls.calling if self._tls is not None else None,
                    server_hostname="" if self._tls is not None else None,
                )
                return
            except (ssl.SSLError, ConnectionResetError):
                raise  # The address accepted the connection, and the handshake failed.
            except OSError:
                if address == addresses[-1]:
                    raise

    def _connection(
        self, wants: int | None = None, purpose: Purpose = Purpose.PROTOCOL
    ) -> PeerConnection:
        def make_session(names: frozenset[str] | None) -> Session:
            self._all[connection] = None
            return Session(self.me, names, wants=wants, purpose=purpose)

        connection = PeerConnection(self, make_session, hello_s=self._hello_s)
        return connection

    # ------------------------------------------------------------ ConnectionOwner

    def made(self, connection: PeerConnection) -> None:
        """A socket is connected: who has not said a hello is a stranger."""
        strangers = [one for one in self._all if one.session.peer is None]
        if len(strangers) > STRANGERS_MAX:
            # The oldest goes: a member says its hello at once, and must not be kept out by others.
            oldest = strangers[0]
            del self._all[oldest]  # Its end comes later, and more may connect before that.
            self.refused.note(oldest.address, "too many without a hello")
            oldest.abort()

    def agreed(self, connection: PeerConnection) -> None:
        """A member is there. If it was there already the old connection is void."""
        peer = connection.session.peer
        assert peer is not None
        if peer.purpose is Purpose.CALLS:
            if self._lines is not None and self._may_have(peer.slot, peer.purpose):
                self._lines.agreed(connection, peer.slot)
            else:
                self.refused.note(connection.address, "no calls here")
                connection.abort()
            return
        before = self._up.get(peer.slot)
        self._up[peer.slot] = connection
        if before is not None:
            before.abort()
        self._owner.on_connected(peer.slot)

    def visited(self, connection: PeerConnection, transport: asyncio.Transport) -> None:
        """An operator's command is there."""
        self._all.pop(connection, None)
        if self._desk is None or len(self._visits) >= VISITS_MAX:
            self.refused.note(
                connection.address, "too many operators" if self._desk else "no operators here"
            )
            transport.abort()
            return

        def on_end(visit: AdminConnection, bad: BadFrame | None) -> None:
            self._visits.pop(visit, None)
            if bad is not None:
                self.refused.note(connection.address, str(bad.fault), str(bad))

        visit = AdminConnection(transport, connection.session.take_decoder(), self._desk, on_end)
        self._visits[visit] = None
        transport.set_protocol(visit)

    def heard(self, connection: PeerConnection, message: ReceivedMessage) -> None:
        """A member has said something; what a replaced connection still brings is late."""
        peer = connection.session.peer
        assert peer is not None
        if isinstance(message, bytes):
            if (lines := self._lines_of(connection)) is not None:
                lines.heard(connection, message)
        elif not self._has_failed and self._up.get(peer.slot) is connection:
            if self._traffic is not None:
                self._traffic.received[peer.slot, type(message)] += 1
            self._owner.on_message(peer.slot, message)

    def emptied(self, connection: PeerConnection) -> None:
        """A member takes bytes again: more of its calls can follow."""
        if (lines := self._lines_of(connection)) is not None:
            lines.emptied(connection)

    def ended(self, connection: PeerConnection) -> None:
        """A connection is gone."""
        self._all.pop(connection, None)
        refusal, peer = connection.refusal, connection.session.peer
        if refusal is not None:
            self.refused.note(connection.address, *refusal)
        if (lines := self._lines_of(connection)) is not None:
            lines.ended(connection)
        if peer is None or self._up.get(peer.slot) is not connection:
            return
        del self._up[peer.slot]
        if not self._has_failed:
            try:
                self._owner.on_disconnected(peer.slot)
            except BaseException as error:
                self.failed(error)

    def _lines_of(self, connection: PeerConnection) -> RpcTransport | None:
        """Return who has this connection, if it is one for calls."""
        peer = connection.session.peer
        is_theirs = peer is not None and peer.purpose is Purpose.CALLS and peer.slot < GUESTS_FROM
        return self._lines if is_theirs else None

    def failed(self, error: BaseException) -> None:
        """The owner has raised: hand nothing more to it."""
        if not self._has_failed:
            self._has_failed = True
            self._owner.on_failure(error)


async def _resolve(host: str) -> list[str]:
    """Return the distinct IP addresses of a host.

    `create_connection` could resolve the name itself. But if uvloop's is cancelled meanwhile, it
    abandons the look-up and later logs its failure as an exception that nobody retrieved.
    """
    with suppress(ValueError):
        return [str(ip_address(host))]
    found = await asyncio.get_running_loop().getaddrinfo(host, None, type=socket.SOCK_STREAM)
    return list(dict.fromkeys(str(entry[4][0]) for entry in found))
