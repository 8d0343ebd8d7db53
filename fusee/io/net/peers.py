"""The TCP connections of one replica to the other replicas of its group.

    peers = Peers(me, owner, random, tls)
    await peers.listen("10.0.0.1", 7001)
    peers.call({1: ("10.0.0.2", 7001)})       # connects, and reconnects from now on
    peers.send(1, message)                    # dropped if there is no connection

Either of two replicas connects, but the one with the higher slot waits a little first. Each pair
has one protocol connection, and a new one replaces the old one. A disconnect is only a hint that
the peer has failed (N-11). Reconnects back off from 5 ms to 200 ms.

Each pair has a second connection for forwarded client calls (`fusee.io.net.rpc`). Operators'
commands use the same listener (`fusee.io.net.admin_connection`).

Use it on one event loop. Unknown clients are refused with a reason, counted, and logged once per
reason and host. Nothing that they send can stop the replica.
"""

import asyncio
import socket
import ssl
from collections import Counter
from collections.abc import Mapping
from contextlib import suppress
from ipaddress import ip_address
from typing import Protocol
lazy from random import Random

from msgspec.structs import replace

from fusee.base.addresses import join_address, split_address
from fusee.base.limits import OPERATOR_CONNECTIONS_MAX, UNIDENTIFIED_CONNECTIONS_MAX
from fusee.io.net.admin_connection import AdminConnection, RequestHandler
from fusee.io.net.cert_rotation import CertRotation
from fusee.io.net.listener import Listener
from fusee.io.net.peer_connection import HELLO_S, PeerConnection
from fusee.io.net.refusal_counter import RefusalCounter
from fusee.io.net.tls import Tls, peer_expires_at_s, reason_of
from fusee.vr.messages import AnyMessage, encode
from fusee.vr.reconfig.members import FIRST_EPOCH, NON_VOTERS_FROM, MemberTable
from fusee.wire.hello import LocalIdentity, Purpose, in_epoch, number_of
from fusee.wire.session import ReceivedMessage, Session, message_frame
lazy from fusee.base.measurements import PeerTraffic
lazy from fusee.io.net.rpc import RpcTransport
lazy from fusee.log.superblock import Member
lazy from fusee.wire.frame import BadFrame

RECONNECT_S_MIN, RECONNECT_S_MAX = 0.005, 0.2
REMOVED_RECONNECT_S = 5.0
"""The delay after a refusal on a former member, which may be left running for days."""
AWAIT_INCOMING_S = 0.5
"""How long to wait for a member with a lower slot to connect, before connecting to it."""
CONNECT_S = 2.0
"""The timeout for opening a connection, and then for the answer to its hello."""
ADMIN_CLOSE_S = 0.5
"""How long `close` waits for answers to reach operators."""


class PeersOwner(Protocol):
    """Receives the protocol messages and connection events of a replica."""

    def on_message(self, slot: int, message: AnyMessage) -> None:
        """Handle a message from a member."""
        ...

    def on_connected(self, slot: int) -> None:
        """Handle a new connection to a member."""
        ...

    def on_disconnected(self, slot: int) -> None:
        """Handle a lost connection to a member, which may have died."""
        ...

    def on_failure(self, error: BaseException) -> None:
        """Handle an exception from one of the other callbacks. No more messages follow."""
        ...


class Peers:
    """All connections of one replica."""

    def __init__(
        self,
        me: LocalIdentity,
        owner: PeersOwner,
        random: Random,
        tls: Tls | None = None,
        *,
        handler: RequestHandler | None = None,
        rpc: RpcTransport | None = None,
        hello_s: float = HELLO_S,
        is_plain: bool = False,
    ) -> None:
        """Without TLS, only this user and root may connect, unless `is_plain` is set (N-18)."""
        self.me = me
        """The identity sent in future hellos. Changing it does not close existing connections."""
        self.refused = RefusalCounter()
        """Connections that were refused or ended by a fault, by reason."""
        self.certificate_ends_s: dict[bytes, float] = {}
        """When the last certificate that each member presented expires, by incarnation (AD-23)."""
        self.dropped: Counter[int] = Counter()
        """Messages dropped for lack of a connection or of buffer space, by slot."""
        self._traffic: PeerTraffic | None = None
        self._owner = owner
        self._random = random
        self._tls = tls
        self._is_plain = is_plain
        self._hello_s = hello_s
        self._handler = handler
        self._rpc = rpc
        self._admin_connections: dict[AdminConnection, None] = {}  # The oldest first.
        self._up: dict[int, PeerConnection] = {}
        self._all: dict[PeerConnection, None] = {}  # The oldest first.
        self._calls: dict[tuple[int, Purpose, str, int], asyncio.Task[None]] = {}
        self.unbound_address = ""
        """While the member table has this as its own address, the replica calls nobody (L-9)."""
        self._addresses: Mapping[int, tuple[str, int]] = {}
        self._redirects: Mapping[bytes, tuple[str, int]] = {}
        self._redirects_end: asyncio.TimerHandle | None = None
        self._listeners: list[Listener] = []
        self._cert_rotation = CertRotation(tls, self) if tls is not None else None
        self._has_failed = False
        self._last_message: AnyMessage | None = None
        self._last_frame = b""
        """The frame of that message: a broadcast is encoded and checksummed only once."""

    @property
    def connected(self) -> frozenset[int]:
        """The slots of the connected members."""
        return frozenset(self._up)

    # ------------------------------------------------------------ opening and closing

    async def listen(self, host: str, port: int) -> int:
        """Start listening and return the port, which the system chooses if `port` is 0.

        A second call adds an address. Raises OSError if the address cannot be bound.
        """
        listening = self._tls.listening if self._tls is not None else None
        listener = Listener(
            self._connection,
            self.refused.note,
            listening,
            self._hello_s,
            checks_users=not self._is_plain,
        )
        self._listeners.append(listener)
        try:
            return await listener.open(host, port)
        except OSError as error:
            raise OSError(
                error.errno,
                f"cannot listen at {join_address(host, port)}: {error.strerror}. Is this the"
                " address of this replica and not of another one, and is the port free?",
            ) from error

    def call(self, addresses: Mapping[int, tuple[str, int]]) -> None:
        """Maintain connections to exactly these members.

        A member with a lower slot normally connects to this one. It may not know this address
        after a membership change, or DNS may still give it an old one. So this replica connects to
        it if it stays away.
        """
        self._addresses = addresses
        is_member = any(row.incarnation == self.me.incarnation for row in self.me.members)
        wanted = {
            (slot, purpose, *address)
            for slot, address in self._redirected(addresses).items()
            for purpose in (Purpose if is_member else (Purpose.PROTOCOL,))
            if (slot != self.me.slot or self.me.epoch > FIRST_EPOCH)
            and self._may_have(slot, purpose)
        }
        for call in self._calls.keys() - wanted:
            self._calls.pop(call).cancel()
        for call in sorted(wanted - self._calls.keys()):
            task = asyncio.get_running_loop().create_task(self._keep_connected(*call))
            self._calls[call] = task

    def redirect(self, addresses: Mapping[bytes, tuple[str, int]], for_s: float) -> None:
        """Call members at these addresses, given by incarnation, for a limited time (M-15)."""
        if self._redirects_end is not None:
            self._redirects_end.cancel()
        if addresses:
            none: dict[bytes, tuple[str, int]] = {}
            loop = asyncio.get_running_loop()
            self._redirects_end = loop.call_later(for_s, self.redirect, none, 0)
        self._redirects = addresses
        self.call(self._addresses)

    def _redirected(self, addresses: Mapping[int, tuple[str, int]]) -> dict[int, tuple[str, int]]:
        """Return the addresses to call now."""
        me, redirects = self.me, self._redirects
        if me.own is not None and me.own.address == self.unbound_address and not redirects:
            return {}
        new = {row.slot: redirects.get(row.incarnation) for row in me.members}
        return {slot: new.get(slot) or address for slot, address in addresses.items()}

    def _may_have(self, slot: int, purpose: Purpose) -> bool:
        """Return whether such a connection is allowed. Only members exchange forwarded calls."""
        return purpose is Purpose.PROTOCOL or (self._rpc is not None and slot < NON_VOTERS_FROM)

    def set_members(self, table: MemberTable, non_voters: tuple[Member, ...]) -> None:
        """Switch to a new member table, and keep the connections to replicas that are still in it.

        A removed replica is disconnected and refused from now on (L-2). So is a replica that cannot
        read the table's format level (K-4). A connection for calls belongs to a slot, so it is
        replaced if its member gets another one (M-14).
        """
        self.me = replace(in_epoch(self.me, table), non_voters=non_voters)
        self._up = {}
        moved: list[tuple[int, int]] = []
        known = {row.incarnation for row in (*table.members, *non_voters)}
        for gone in self.certificate_ends_s.keys() - known:
            del self.certificate_ends_s[gone]
        for connection in list(self._all):
            connection.session.me = self.me
            before = connection.session.peer
            if before is None:
                continue
            slot = before.slot % NON_VOTERS_FROM
            number = number_of(self.me, slot, before.incarnation, before.purpose)
            is_stranger = before.incarnation not in known and before.epoch <= table.epoch
            may_stay = (
                (before.purpose is Purpose.PROTOCOL or number == before.slot)
                and connection.session.may_be(number)
                and before.readable_level >= table.format_level
            )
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
        rows = [row for row in (*table.members, *non_voters) if row.address != own]
        self.call({row.slot: split_address(row.address) for row in rows})

    def tick(self) -> None:
        """Replace connections that use outdated certificates. Call on every tick."""
        if self._cert_rotation is not None:
            self._cert_rotation.tick(self._all, self._admin_connections)

    def partial_bytes(self, slot: int) -> int | None:
        """Return how much of a member's next message has arrived, or None without a connection."""
        connection = self._up.get(slot)
        return None if connection is None else connection.session.partial_bytes

    def readable_level(self, slot: int) -> int:
        """Return the newest format level that a member reads, or 0 without a connection."""
        connection = self._up.get(slot)
        peer = None if connection is None else connection.session.peer
        return 0 if peer is None else peer.readable_level

    def close_stalled(self, slot: int, silent_s: float) -> None:
        """Close the connections to a silent member, so that new ones are opened (GN-22).

        The connection for calls takes the same path, and has no pings from an earlier release.
        """
        text = f"nothing has arrived for {silent_s:.0f} s, so this replica reconnects"
        self.refused.note(self._up[slot].address, "stalled", text)
        for connection in list(self._all):
            if (peer := connection.session.peer) is not None and peer.slot == slot:
                connection.abort()

    async def close(self) -> None:
        """Close all connections and stop listening. Idempotent."""
        for listener in self._listeners:
            await listener.close()
        if self._cert_rotation is not None:
            await self._cert_rotation.close()
        if self._redirects_end is not None:
            self._redirects_end.cancel()
        calls, self._calls = list(self._calls.values()), {}
        for task in calls:
            task.cancel()
        connections = list(self._all)
        for connection in connections:
            connection.abort()
        admin_connections = list(self._admin_connections)
        for admin in admin_connections:
            admin.close()
        await asyncio.gather(*calls, return_exceptions=True)
        await asyncio.gather(*(connection.gone for connection in connections))
        if admin_connections:
            # Do not wait long for an operator that is not reading its answer.
            await asyncio.wait([admin.gone for admin in admin_connections], timeout=ADMIN_CLOSE_S)

    # ------------------------------------------------------------ messages

    def measure(self, traffic: PeerTraffic) -> None:
        """Count the protocol messages in `traffic` from now on."""
        traffic.dropped = self.dropped
        self._traffic = traffic

    def send(self, slot: int, message: AnyMessage) -> None:
        """Send a message to a member, or drop it if there is no connection or no buffer space."""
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

    # ------------------------------------------------------------ outgoing connections

    async def _keep_connected(self, slot: int, purpose: Purpose, host: str, port: int) -> None:
        delay_s = RECONNECT_S_MIN
        while True:
            await self._wait_until_disconnected(slot, purpose)
            connection = await self.call_once(slot, purpose, host, port)
            if connection is not None:
                await asyncio.shield(connection.gone)
                if connection.session.peer is not None:
                    delay_s = RECONNECT_S_MIN
                elif connection.session.ended is not None and self.me.is_removed:
                    delay_s = REMOVED_RECONNECT_S
            # Add jitter, so that replicas that were cut off together do not reconnect together.
            await asyncio.sleep(delay_s * (0.5 + self._random.random() / 2))
            delay_s = min(2 * delay_s, RECONNECT_S_MAX)

    async def _wait_until_disconnected(self, slot: int, purpose: Purpose) -> None:
        """Wait until there is no connection to a replica, and longer if it should connect.

        Otherwise a learner and its primary could keep replacing each other's connection.
        """
        while True:
            if slot < self.me.slot:
                await asyncio.sleep(AWAIT_INCOMING_S)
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
        """Connect to a member. Return None on failure."""
        connection = self._connection(slot, purpose)
        try:
            async with asyncio.timeout(CONNECT_S):
                await self._connect(connection, host, port)
            return connection
        except Exception as error:  # A TLS error, a timeout or an invalid host name.
            connection.abandon()
            is_tls = isinstance(error, ssl.SSLError)
            if is_tls or not isinstance(error, OSError):  # Retrying may not fix these.
                connection.address = join_address(host, port)
                reason = reason_of(error) if is_tls else "no call"
                self.refused.note(connection.address, reason, str(error))
            return None
        except asyncio.CancelledError:
            connection.abandon()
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
            except ssl.SSLError, ConnectionResetError:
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

        hello_s = self._hello_s if wants is None else min(self._hello_s, CONNECT_S)
        connection = PeerConnection(self, make_session, hello_s=hello_s)
        return connection

    # ------------------------------------------------------------ ConnectionOwner

    def on_socket_connected(self, connection: PeerConnection) -> None:
        """Bound the number of connections that have not completed a hello."""
        strangers = [one for one in self._all if one.session.peer is None]
        if len(strangers) > UNIDENTIFIED_CONNECTIONS_MAX:
            # Drop the oldest. A member sends its hello at once, and others must not block it.
            oldest = strangers[0]
            del self._all[oldest]  # Remove it now: more clients may connect before it has closed.
            self.refused.note(oldest.address, "too many without a hello")
            oldest.abort()

    def on_peer_identified(self, connection: PeerConnection) -> None:
        """Register a member's connection, replacing any older one."""
        peer = connection.session.peer
        assert peer is not None
        if peer.purpose is Purpose.CALLS:
            if self._rpc is not None and self._may_have(peer.slot, peer.purpose):
                self._rpc.on_peer_identified(connection, peer.slot)
            else:
                self.refused.note(connection.address, "no calls here")
                connection.abort()
            return
        if connection.tls is not None:
            self.certificate_ends_s[peer.incarnation] = peer_expires_at_s(connection.tls)
        before = self._up.get(peer.slot)
        self._up[peer.slot] = connection
        if before is not None:
            before.abort()
        self._owner.on_connected(peer.slot)

    def on_operator(self, connection: PeerConnection, transport: asyncio.Transport) -> None:
        """Hand an operator's socket to an `AdminConnection`, or refuse it."""
        self._all.pop(connection, None)
        if self._handler is None or len(self._admin_connections) >= OPERATOR_CONNECTIONS_MAX:
            self.refused.note(
                connection.address, "too many operators" if self._handler else "no operators here"
            )
            transport.abort()
            return

        def on_end(admin: AdminConnection, bad: BadFrame | None) -> None:
            self._admin_connections.pop(admin, None)
            if bad is not None:
                self.refused.note(connection.address, str(bad.fault), str(bad))

        admin = AdminConnection(transport, connection.session.take_decoder(), self._handler, on_end)
        self._admin_connections[admin] = None
        transport.set_protocol(admin)

    def on_received(self, connection: PeerConnection, message: ReceivedMessage) -> None:
        """Deliver a member's message. Protocol messages of a replaced connection are dropped."""
        peer = connection.session.peer
        assert peer is not None
        if isinstance(message, bytes):
            if (rpc := self._rpc_of(connection)) is not None:
                rpc.on_received(connection, message)
        elif not self._has_failed and self._up.get(peer.slot) is connection:
            if self._traffic is not None:
                self._traffic.received[peer.slot, type(message)] += 1
            self._owner.on_message(peer.slot, message)

    def on_drained(self, connection: PeerConnection) -> None:
        """Resume sending forwarded calls to a member."""
        if (rpc := self._rpc_of(connection)) is not None:
            rpc.on_drained(connection)

    def on_closed(self, connection: PeerConnection) -> None:
        """Forget a closed connection, and tell the owner if it was the member's current one."""
        self._all.pop(connection, None)
        refusal, peer = connection.refusal, connection.session.peer
        if refusal is not None:
            self.refused.note(connection.address, *refusal)
        if (rpc := self._rpc_of(connection)) is not None:
            rpc.on_closed(connection)
        if peer is None or self._up.get(peer.slot) is not connection:
            return
        del self._up[peer.slot]
        if not self._has_failed:
            try:
                self._owner.on_disconnected(peer.slot)
            except BaseException as error:
                self.on_handler_error(error)

    def _rpc_of(self, connection: PeerConnection) -> RpcTransport | None:
        """Return the RPC transport if this connection carries forwarded calls, else None."""
        peer = connection.session.peer
        is_theirs = (
            peer is not None and peer.purpose is Purpose.CALLS and peer.slot < NON_VOTERS_FROM
        )
        return self._rpc if is_theirs else None

    def on_handler_error(self, error: BaseException) -> None:
        """Report the owner's exception once, and stop delivering messages to it."""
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
