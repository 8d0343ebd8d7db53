"""The engines of three nodes exchange calls, each from its own loop."""

from __future__ import annotations

import asyncio

from fusee.base.limits import PAYLOAD_BYTES_MAX
from tests.support.aio import in_loop, until
from tests.support.groups.node_threads import Member, group


class Talker:
    """An engine that answers every question, and keeps what it was told."""

    def __init__(self, member: Member) -> None:
        self.slot = member.slot
        self.calls = member.thread.calls
        self.answers: list[tuple[int, bytes]] = []
        self.went: list[int] = []
        self.told = asyncio.Event()
        self.calls.listen(self._hear, self._disconnected)

    def _hear(self, slot: int, data: bytes) -> None:
        if data.startswith(b"?"):
            assert self.calls.send(slot, b"!" + data[1:])
        else:
            self.answers.append((slot, data))
            self.told.set()

    def _disconnected(self, slot: int) -> None:
        self.went.append(slot)
        self.told.set()

    async def until(self, claim) -> None:
        while not claim():
            self.told.clear()
            await self.told.wait()


@in_loop
async def test_every_question_is_answered_in_order_by_each_of_the_others():
    async with group() as members:
        talkers = [Talker(member) for member in members]
        for one in talkers:
            for other in talkers:
                if other is not one:
                    await until(lambda a=one, b=other: a.calls.send(b.slot, b"?0"))
                    for number in range(1, 300):
                        assert one.calls.send(other.slot, b"?%d" % number)
        for one in talkers:
            await one.until(lambda a=one: len(a.answers) == 600)
            for other in talkers:
                if other is not one:
                    answers = [data for slot, data in one.answers if slot == other.slot]
                    assert answers == [b"!%d" % number for number in range(300)]
            assert not one.went


@in_loop
async def test_the_largest_payloads_travel_both_ways():
    async with group() as members:
        asking, other, _ = (Talker(member) for member in members)
        large = bytes(PAYLOAD_BYTES_MAX)
        await until(lambda: asking.calls.send(other.slot, b"?" + large))
        assert asking.calls.send(other.slot, b"?" + large)
        await asking.until(lambda: len(asking.answers) == 2)

        assert asking.answers == [(other.slot, b"!" + large)] * 2


@in_loop
async def test_a_member_that_comes_back_is_heard_again_and_nobody_else_is_disturbed():
    async with group() as members:
        talkers = [Talker(member) for member in members]
        await until(lambda: talkers[0].calls.send(1, b"?before"))
        await talkers[0].until(lambda: talkers[0].answers == [(1, b"!before")])
        await until(lambda: talkers[2].calls.send(0, b"?before"))
        await talkers[2].until(lambda: bool(talkers[2].answers))
        talkers[2].answers.clear()
        assert members[0].thread.close()
        await talkers[1].until(lambda: talkers[1].went == [0])
        await talkers[2].until(lambda: talkers[2].went == [0])
        assert not talkers[1].calls.send(0, b"?gone")

        members[0] = Member(0)
        await members[0].open()
        again = Talker(members[0])
        members[0].thread.call({m.slot: ("127.0.0.1", m.port) for m in members[1:]})
        await until(lambda: talkers[1].calls.send(0, b"?after"))
        await until(lambda: again.calls.send(2, b"?after"))
        await talkers[1].until(lambda: bool(talkers[1].answers))
        await again.until(lambda: bool(again.answers))

        assert talkers[1].answers == [(0, b"!after")]
        assert again.answers == [(2, b"!after")]
        assert (talkers[1].went, talkers[2].went, again.went) == ([0], [0], [])
