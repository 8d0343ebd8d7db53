"""The engine behaves the same on asyncio's loop and on uvloop, where the two loops differ."""

from __future__ import annotations

import asyncio
import contextlib
import errno
import socket
import sys

import pytest

from fusee import Context, Engine, workflow
from tests.runtime.test_mark_scheduler import Node, marking
from tests.support.aio import run_on
from tests.support.processes import start_python

pytestmark = pytest.mark.parametrize("library", ["asyncio", "uvloop"])


async def echo(number: int) -> int:
    return number


@workflow
async def one_step(ctx: Context, number: int) -> int:
    return await ctx.step(echo, number)


def test_runs_can_be_counted_while_others_run(library, tmp_path):
    """Each count asks the run store for a transaction at once, which is a timer without delay."""

    async def test():
        async with Engine.open(tmp_path, workflows=[one_step]) as engine:
            for number in range(3):
                await engine.run(one_step, f"first-{number}", number)
                *counts, result = await asyncio.gather(
                    engine.count(),
                    engine.count(),
                    engine.run(one_step, f"second-{number}", number),
                )
                assert result == number
                assert min(count.total for count in counts) >= 2 * number + 1
            assert (await engine.count()).total == 6
            assert engine.stopped is None

    run_on(library, test())


def test_a_mark_can_be_requested_before_the_first_retention_timer_has_run(library):
    async def test():
        node = Node()
        marks = marking(node)
        marks.on_store_changed(100, 0)
        marks.close()
        assert node.marks == 1

    run_on(library, test())


async def run_program(text: str) -> str:
    program = await asyncio.create_subprocess_exec(
        sys.executable, "-S", "-c", f"print({text!r})", stdout=asyncio.subprocess.PIPE
    )
    return (await program.communicate())[0].decode().strip()


@workflow
async def two_programs(ctx: Context) -> list[str]:
    return [await ctx.step(run_program, "one"), await ctx.step(run_program, "two")]


@pytest.mark.real
def test_a_step_can_start_a_subprocess(library, tmp_path):
    """uvloop runs the engine's after-fork hooks in the subprocess, and asyncio does not."""

    async def test():
        async with Engine.open(tmp_path, workflows=[two_programs]) as engine:
            assert await engine.run(two_programs, "programs") == ["one", "two"]
            assert (await engine.count()).total == 1

    run_on(library, test())


FORKER = """
import asyncio, importlib, os, sys
from fusee import Engine

async def main():
    async with Engine.open(sys.argv[1], workflows=[]):
        if os.fork() == 0:
            print("forked", flush=True)
            sys.stdin.readline()
            os._exit(0)
        await asyncio.Event().wait()

with asyncio.Runner(loop_factory=importlib.import_module(sys.argv[2]).new_event_loop) as runner:
    runner.run(main())
"""


@pytest.mark.real
def test_a_forked_child_does_not_keep_the_admin_socket_of_a_killed_parent(library, tmp_path):
    """uvloop postpones `close()` of a socket that has a reader, and a child has no running loop."""

    with start_python(FORKER, tmp_path, library) as parent:
        assert parent.stdout.readline() == "forked\n"
        parent.kill()
        parent.wait()
        with contextlib.chdir(tmp_path), socket.socket(socket.AF_UNIX) as client:
            assert client.connect_ex("owner.sock") == errno.ECONNREFUSED
