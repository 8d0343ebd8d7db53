"""What a new process imports for a first result, and for `fusee runs list`."""

import json
import subprocess
import sys

import pytest

from fusee.runtime.late_imports import LATE_MODULES

pytestmark = pytest.mark.real

PROGRAM = """
import asyncio, json, sys
from fusee import Context, Engine, workflow
from fusee.runtime import late_imports

async def greet(name: str) -> str:
    return f"Hello, {name}"

@workflow
async def hello(ctx: Context, name: str) -> str:
    return await ctx.step(greet, name)

async def main():
    late_imports.DELAY_S = float(sys.argv[2])
    async with Engine.open(sys.argv[1], workflows=[hello]) as engine:
        opened = set(sys.modules)
        await engine.run(hello, "first", "world")
        while late_imports.DELAY_S == 0 and late_imports.missing_modules():
            await asyncio.sleep(0)
        before = set(sys.modules)
        if sys.argv[3:]:
            from fusee.api.requests import CodeTypesRequest, JournalPageRequest, ShowRequest
            from fusee.runtime.admin_target import OwnerTarget

            assert [row.id async for row in engine.runs("id = 'first'")] == ["first"]
            await engine.runtime.client.call(JournalPageRequest("first", 1, 0, 10))
            await engine.runtime.client.call(ShowRequest("first", 1, signal_id="s"))
            await OwnerTarget(engine.runtime).call(CodeTypesRequest())
            assert await engine.queues.list() == []
            await engine.options(debounce="1h").start(hello, "later", "world")
            await engine.get(hello, "first").reset(to=1, new_id="fork", repeat_effects=True)
            await engine.bulk("id = 'later'").cancel()
            reader, writer = await asyncio.open_unix_connection(f"{sys.argv[1]}/owner.sock")
            writer.write(b"This is not a frame.")
            assert b"not a frame" in await reader.read()
            writer.close()
    print(json.dumps([sorted(opened), sorted(before), sorted(sys.modules)]))

asyncio.run(main())
"""
LISTING = """
import atexit, json, sys
from fusee.cli.start import main

atexit.register(lambda: print(json.dumps(sorted(sys.modules))))
main()
"""
NEVER = 3600

FOR_NEITHER = (
    "cronsim",
    "cryptography",
    "multiprocessing",
    "opentelemetry",
    "prometheus_client",
    "fusee.admin.health",
    "fusee.admin.metrics",
    "fusee.admin.status",
    "fusee.api.envelopes",
    "fusee.archive",
    "fusee.client.forwarding",
    "fusee.io.net.tls",
    "fusee.lint",
    "fusee.node.group_node",
    "fusee.runtime.backends.replicated",
    "fusee.sdk.schedules.calendar",
    "fusee.server",
    "fusee.testing",
    "fusee.vr.messages",
    "fusee.vr.state",
    "fusee.web",
    "fusee.wire.session",
    "fusee.worker",
)
NOT_FOR_A_RESULT = (
    *FOR_NEITHER,
    *LATE_MODULES,
    "click",
    "difflib",
    "fractions",
    "sysconfig",
    "tempfile",
    "tomllib",
    "zoneinfo",
    "fusee.cli",
    "fusee.offline",
    "fusee.search",
)
NOT_FOR_A_LIST = (
    *FOR_NEITHER,
    "asyncio",
    "ssl",
    "fusee.cli.target.group",
    "fusee.cli.runs.control",
    "fusee.cli.runs.show",
    "fusee.client",
    "fusee.embed",
    "fusee.executor",
    "fusee.io.encryption",
    "fusee.loop",
    "fusee.node",
    "fusee.runtime.lifecycle",
    "fusee.vr",
)


def lines_of(program, *arguments):
    command = [sys.executable, "-c", program, *map(str, arguments)]
    return subprocess.check_output(command, text=True, timeout=60).splitlines()


def within(packages, modules):
    prefixes = tuple(f"{package}." for package in packages)
    return sorted(module for module in modules if f"{module}.".startswith(prefixes))


@pytest.fixture(scope="module")
def first_run(tmp_path_factory):
    directory = tmp_path_factory.mktemp("first") / "d"
    opened, _, closed = json.loads(lines_of(PROGRAM, directory, NEVER)[-1])
    return directory, set(opened), set(closed)


def test_a_first_result_imports_only_what_it_needs(first_run):
    _, _, closed = first_run

    assert "fusee.engine.turns" in closed
    assert within(NOT_FOR_A_RESULT, closed) == []


def test_a_run_and_closing_import_nothing(first_run):
    _, opened, closed = first_run

    assert closed - opened == set()


def test_a_list_imports_only_what_it_needs(first_run):
    *table, modules = lines_of(LISTING, "runs", "list", "--dir", first_run[0])

    assert table[1].split()[:4] == ["first", "1", "hello@1", "completed"]
    assert within(NOT_FOR_A_LIST, json.loads(modules)) == []


def test_an_early_request_imports_the_late_modules_itself(tmp_path):
    _, before, after = json.loads(lines_of(PROGRAM, tmp_path / "d", NEVER, "ask")[-1])

    assert within(LATE_MODULES, before) == []
    assert within(LATE_MODULES, after) == sorted(LATE_MODULES)


def test_after_the_timer_a_request_imports_nothing_of_fusee(tmp_path):
    _, before, after = json.loads(lines_of(PROGRAM, tmp_path / "d", 0, "ask")[-1])

    assert within(["fusee"], set(after) - set(before)) == []
