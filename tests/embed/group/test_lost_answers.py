"""A call whose answer is lost is retried, and takes effect once."""

from __future__ import annotations

import asyncio

import pytest

from fusee.api import requests
from fusee.api.envelopes import Call, decode
from fusee.base.errors import EngineStopped, OutcomeUnknown
from fusee.base.limits import FORWARDED_CALLS_MAX, WAITING_CALLS_MAX
from fusee.client.retry_queue import TRIES_MAX
from fusee.engine.commit_log import Pressure
from sim.harness.engine_group import Group
from tests.embed.group.test_calls import go, renamed, speaker, three, waiter
from tests.support.aio import in_loop, spin, until


@in_loop
async def test_a_signal_that_is_sent_again_never_reaches_a_later_run():
    async with three() as (group, (first, second, third)):
        await first.engine.start(waiter, "a", "one")
        first.line.send = lambda slot, data: True  # Its answers are lost.
        signalled = asyncio.ensure_future(third.engine.get(waiter, "a").signal(go, "now"))
        assert await first.engine.get(waiter, "a").result() == "one now"
        await first.engine.options(reuse="allow").start(waiter, "a", "two")

        group.elect(second)
        await signalled

        await third.engine.get(waiter, "a").signal(go, "then")
        assert await third.engine.get(waiter, "a").result() == "two then"


@in_loop
async def test_a_start_is_acknowledged_though_the_next_primary_lacks_its_workflow():
    group = Group()
    async with (
        group.joined(waiter, renamed) as new,
        group.joined(waiter) as old,
        group.joined(waiter, renamed) as third,
    ):
        group.elect(new)
        new.line.send = lambda slot, data: True  # Its answers are lost.
        starting = asyncio.ensure_future(third.engine.start(renamed, "a"))
        await until(lambda: bool(group.batches))

        group.elect(old)

        run = await starting
        assert (run.ordinal, run.started_by_me) == (1, True)


@in_loop
async def test_an_answer_waits_for_room_on_its_way():
    """Results that come all at once may be more than a replica takes at once (PL-3)."""
    async with three() as (_, (first, _, third)):
        runs = [await third.engine.start(waiter, name, name) for name in "abc"]
        results = [asyncio.ensure_future(run.result()) for run in runs]
        await spin()
        send, first.line.send = first.line.send, lambda slot, data: False
        for name in "abc":
            await first.engine.get(waiter, name).signal(go, "now")
        late = asyncio.ensure_future(third.engine.get(waiter, "a").describe())
        await spin()

        first.line.send = send

        assert await asyncio.gather(*results) == ["a now", "b now", "c now"]
        assert (await late).id == "a"


@in_loop
async def test_the_next_part_of_an_answer_is_asked_for_when_there_is_room():
    async with three(speaker) as (_, (first, _, third)):
        await third.engine.run(speaker, "a")
        send, refused = third.line.send, []

        def send_when_there_is_room(slot: int, data: bytes) -> bool:
            if refused or isinstance(decode(data), Call):
                return send(slot, data)
            refused.append(data)
            return False

        third.line.send = send_when_there_is_room
        async with asyncio.timeout(20):
            journal = await third.engine.get(speaker, "a").journal()

        assert refused
        assert journal == await first.engine.get(speaker, "a").journal()


@in_loop
async def test_a_call_is_forgotten_though_there_is_no_room_to_say_so():
    async with three() as (_, (first, _, third)):
        run = await third.engine.start(waiter, "a", "x")
        waiting = asyncio.ensure_future(run.result())
        handler = first.engine.runtime.client._handler
        await until(lambda: bool(handler._calls))
        send, third.line.send = third.line.send, lambda slot, data: False
        waiting.cancel()
        await spin()
        third.line.send = send
        async with asyncio.timeout(20):
            await until(lambda: not handler._calls)


@in_loop
async def test_who_waits_for_another_replica_hears_at_once_that_the_own_engine_has_ended():
    async with three() as (_, (first, _, third)):
        run = await third.engine.start(waiter, "a", "x")
        waiting = [asyncio.ensure_future(run.result()), asyncio.ensure_future(run.result())]
        given_up = asyncio.ensure_future(third.engine.get(waiter, "a").describe())
        await until(lambda: bool(first.engine.runtime.client._handler._calls))
        given_up.cancel()
        third.stop(OSError(5, "Input/output error"))

        async with asyncio.timeout(10):
            for one in waiting:
                with pytest.raises(EngineStopped, match="Input/output error"):
                    await one


@in_loop
async def test_calls_that_have_waited_for_a_primary_wait_until_there_is_room():
    async with three() as (group, (_, second, third)):
        group.cut(0, 2)
        count = 2 * FORWARDED_CALLS_MAX
        starting = [
            asyncio.ensure_future(third.engine.start(waiter, str(number), "x"))
            for number in range(count)
        ]
        await spin()

        group.pace = lambda: False  # The next primary decides nothing for a while.
        group.elect(second)
        await spin(count // TRIES_MAX + 10)
        group.pace = lambda: True

        assert {run.ordinal for run in await asyncio.gather(*starting)} == {1}


@in_loop
async def test_a_primary_that_is_overloaded_cannot_say_what_became_of_a_call():
    async with three() as (group, (first, second, third)):
        first.line.send = lambda slot, data: True  # Its answers are lost.
        engine = third.engine.options(request_id="order 7")
        starting = asyncio.ensure_future(engine.start(waiter, "a", "x"))
        await until(lambda: bool(group.batches))
        second.pressure = Pressure.STOP_STEPS
        waiting = [
            asyncio.ensure_future(
                second.engine.runtime.local.call(requests.SignalRequest("b", None, "go", b"", None))
            )
            for _ in range(WAITING_CALLS_MAX)
        ]

        group.elect(second)

        with pytest.raises(OutcomeUnknown) as unknown:
            await starting
        assert unknown.value.request_id == "order 7"
        for task in waiting:
            task.cancel()


@in_loop
async def test_a_signal_is_not_taken_for_that_of_an_earlier_run_which_its_sender_still_sees():
    async with three() as (group, (first, second, third)):
        await first.engine.start(waiter, "a", "one")
        await first.engine.get(waiter, "a").signal(go, "yes", signal_id="approve")
        await first.engine.get(waiter, "a").result()
        await group.settle()
        read, third.read = third.read, lambda *_: []  # This backup folds late.
        run = await third.engine.options(reuse="allow").start(waiter, "a", "two")
        send, lost = third.line.send, []

        def lose_the_signal(slot: int, data: bytes) -> bool:
            if b"approve" not in data:
                return send(slot, data)
            lost.append(data)
            return True

        third.line.send = lose_the_signal
        handle = third.engine.get(waiter, "a")
        signalled = asyncio.ensure_future(handle.signal(go, "yes", signal_id="approve"))
        await until(lambda: bool(lost))
        third.line.send, third.read = send, read

        group.elect(second)
        await signalled

        assert await run.result(timeout=20) == "two yes"


@in_loop
async def test_a_signal_reaches_one_run_though_its_sender_saw_one_that_was_taken_back():
    async with three() as (group, (first, second, _)):
        await first.engine.start(waiter, "a", "one")
        await group.settle()
        group.pace = lambda: False
        replacing = first.engine.options(on_conflict="terminate_existing")
        void = asyncio.ensure_future(replacing.start(waiter, "a", "void"))
        await spin()
        signalled = asyncio.ensure_future(first.engine.get(waiter, "a").signal(go, "once"))
        await spin()
        void.cancel()
        await spin()
        group.pace = lambda: True
        send, second.line.send = second.line.send, lambda slot, data: True  # Answers are lost.
        group.elect(second)
        await group.settle()
        assert await second.engine.get(waiter, "a").result() == "one once"
        two = await second.engine.options(reuse="allow").start(waiter, "a", "two")

        second.line.send = send
        group.cut(0, 1)
        group.mend()
        await signalled

        await two.signal(go, "then")
        assert await two.result() == "two then"


@in_loop
async def test_more_may_wait_for_the_newest_run_of_an_id_than_calls_are_on_their_way():
    async with three() as (_, (first, _, third)):
        run = await first.engine.start(waiter, "a", "one")
        handle = third.engine.get(waiter, "a")
        waiting = [asyncio.ensure_future(handle.result()) for _ in range(FORWARDED_CALLS_MAX + 1)]
        await spin()

        await run.signal(go, "now")

        assert set(await asyncio.gather(*waiting)) == {"one now"}


@pytest.mark.slow
@in_loop
async def test_all_waits_that_a_primary_has_taken_outlast_its_lead():
    async with three() as (group, (first, _, _)):
        waiting = []
        while len(waiting) < WAITING_CALLS_MAX + 800:
            names = [str(len(waiting) + number) for number in range(600)]
            runs = await asyncio.gather(*(first.engine.start(waiter, name, "x") for name in names))
            waiting += [asyncio.ensure_future(run.result()) for run in runs]
        await spin()

        group.depose()
        queue = first.engine.runtime.client._results
        await until(lambda: len(queue._waiting) >= WAITING_CALLS_MAX)
        await spin(50)

        assert not any(task.done() for task in waiting)
        for task in waiting:
            task.cancel()
        await asyncio.gather(*waiting, return_exceptions=True)
