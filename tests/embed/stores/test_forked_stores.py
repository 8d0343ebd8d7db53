"""A forked child does not touch the files of its parent's run store (RS-31)."""

from __future__ import annotations

import pytest

from tests.support.processes import start_python

pytestmark = pytest.mark.real

OUTLIVED = """
import asyncio, os, sys
from fusee import DirectoryRefused, Engine
from tests.support.apps.counter_app import count_up

async def reopen():
    try:
        async with Engine.open(sys.argv[1] + sys.argv[2], workflows=[count_up]) as engine:
            print(await engine.run(count_up, "in the child", 3))
    except DirectoryRefused as refusal:
        print(refusal)

async def main():
    async with Engine.open(sys.argv[1], workflows=[count_up]) as engine:
        await engine.run(count_up, "first", 3)
        # If the store's thread is inside SQLite at the fork, a mutex stays locked in the child.
        await engine.count()
        if os.fork() == 0:
            sys.stdin.readline()
            if len(sys.argv) > 2:
                from threading import Thread
                (opener := Thread(target=asyncio.run, args=[reopen()])).start()
                opener.join()
            sys.exit()  # Through the end of the block, and that of the interpreter.

async def outer():
    loop, task = asyncio.get_running_loop(), asyncio.current_task()
    try:
        await main()
    finally:  # A fork clears both, and without them Python 3.14 cannot end the task.
        asyncio._set_running_loop(loop)
        if asyncio.current_task() is None:
            asyncio._enter_task(loop, task)

asyncio.run(outer())
"""

KILLED = """
import asyncio, os, signal, sys
from fusee import Engine
from tests.support.apps.counter_app import count_up

async def main():
    async with Engine.open(sys.argv[1], workflows=[count_up]) as engine:
        await engine.run(count_up, "second", 3)
        [row async for row in engine.runs()]  # So the store has it.
        os.kill(os.getpid(), signal.SIGKILL)

asyncio.run(main())
"""


def store_of(directory) -> dict[str, bytes]:
    return {file.name: file.read_bytes() for file in directory.glob("runs.db*")}


def test_a_child_that_ends_behind_a_later_engine_takes_nothing_of_that(tmp_path):
    with start_python(OUTLIVED, tmp_path) as parent:
        assert parent.wait(300) == 0
        with start_python(KILLED, tmp_path) as later:
            later.wait(300)
        before = store_of(tmp_path)
        parent.communicate("end\n", timeout=300)

    assert "runs.db-wal" in before
    assert store_of(tmp_path) == before


@pytest.mark.parametrize(("other", "said"), [("", "was open when this process"), ("-2", "3\n")])
def test_a_child_opens_any_directory_but_one_that_was_open_at_its_fork(tmp_path, other, said):
    with start_python(OUTLIVED, tmp_path / "log", other) as parent:
        assert parent.wait(300) == 0
        before = store_of(tmp_path / "log")
        out, _ = parent.communicate("open\n", timeout=300)

    assert said in out
    assert store_of(tmp_path / "log") == before
