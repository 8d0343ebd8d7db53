"""A real group keeps committing in the same view whatever bytes reach its ports."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from random import Random

import msgspec

from fusee.vr import messages
from fusee.wire import admin_messages
from fusee.wire.frame import WireFrameKind, encode_frame
from fusee.wire.hello import ADMIN_FORMAT, AdminHello
from fusee.wire.session import Session, message_frame
from tests.support.aio import in_loop
from tests.support.groups.node_threads import group, primary
from tests.wire.groups import GROUP, replica

OTHER = b"another group!!!"


def streams(slot: int, view: int) -> list[bytes]:
    """What would end a view if it were believed: of other groups, and of wiped directories."""
    leave = message_frame(GROUP, messages.encode(messages.ExitView(epoch=1, view=view)))
    callers = [replica(name, group=OTHER) for name in "abc"]
    callers += [replica(name, life=7) for name in "abc"]
    operator = encode_frame(WireFrameKind.HELLO, msgspec.msgpack.encode(AdminHello(ADMIN_FORMAT)))
    question = admin_messages.encode(admin_messages.HandOver(OTHER, view, (slot + 1) % 3))
    return [
        leave,
        operator + encode_frame(WireFrameKind.REQUEST, question),
        *(Session(caller, None, wants=slot).take_output() + leave for caller in callers),
    ]


def spoiled(data: bytes, random: Random) -> bytes:
    at = random.randrange(len(data))
    flipped = data[:at] + bytes([data[at] ^ 1 << random.randrange(8)]) + data[at + 1 :]
    return random.choice([data, 2 * data, data[:at], flipped, data[:at] + random.randbytes(9_000)])


@in_loop
async def test_a_group_commits_while_strangers_say_anything_at_all_of_its_ports():
    random = Random(4)
    async with group() as members:
        leader = await primary(members)
        reign = leader.commit_log.reign
        for _ in range(100):
            for member in members:
                reader, writer = await asyncio.open_connection("127.0.0.1", member.port)
                with suppress(OSError):
                    writer.write(spoiled(random.choice(streams(member.slot, reign)), random))
                    writer.write_eof()
                    await reader.read()
                writer.close()
            stand = [member.thread.status() for member in members]
            assert not any(one.stopped or one.view > reign for one in stand)
            await leader.commit(b"goes on")
