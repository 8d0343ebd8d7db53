"""Descriptions, lists, pages and exports show which builds have run a run's code, in every mode."""

import pytest
from click.testing import CliRunner

from fusee import Context, Engine, EngineConfig, workflow
from fusee.cli.main import cli
from fusee.engine.reports.describe import BuildChange
from fusee.testing import Replayer
from sim.harness.engine_group import Group
from tests.server.scripted import with_manual_time
from tests.support.aio import in_loop, until
from tests.web.test_overview import browser_of
from tests.worker.deployment import deployed, in_time

KEY = bytes(range(32))
NEW = "<b>v2's"
greeting = ["hello"]


async def greet(text: str) -> None: ...


@workflow
async def welcome(ctx: Context) -> None:
    await ctx.step(greet, greeting[0])
    await ctx.wait_for("go")
    await ctx.step(greet, "bye")


async def until_waiting(run):
    async def is_waiting():
        return [op.name for op in (await run.describe()).pending] == ["go"]

    await until(is_waiting)


def open_as(build, path, **settings):
    return Engine.open(path, workflows=[welcome], build=build, key=KEY, **settings)


@pytest.fixture
def directory(tmp_path):
    """An encrypted directory with a run that build v1 has begun."""
    greeting[0] = "hello"

    @in_loop
    async def begin():
        async with open_as("v1", tmp_path) as engine:
            await until_waiting(await engine.start(welcome, "w"))

    begin()
    return tmp_path


def test_a_run_shows_each_of_its_builds_as_text(directory):
    with open_as(NEW, directory) as engine:
        run = engine.sync.get(welcome, "w")
        run.signal("go")
        run.result()
        info, browser = run.describe(), browser_of(engine)
        page, listing = browser.text("run", id="w"), browser.text("", q="build = '<b>v2''s'")

    assert (info.build, info.builds) == (NEW, [BuildChange(1, "v1"), BuildChange(3, NEW)])
    assert ">v1</a>, then " in page
    assert "from position 3" in page
    assert all("&lt;b&gt;v2" in text and NEW not in text for text in (page, listing))
    shown = CliRunner().invoke(cli, ["runs", "show", "w", "--dir", str(directory)])
    assert f"build: v1 from position 1, {NEW} from position 3" in shown.stdout


@pytest.mark.parametrize(("build", "text"), [("v1", "The same build"), ("v2", "A deploy lies")])
def test_a_replay_of_an_export_knows_the_builds(
    directory, tmp_path_factory, monkeypatch, build, text
):
    exported = tmp_path_factory.mktemp("export") / "runs"
    done = CliRunner().invoke(cli, ["export", str(exported), "--dir", str(directory)])
    assert done.exit_code == 0, done.output
    monkeypatch.setenv("FUSEE_BUILD", build)
    greeting[0] = "welcome"

    assert text in Replayer([welcome], key=KEY).replay_id(exported, "w").changed_inputs["w/1"]
    errors = {"changed-input": "error"}
    refused = Replayer([welcome], key=KEY, diagnostics=errors).replay_id(exported, "w")
    assert bool(refused.different) == (build == "v1")


@in_loop
async def test_a_new_primary_records_its_own_build():
    group = Group(has_stores=True)
    async with (
        group.joined(welcome, config=EngineConfig(drain=0.0, build="v1")) as old,
        group.joined(welcome, config=EngineConfig(drain=0.0, build="v2")) as new,
    ):
        group.elect(old)
        await group.settle()
        run = await new.engine.start(welcome, "w")
        await until_waiting(run)
        group.elect(new)
        await group.settle()
        await run.signal("go")
        await run.result()

        assert (await run.describe()).builds == [BuildChange(1, "v1"), BuildChange(3, "v2")]


@with_manual_time
async def test_each_worker_records_its_own_build_and_the_server_finds_it(tmp_path):
    async with deployed(tmp_path) as deployment:
        (old,) = await deployment.workers(1, welcome, build="v1")
        await until_waiting(await old.start(welcome, "w"))
        await in_time(old.close())
        (new,) = await deployment.workers(1, welcome, build="v2")
        run = new.get(welcome, "w")
        await run.signal("go")
        await run.result()

        assert (await run.describe()).builds == [BuildChange(1, "v1"), BuildChange(3, "v2")]
        assert (await in_time(new.count("GROUP BY build"))).groups == {"v2": 1}
