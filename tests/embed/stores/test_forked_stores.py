"""A forked child can use SQLite, and does not touch its parent's run store (RS-31, RS-55)."""

from __future__ import annotations

import _sqlite3
import ctypes

import pytest

from tests.support.processes import start_python

pytestmark = pytest.mark.real

HAS_FUNCTIONS = hasattr(ctypes.CDLL(getattr(_sqlite3, "__file__", None)), "sqlite3_mutex_alloc")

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


HELD = """
import _sqlite3, ctypes, os, signal, sqlite3, sys, threading
from fusee import Engine

library = ctypes.CDLL(getattr(_sqlite3, "__file__", None))
library.sqlite3_mutex_alloc.restype = ctypes.c_void_p
mutex = ctypes.c_void_p(library.sqlite3_mutex_alloc(int(sys.argv[2])))
is_held, is_forked = threading.Event(), threading.Event()

def hold():
    library.sqlite3_mutex_enter(mutex)
    is_held.set()
    is_forked.wait()
    library.sqlite3_mutex_leave(mutex)

# Fork after the close: a thread of the engine could wait for the mutex while it holds the GIL.
with Engine.open(sys.argv[1] + "/log", workflows=[]):
    pass
threading.Thread(target=hold).start()
is_held.wait()
if (child := os.fork()) == 0:
    signal.alarm(30)
    own = sqlite3.connect(sys.argv[1] + "/own.db")
    own.execute("CREATE TABLE numbers AS SELECT random()")
    os._exit(0)
is_forked.set()
print(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
"""

INSIDE_A_STATEMENT = """
import os, signal, threading
from fusee.store.location import MemoryLocation

connection = MemoryLocation().connect()
is_inside, is_forked = threading.Event(), threading.Event()
connection.create_function("wait", 0, lambda: is_inside.set() or is_forked.wait())
threading.Thread(target=connection.execute, args=["SELECT wait()"]).start()
is_inside.wait()
if (child := os.fork()) == 0:
    signal.alarm(30)
    connection.close()  # As its finalizer does at the exit.
    os._exit(0)
is_forked.set()
print(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
"""


@pytest.mark.skipif(not HAS_FUNCTIONS, reason="this build of Python hides SQLite's functions")
@pytest.mark.parametrize("mutex", [2, 3, 5, 11], ids=["MAIN", "MEM", "PRNG", "VFS1"])
def test_a_child_uses_sqlite_although_a_thread_held_a_mutex_at_the_fork(tmp_path, mutex):
    with start_python(HELD, tmp_path, str(mutex)) as parent:
        assert parent.communicate(timeout=300)[0] == "0\n"


def test_a_child_does_not_wait_for_a_statement_of_its_parents_store_in_memory():
    with start_python(INSIDE_A_STATEMENT) as parent:
        assert parent.communicate(timeout=300)[0] == "0\n"
