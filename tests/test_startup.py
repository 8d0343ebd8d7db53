"""What a new process imports and keeps for a first result, and for `fusee runs list`."""

import json
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

import fusee
from fusee.base.limits import KIB

pytestmark = pytest.mark.real

PROGRAM = """
import asyncio, json, sys
from fusee import Context, Engine, workflow

async def greet(name: str) -> str:
    return f"Hello, {name}"

@workflow
async def hello(ctx: Context, name: str) -> str:
    return await ctx.step(greet, name)

async def write() -> None:
    from fusee import Stream

    await Stream("tokens").write(1)

@workflow
async def writing(ctx: Context) -> None:
    await ctx.step(write)
    await write()

async def main():
    async with Engine.open(sys.argv[1], workflows=[hello, writing]) as engine:
        opened = set(sys.modules)
        await engine.run(hello, "first", "world")
        before = set(sys.modules)
        if sys.argv[2:]:
            exec(sys.argv[2])  # A deploy.
            from fusee.api.requests import CodeTypesRequest, JournalPageRequest, ShowRequest
            from fusee.values.codec import model_snapshots  # As the first pydantic value does.
            from fusee.runtime.admin_target import OwnerTarget

            assert [row.id async for row in engine.runs("id = 'first'")] == ["first"]
            await engine.runtime.client.call(JournalPageRequest("first", 1, 0, 10))
            await engine.runtime.client.call(ShowRequest("first", 1, signal_id="s"))
            await OwnerTarget(engine.runtime).call(CodeTypesRequest())
            assert await engine.queues.list() == []
            await engine.options(debounce="1h").start(hello, "later", "world")
            await engine.get(hello, "first").reset(to=1, new_id="fork", repeat_effects=True)
            assert await (await engine.start(writing, "writing")).latest("tokens") == 1
            await engine.get(writing, "writing").result()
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
COLLECTIONS = """
import gc, sys
exec(sys.argv[1])
import fusee
frozen, scans = gc.get_freeze_count(), []
gc.callbacks.append(lambda phase, info: scans.append(phase))
gc.collect()
fusee.Engine
print(scans.count("start") - 1, gc.isenabled(), gc.get_freeze_count() >= frozen * 0.9)
print(gc.get_freeze_count() <= frozen)
"""
BUFFERS = """
import asyncio, sys, weakref
from fusee import Engine
from fusee.io.disk import aligned_memory

regions, allocate = [], aligned_memory.aligned_memory

def record(size):
    regions.append((size, weakref.ref(region := allocate(size))))
    return region

async def main():
    aligned_memory.aligned_memory = record
    async with Engine.open(sys.argv[1], workflows=[]):
        print(max(size for size, _ in regions))
        print(max(size for size, region in regions if region() is not None))

asyncio.run(main())
"""
DEPLOYS = {
    "removed": "import shutil; shutil.rmtree('fusee')",
    "overwritten": (
        "import pathlib\n"
        "for path in pathlib.Path('fusee').rglob('*.py'): path.write_text('raise SystemExit(3)')"
    ),
    "half_written": (
        "import pathlib\nfor path in pathlib.Path('fusee').rglob('*.py'): path.write_text('def (')"
    ),
}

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
    "fusee.node.group_node",
    "fusee.runtime.backends.replicated",
    "fusee.runtime.systemd",
    "fusee.sdk.schedules.calendar",
    "fusee.server",
    "fusee.testing",
    "fusee.vr.messages",
    "fusee.vr.state",
    "fusee.web",
    "fusee.wire.session",
    "fusee.worker",
)
LATE_MODULES = (
    "fusee.client.bulk",
    "fusee.runtime.admin_target",
    "fusee.sdk.streams",
    "fusee.values.codec.model_snapshots",
)
"""Some of the modules that the requests of `PROGRAM` are the first to need."""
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
    "fusee.guards",
    "fusee.lint",
    "asyncio",
    "difflib",
    "ssl",
    "tomllib",
    "fusee.cli.target.group",
    "fusee.cli.runs.control",
    "fusee.cli.runs.show",
    "fusee.client",
    "fusee.embed",
    "fusee.engine.commands",
    "fusee.engine.ops",
    "fusee.engine.turns.runner",
    "fusee.executor",
    "fusee.io.encryption",
    "fusee.loop",
    "fusee.node",
    "fusee.values.failure.decode",
    "fusee.values.failure.encode",
    "fusee.runtime.lifecycle",
    "fusee.vr",
)


def lines_of(program, *arguments, cwd=None):
    command = [sys.executable, "-c", program, *map(str, arguments)]
    return subprocess.check_output(command, text=True, timeout=60, cwd=cwd).splitlines()


def within(packages, modules):
    prefixes = tuple(f"{package}." for package in packages)
    return sorted(module for module in modules if f"{module}.".startswith(prefixes))


@pytest.fixture(scope="module")
def first_run(tmp_path_factory):
    directory = tmp_path_factory.mktemp("first") / "d"
    opened, _, closed = json.loads(lines_of(PROGRAM, directory)[-1])
    return directory, set(opened), set(closed)


def test_a_first_result_imports_only_what_it_needs(first_run):
    _, _, closed = first_run

    assert "fusee.engine.turns.runner" in closed
    assert within(NOT_FOR_A_RESULT, closed) == []


def test_a_run_and_closing_import_nothing(first_run):
    _, opened, closed = first_run

    assert closed - opened == set()


def test_an_open_engine_has_freed_the_buffer_of_recovery(tmp_path):
    largest_when_new, _ = map(int, lines_of(BUFFERS, tmp_path / "d"))
    largest, largest_kept = map(int, lines_of(BUFFERS, tmp_path / "d"))

    assert largest_when_new <= 256 * KIB
    assert largest_kept <= 256 * KIB < largest


def test_a_list_imports_only_what_it_needs(first_run):
    *table, modules = lines_of(LISTING, "runs", "list", "--dir", first_run[0])

    assert table[1].split()[:4] == ["first", "1", "hello@1", "completed"]
    assert within(NOT_FOR_A_LIST, json.loads(modules)) == []


@pytest.mark.parametrize("deploy", DEPLOYS)
def test_requests_work_after_a_deploy_has_replaced_the_package(tmp_path, deploy):
    # Other processes write compiled modules meanwhile, under names that come and go.
    partial = shutil.ignore_patterns("*.pyc.*")
    shutil.copytree(Path(fusee.__file__).parent, tmp_path / "fusee", ignore=partial)
    program = f"import fusee; print(fusee.__file__){PROGRAM}"

    home, modules = lines_of(program, tmp_path / "d", DEPLOYS[deploy], cwd=tmp_path)

    assert Path(home).is_relative_to(tmp_path)
    assert set(LATE_MODULES) <= set(json.loads(modules)[2])


def test_an_engine_imports_a_late_module_at_once_if_it_cannot_read_the_source(tmp_path):
    with zipfile.PyZipFile(tmp_path / "app.zip", "w") as archive:
        archive.writepy(Path(fusee.__file__).parent)
    program = f"import sys; sys.path.insert(0, {archive.filename!r}){PROGRAM}"

    opened, _, _ = json.loads(lines_of(program, tmp_path / "d")[-1])

    assert set(LATE_MODULES) <= set(opened)


@pytest.mark.parametrize(
    ("setting", "is_enabled"), [("pass", True), ("gc.freeze()", True), ("gc.disable()", False)]
)
def test_a_public_name_loads_without_collections_and_keeps_the_collectors_settings(
    setting, is_enabled
):
    first, has_frozen_nothing = lines_of(COLLECTIONS, setting)
    collections, enabled, is_still_frozen = first.split()

    assert int(collections) <= 1
    assert (enabled, is_still_frozen, has_frozen_nothing) == (str(is_enabled), "True", "True")
