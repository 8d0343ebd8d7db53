"""The details of a heartbeat wait for the items before them."""

import asyncio

from fusee.step_worker.items import ItemSender
from tests.support.aio import in_loop


@in_loop
async def test_details_follow_recorded_writes_and_never_pass_a_refused_one():
    writes, answers, details = asyncio.Queue(), asyncio.Queue(), []

    async def send(document):
        writes.put_nowait(document)
        return await answers.get()

    def write(*rows):
        for row in rows:
            sender.add("rows", row)
            sender.add_details(row)

    loop = asyncio.get_running_loop()
    sender = ItemSender(send, details.append, loop.create_task, loop.call_soon)
    sender.add_details(b"0")
    write(b"1")
    await writes.get()
    write(b"2", b"3")
    assert details == [b"0"]

    answers.put_nowait(True)
    await writes.get()
    write(b"4")
    assert details == [b"0", b"1"]

    answers.put_nowait(True)
    answers.put_nowait(False)
    await sender.close()
    write(b"5")
    assert details == [b"0", b"1", b"3"]
