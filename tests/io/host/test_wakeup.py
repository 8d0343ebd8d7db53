"""Every wake-up request is delivered, and many requests cost one wake-up."""

from __future__ import annotations

import asyncio
import os
from threading import Thread

import pytest

from fusee.io.host.wakeup import Wakeup, direct_wakeup, wake_loop


def test_many_rings_before_an_answer_wake_once(owner):
    heard = []
    bell = Wakeup(owner.wake, lambda: heard.append("x"))
    for _ in range(5):
        bell.ring()
    calls = owner.pending()
    assert len(calls) == 1
    calls[0]()
    assert heard == ["x"]


def test_a_ring_while_the_receiver_reads_is_heard_again(owner):
    heard = []

    def receive():
        heard.append("x")
        if len(heard) == 1:
            bell.ring()

    bell = Wakeup(owner.wake, receive)
    bell.ring()
    owner.turn()
    owner.turn()
    assert heard == ["x", "x"]
    assert owner.pending() == []


def test_nothing_published_by_many_threads_is_lost(owner):
    published, read = [], []

    def receive():
        while published:
            read.append(published.pop())

    bell = Wakeup(owner.wake, receive)

    def publish():
        for item in range(2000):
            published.append(item)
            bell.ring()

    threads = [Thread(target=publish) for _ in range(4)]
    for thread in threads:
        thread.start()
    owner.turn_until(lambda: len(read) == 8000)
    for thread in threads:
        thread.join()
    assert sorted(read) == sorted(list(range(2000)) * 4)


def test_a_loop_is_woken_from_another_thread():
    async def main():
        done = asyncio.Event()
        bell = Wakeup(wake_loop(asyncio.get_running_loop()), done.set)
        thread = Thread(target=bell.ring)
        thread.start()
        await asyncio.wait_for(done.wait(), 30)
        thread.join()

    asyncio.run(main())


@pytest.mark.parametrize("library", ["asyncio", "uvloop"])
def test_a_direct_wakeup_loses_no_ring_of_another_thread(library):
    async def main():
        done, published = asyncio.Event(), []
        wake = wake_loop(asyncio.get_running_loop())
        bell = direct_wakeup(wake, lambda: len(published) == 2000 and done.set())

        def publish():
            for item in range(2000):
                published.append(item)
                bell.ring()

        thread = Thread(target=publish)
        thread.start()
        await asyncio.wait_for(done.wait(), 30)
        thread.join()
        bell.close()

    with asyncio.Runner(loop_factory=pytest.importorskip(library).new_event_loop) as runner:
        runner.run(main())


@pytest.mark.skipif(not hasattr(os, "eventfd"), reason="only Linux has eventfd")
def test_a_closed_direct_wakeup_does_not_write_to_the_file_that_took_its_descriptor(tmp_path):
    async def main():
        free = os.dup(0)
        os.close(free)
        bell = direct_wakeup(wake_loop(asyncio.get_running_loop()), lambda: None)
        bell.close()
        with (tmp_path / "next").open("wb") as file:
            assert file.fileno() == free
            bell.ring()
            bell.close()

    asyncio.run(main())
    assert (tmp_path / "next").read_bytes() == b""


@pytest.mark.filterwarnings("ignore:.*use of fork:DeprecationWarning")
def test_a_forked_child_that_closes_a_direct_wakeup_leaves_it_working_in_the_parent():
    async def main():
        done = asyncio.Event()
        bell = direct_wakeup(wake_loop(asyncio.get_running_loop()), done.set)
        if (child := os.fork()) == 0:
            try:
                bell.close()
            finally:
                os._exit(0)
        await asyncio.to_thread(os.waitpid, child, 0)

        bell.ring()
        await asyncio.wait_for(done.wait(), 30)
        bell.close()

    asyncio.run(main())


@pytest.mark.parametrize("library", ["asyncio", "uvloop"])
def test_a_closed_loop_is_not_an_error(library):
    loop = pytest.importorskip(library).new_event_loop()
    bell = Wakeup(wake_loop(loop), lambda: None)
    loop.close()
    bell.ring()


def test_another_error_of_the_loop_is_not_hidden():
    class Broken(asyncio.SelectorEventLoop):
        def call_soon_threadsafe(self, *_, **__):
            raise RuntimeError("broken")

    loop = Broken()
    with pytest.raises(RuntimeError, match="broken"):
        wake_loop(loop)(lambda: None)
    loop.close()
