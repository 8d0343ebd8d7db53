"""Replicas with a real listener, whose answers to operators are given by the test."""

from __future__ import annotations

import asyncio
from contextlib import asynccontextmanager, contextmanager
from random import Random

import msgspec

from fusee.io.net.peers import Peers
from fusee.wire.admin_messages import GetStatus, RequestRefusal
from fusee.wire.hello import LocalIdentity
from tests.support.fakes.owners import Loop
from tests.support.fakes.replica_statuses import standing


class NullPeersOwner:
    """A node that ignores peer events, since there are no other replicas."""

    def on_message(self, slot, message): ...
    def on_connected(self, slot): ...
    def on_disconnected(self, slot): ...
    def on_failure(self, error): ...


class ScriptedHandler:
    """Answers what `says` returns for each question, and remembers what it was asked."""

    def __init__(self, says):
        self.says = says
        self.asked = []

    async def answer(self, question):
        self.asked.append(question)
        answer = self.says(question)
        return await answer if asyncio.iscoroutine(answer) else answer


@asynccontextmanager
async def listening(desk, *, cluster="orders", tls=None, port=0):
    """A listener of a blank replica; gives its address."""
    peers = Peers(
        LocalIdentity(cluster, 0, bytes(16), "1.2.3"),
        NullPeersOwner(),
        Random(0),
        tls,
        handler=desk,
    )
    try:
        yield f"127.0.0.1:{await peers.listen('127.0.0.1', port)}"
    finally:
        await peers.close()


class FakeGroup:
    """A group on loopback whose replicas say what a test has put into `standings`.

    `on_question(slot, question)` answers whatever else they are asked.
    """

    def __init__(self, size, **changes):
        self.thread = Loop()
        self.asked = []
        self.on_question = lambda slot, question: RequestRefusal("not_leading", "nobody plays this")
        self._open = {}
        self.addresses = [
            self.thread.call(lambda slot=slot: self._listen(slot)) for slot in range(size)
        ]
        self.standings = [standing(slot, size=size, **changes) for slot in range(size)]
        table = tuple(
            msgspec.structs.replace(member, address=address)
            for member, address in zip(self.standings[0].members, self.addresses, strict=True)
        )
        self.change(range(size), members=table)

    def change(self, slots, **changes):
        for slot in slots:
            self.standings[slot] = msgspec.structs.replace(self.standings[slot], **changes)

    async def _listen(self, slot):
        manager = listening(ScriptedHandler(lambda question: self.say(slot, question)))
        address = await manager.__aenter__()
        self._open[slot] = manager
        return address

    def say(self, slot, question):
        """What a replica answers; a test may put another function in its place."""
        self.asked.append((slot, question))
        if isinstance(question, GetStatus):
            return self.standings[slot]
        return self.on_question(slot, question)

    def kill(self, *slots):
        for slot in slots:
            manager = self._open.pop(slot)
            self.thread.call(lambda manager=manager: manager.__aexit__(None, None, None))

    def close(self):
        self.kill(*list(self._open))
        self.thread.close()


@contextmanager
def staged(size=3, **changes):
    group = FakeGroup(size, **changes)
    try:
        yield group
    finally:
        group.close()
