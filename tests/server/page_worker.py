"""A worker and client written from docs/internals/worker-protocol.md, without code of Fusee.

It runs one workflow, `doubled`, whose only step doubles the argument `n`.
"""

from __future__ import annotations

import hashlib
import json
import os
import socket
import struct
import zlib

from msgspec.msgpack import decode, encode

HELLO, PART, LAST = 4, 2, 3


class PageWorker:
    def __init__(self, path):
        self._socket = socket.socket(socket.AF_UNIX)
        self._socket.settimeout(300)
        self._socket.connect(str(path))
        self._file = self._socket.makefile("rb")
        self._inbox, self._number, self._ticket, self.leases = [], 0, 0, {}
        self._write(HELLO, ["worker", 1, os.urandom(16), "page", "1", 9, True, [["doubled", "1"]]])
        tag, _, _, _, self._shard_count, _, self._now_us, _, self._stamp, *_ = self._read()
        assert tag == "worker_welcome"
        self.heartbeat()
        self.leases = self.wait_for("grant")[0]

    def close(self):
        self.send(["leave"], ["released", self.leases])
        self.heartbeat()
        self._file.close()
        self._socket.close()

    def _write(self, kind, value):
        body = encode(value)
        header = struct.pack("<2sBBII", b"fz", 1, kind, len(body), zlib.crc32(body))
        self._socket.sendall(header + struct.pack("<I", zlib.crc32(header)) + body)

    def _read(self):
        kind, packet = PART, b""
        while kind == PART:
            header = self._file.read(16)
            _, _, kind, length, body_crc, header_crc = struct.unpack("<2sBBIII", header)
            body = self._file.read(length)
            assert (zlib.crc32(header[:12]), zlib.crc32(body)) == (header_crc, body_crc)
            packet += body
        return decode(packet)

    def send(self, *messages):
        self._write(LAST, messages)

    def wait_for(self, tag):
        while not (found := [message for message in self._inbox if message[0] in (tag, "end")]):
            self._inbox += self._read()
        self._inbox.remove(found[0])
        assert found[0][0] == tag, found[0]
        return found[0][1:]

    def heartbeat(self):
        self._number += 1
        self.send(["heartbeat", self._number, self._stamp])
        _, self._now_us, self._stamp, *_ = self.wait_for("heartbeat_ack")

    def call(self, workflow_id, request, code=None):
        self._number += 1
        self.send(["call", self._number, workflow_id, encode(request), code])

    def reply(self):
        return decode(self.wait_for("answer")[1])

    def _commit(self, workflow_id, ordinal, marks, *records):
        digest = hashlib.blake2b(workflow_id.encode(), digest_size=8).digest()
        shard = int.from_bytes(digest, "little") % self._shard_count
        self._ticket += 1
        group = encode([workflow_id, ordinal, marks, records])
        self.send(["append", {shard: self.leases[shard]}, [[self._ticket, shard, group]]])
        assert self.wait_for("committed")[0] == self._ticket

    def serve_one(self):
        """Execute the next call. A start is run to its end, and anything else is refused."""
        number, workflow_id, request, state, *_ = self.wait_for("routed")
        tag, *fields = decode(request)
        self.heartbeat()
        if tag != "start":
            failure = json.dumps({"type": "fusee.base.errors:UnknownHandler", "text": f"no {tag}"})
            self.send(["answer", number, encode(["refused", failure.encode(), 0])])
            return
        _, name, version, arguments, request_id, *_ = fields
        ordinal, at_us = state[0] + 1, self._now_us
        started = [1, name, version, arguments, request_id, at_us, "", "", 604800, {}, {}, 4]
        self._commit(workflow_id, ordinal, 1, started)
        self.send(["answer", number, encode(["began", ordinal, True, False])])
        self._commit(workflow_id, ordinal, 0, [2, 1, 1, "double", at_us, arguments])
        result = json.dumps(2 * json.loads(arguments)["n"]).encode()
        self._commit(workflow_id, ordinal, 2, [3, 1, 0, at_us, result], [8, 1, at_us, result])
