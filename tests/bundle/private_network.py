"""A network namespace with a name server and an HTTPS server, which both listen on its loopback.

resolv.conf cannot name a port, and only in such a namespace is port 53 free and allowed. Run as a
program, this module opens the sockets there, hands them to the test, and keeps the namespace alive.
"""

import fcntl
import socket
import socketserver
import struct
import subprocess
import sys
import threading
from contextlib import contextmanager

ADDRESS = "127.0.0.1"
_SIOCSIFFLAGS, _IFF_UP = 0x8914, 1
_TYPE_A, _NO_SUCH_NAME = b"\0\1", 3


class NameServer(socketserver.BaseRequestHandler):
    """Answers from `server.addresses`, and adds each name to `server.asked`."""

    def handle(self):
        query, connection = self.request
        labels, end = [], 12
        while length := query[end]:
            labels.append(query[end + 1 : end + 1 + length].decode())
            end += 1 + length
        self.server.asked.append(name := ".".join(labels))
        address, answer = self.server.addresses.get(name), b""
        if address and query[end + 1 : end + 3] == _TYPE_A:
            answer = struct.pack("!3HIH", 0xC00C, 1, 1, 60, 4) + socket.inet_aton(address)
        flags = 0x8180 if address else 0x8180 | _NO_SUCH_NAME
        header = query[:2] + struct.pack("!5H", flags, 1, bool(answer), 0, 0)
        connection.sendto(header + query[12 : end + 5] + answer, self.client_address)


class Network:
    """`enter` is the command that runs another in the namespace."""

    def __init__(self, process_id, names, https):
        self.enter = ("nsenter", f"--target={process_id}", "--user", "--net")
        self.enter += ("--preserve-credentials",)
        self.names, self._https = names, https

    @contextmanager
    def serving_https(self, server, context):
        """Pass the connections to port 443 on to an HTTP server, with TLS."""

        def accept(connection, address, _):
            server.process_request(context.wrap_socket(connection, server_side=True), address)

        with _serving(socketserver.TCPServer, self._https, accept):
            yield


@contextmanager
def _serving(kind, listener, handler):
    with kind(listener.getsockname(), handler, bind_and_activate=False) as server:
        server.socket.close()
        server.socket = listener
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield server
        finally:
            server.shutdown()


@contextmanager
def private_network():
    """Yield a `Network` whose name server knows no name yet."""
    ours, theirs = socket.socketpair()
    command = ("unshare", "--map-root-user", "--net", sys.executable, "-P", __file__)
    with theirs:
        process = subprocess.Popen(command, stdin=theirs)
    with process, ours:
        dns, https = (socket.socket(fileno=fd) for fd in socket.recv_fds(ours, 1, 2)[1])
        with https, _serving(socketserver.UDPServer, dns, NameServer) as names:
            names.addresses, names.asked = {}, []
            yield Network(process.pid, names, https)


def _open_sockets():
    test, dns = socket.socket(fileno=0), socket.socket(type=socket.SOCK_DGRAM)
    fcntl.ioctl(dns, _SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", _IFF_UP))
    dns.bind((ADDRESS, 53))
    https = socket.create_server((ADDRESS, 443))
    socket.send_fds(test, [b"."], [dns.fileno(), https.fileno()])
    test.recv(1)


if __name__ == "__main__":
    _open_sockets()
