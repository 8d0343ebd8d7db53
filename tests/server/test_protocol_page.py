"""docs/internals/worker-protocol.md matches the code, and a worker can be written from it."""

from __future__ import annotations

import asyncio
import re
from contextlib import closing
from pathlib import Path
from typing import get_args

import pytest
from msgspec.msgpack import decode

from fusee import Context, Engine, UnknownHandler, workflow
from fusee.api.requests import AnyRequest, QueryRequest
from fusee.record.kinds import AnyRecord
from fusee.server import Server
from fusee.testing import Replayer
from fusee.wire import worker_messages as m
from tests.server.page_worker import PageWorker
from tests.support.aio import in_loop

pytestmark = pytest.mark.manual

PAGE = (Path(__file__).parents[2] / "docs" / "internals" / "worker-protocol.md").read_text()


def rows(pattern):
    found = re.findall(pattern, PAGE, re.MULTILINE)
    return {tag: tuple(re.findall(r"`(\w+)`", fields)) for tag, fields in found}


def fields_by_tag(*kinds):
    return {str(kind.__struct_config__.tag): kind.__struct_fields__ for kind in kinds}


def test_the_page_has_every_message_with_its_fields_in_order():
    kinds = (
        m.WorkerHello,
        m.Blocked,
        m.WorkerWelcome,
        *get_args(m.ToServer),
        *get_args(m.ToWorker),
    )

    assert rows(r"^\| `(\w+)` \| (?:worker|server|both) \|(.*)\|$") == fields_by_tag(*kinds)


def test_the_page_has_every_reason_for_the_end_of_a_session():
    table = PAGE.partition("## The end of a session")[2].partition("\n## ")[0]
    reasons = re.findall(r"^\| `(\w+)` \|", table, re.MULTILINE)

    assert sorted(reasons) == sorted(m.EndReason)
    assert set(reasons[:7]) == m.FINAL_REASONS


@pytest.mark.parametrize(
    ("pattern", "union"),
    [
        (r"^\| (\d+) \| `[A-Z]\w+` \|(.*)\|$", AnyRecord),
        (r"^\| `(\w+)` \| (`.*`) \| `\[", AnyRequest),
    ],
    ids=["records", "requests"],
)
def test_the_fields_on_the_page_are_the_first_ones_in_the_code(pattern, union):
    listed, actual = rows(pattern), fields_by_tag(*get_args(union))

    assert len(listed) > 5
    assert listed == {tag: actual[tag][: len(fields)] for tag, fields in listed.items()}


async def double(n: int) -> int:
    return 2 * n


@workflow
async def doubled(ctx: Context, n: int) -> int:
    return await ctx.step(double, n)


@pytest.mark.real
@in_loop
async def test_a_worker_written_from_the_page_makes_runs_that_python_replays(tmp_path):
    def work(path):
        with closing(PageWorker(path)) as worker:
            start = ["start", "a", "doubled", "1", b'{"n":21}', bytes(16), "fail", "allow"]
            worker.call("a", start, ["doubled", "1"])
            worker.serve_one()
            assert worker.reply() == ["began", 1, True, False]
            worker.call(None, ["count", "status = 'completed'"])
            assert decode(worker.reply()[1])["total"] == 1
            loop.call_soon_threadsafe(has_run.set)
            worker.serve_one()

    loop, has_run, directory = asyncio.get_running_loop(), asyncio.Event(), tmp_path / "data"
    server = Server.open(directory, socket=tmp_path / "s", lease=600)
    async with server, asyncio.TaskGroup() as tasks:
        tasks.create_task(asyncio.to_thread(work, server.socket))
        await has_run.wait()
        with pytest.raises(UnknownHandler, match="no query"):
            await server.runtime.client.call(QueryRequest("a", 1, "total", b""))

    async with Engine.open(directory, workflows=[doubled]) as engine:
        assert await engine.get(doubled, "a").result() == 42
    replays = await asyncio.to_thread(Replayer([doubled]).replay_dir, directory)
    replays.raise_if_different()
