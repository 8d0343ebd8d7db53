"""Find out which user of this machine has the other end of a TCP connection.

Every user of a machine can reach its loopback addresses. Without TLS, the owner of the socket at
the other end is the only credential there is (N-18). Linux tells it through `sock_diag`. Where a
sandbox forbids that, the slower table in `/proc` has it too.
"""

import os
import socket
import struct
import sys
from collections.abc import Iterator
from contextlib import suppress
from ipaddress import ip_address
from typing import Any, Final, NamedTuple

_NETLINK_SOCK_DIAG, _SOCK_DIAG_BY_FAMILY, _NLM_F_REQUEST = 4, 20, 1
_ALL_BITS: Final = 0xFFFF_FFFF
_TCP_ESTABLISHED, _TCP_LISTEN = 1, 10
_HEADER: Final = struct.Struct("=IHHII")
"""`struct nlmsghdr`: length, type, flags, sequence number and sender."""
_REQUEST: Final = struct.Struct("=BBxxI36sIII")
"""`struct inet_diag_req_v2`: family, protocol, states, both ends, interface and cookie."""
_ANSWER: Final = struct.Struct("=xB62xII")
"""Of `struct inet_diag_msg`: the state, the user and the inode."""
_ENDS: Final = struct.Struct("!HH16s16s")
_ANSWER_BYTES_MAX: Final = 4096
_MAPPED_PREFIX: Final = bytes(10) + b"\xff\xff"
"""What precedes an IPv4 address in an IPv6 socket."""


class End(NamedTuple):
    """One end of a connection."""

    host: bytes
    """Four bytes for IPv4, and sixteen for IPv6."""
    port: int

    @classmethod
    def of(cls, address: tuple[Any, ...]) -> End:
        """Convert the address that a socket gives."""
        family = socket.AF_INET6 if ":" in address[0] else socket.AF_INET
        host = socket.inet_pton(family, address[0].partition("%")[0])
        return cls(host.removeprefix(_MAPPED_PREFIX), address[1])


class _Socket(NamedTuple):
    state: int
    user: int
    inode: int


def user_refusal(connection: socket.socket, setting: str) -> str | None:
    """Return why an accepted connection is not that of this user or root, or None if it is.

    The text is empty if the client has left, as a check of the port does. `setting` names the way
    to admit everyone. Only Linux is checked.
    """
    if sys.platform != "linux":
        return None
    try:
        client, server = End.of(connection.getpeername()), End.of(connection.getsockname())
    except OSError:
        return ""
    user = user_by_netlink(client, server)
    if user is None and _has_left(connection):
        return ""
    if user is None:
        user = user_by_table(client, server)
    if user in (0, os.geteuid()):
        return None
    who = "the user of this connection is unknown" if user is None else f"this is user {user}"
    return (
        f"without TLS, this port admits only user {os.geteuid()} and root, and {who}; use"
        f" certificates, or set {setting} to admit everyone who can reach the port"
    )


def is_own_listener(connection: socket.socket) -> bool:
    """Return whether a connection leads to a port of this machine at which this user listens.

    Only Linux tells the user, so elsewhere every loopback address counts.
    """
    server = End.of(connection.getpeername())
    if not ip_address(server.host).is_loopback:
        return False
    if sys.platform != "linux":
        return True
    # An end that the server has not accepted yet has no owner, so this looks for the listener.
    if found := _ask_kernel(server, End(bytes(len(server.host)), 0)):
        return found.user == os.geteuid()
    users = {
        user
        for local, remote, user in _sockets_in_table()
        if not remote.port and local.port == server.port
        if local.host == server.host or not any(local.host)
    }
    return users == {os.geteuid()}


def user_by_netlink(client: End, server: End) -> int | None:
    """Ask the kernel for the owner of the client's socket. None if it names no process's socket."""
    found = _ask_kernel(client, server)
    # A closed socket has no inode, and is shown as root's although its data can still arrive.
    return found.user if found and found.inode and found.state != _TCP_LISTEN else None


def _ask_kernel(local: End, remote: End) -> _Socket | None:
    """Return the socket with these ends, or else the one that listens at `local`."""
    family = socket.AF_INET if len(local.host) == 4 else socket.AF_INET6
    ends = _ENDS.pack(local.port, remote.port, local.host, remote.host)
    request = _REQUEST.pack(family, socket.IPPROTO_TCP, _ALL_BITS, ends, 0, _ALL_BITS, _ALL_BITS)
    header = _HEADER.pack(_HEADER.size + len(request), _SOCK_DIAG_BY_FAMILY, _NLM_F_REQUEST, 0, 0)
    try:
        with socket.socket(socket.AF_NETLINK, socket.SOCK_DGRAM, _NETLINK_SOCK_DIAG) as kernel:
            kernel.send(header + request)
            answer = kernel.recv(_ANSWER_BYTES_MAX, socket.MSG_DONTWAIT)
    except OSError:
        return None
    if _HEADER.unpack_from(answer)[1] != _SOCK_DIAG_BY_FAMILY:
        return None
    return _Socket(*_ANSWER.unpack_from(answer, _HEADER.size))


def user_by_table(client: End, server: End) -> int | None:
    """Like `user_by_netlink`, but search the list of all sockets."""
    found = (user for *ends, user in _sockets_in_table() if ends == [client, server])
    return next(found, None)


def _sockets_in_table() -> Iterator[tuple[End, End, int]]:
    """Yield both ends and the user of each socket that a process has open."""
    for name in ("tcp", "tcp6"):
        with suppress(OSError), open(f"/proc/self/net/{name}", encoding="ascii") as table:
            next(table, None)
            for line in table:
                _, local, remote, _, _, _, _, user, _, inode, *_ = line.split()
                if inode != "0":
                    yield _end_in(local), _end_in(remote), int(user)


def _end_in(text: str) -> End:
    """Parse an address of the table, whose host is in 32-bit words of the machine's byte order."""
    host, _, port = text.partition(":")
    words = (int(host[at : at + 8], 16) for at in range(0, len(host), 8))
    packed = b"".join(word.to_bytes(4, sys.byteorder) for word in words)
    return End(packed.removeprefix(_MAPPED_PREFIX), int(port, 16))


def _has_left(connection: socket.socket) -> bool:
    """Return whether the client has closed its end, which `sock_diag` then shows without a user."""
    state = connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1)[0]
    return state != _TCP_ESTABLISHED
