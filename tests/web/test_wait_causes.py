"""The pages and the status say why a run waits: for a fleet, a pool, code or a resume."""

import asyncio
import json
import tempfile
from pathlib import Path

from click.testing import CliRunner

import fusee
from fusee import Context, Engine, workflow
from fusee.cli.main import cli
from fusee.server import Server
from tests.support.aio import in_loop
from tests.support.groups.clusters import replicas
from tests.support.waiting import until, wait_until
from tests.web.test_overview import browser_of
from tests.web.test_run_page import text_of


@fusee.step(pool="gpu")
def render() -> None:
    pass


@fusee.step(pool="gpu")
def resize() -> None:
    pass


@workflow
async def film(ctx: Context) -> None:
    await ctx.step(render)


@workflow
async def mail(ctx: Context) -> None:
    await ctx.wait_for("go")


def shows(browser, workflow_id, text):
    wait_until(lambda: text in browser.text("run", id=workflow_id), every_s=0.05)


def status(*arguments):
    return CliRunner().invoke(cli, ["cluster", "status", *map(str, arguments)]).stdout


def check_unserved_pool(browser, *target):
    shows(browser, "f", "No process serves this pool")
    assert "gpu 1 cannot run: no process serves it 0 0 0 1" in text_of(
        browser.text("cluster"), "pools"
    )
    assert "gpu 0 0 0 1 no process serves it" in " ".join(status(*target).split())
    (pool,) = json.loads(status(*target, "-o", "json"))["pools"]
    assert (pool["name"], pool["processes"], pool["waiting"]) == ("gpu", 0, 1)


def test_a_pool_has_no_process_and_then_one_without_the_step(tmp_path):
    with Engine.open(tmp_path, workflows=[film], drain=0) as engine:
        browser = browser_of(engine)
        engine.sync.start(film, "f")
        check_unserved_pool(browser, "--dir", tmp_path)

        engine.serve("gpu", steps=[resize], slots=3)

        shows(browser, "f", "its processes lack the code of render")
        assert "input 1 3 0 1" in text_of(browser.text("cluster"), "pools")


@in_loop
async def test_a_backup_shows_the_pools_of_its_primary(tmp_path):
    async with replicas(tmp_path, film) as group:
        backup = min({*group.engines} - {await group.primary()})
        await group.engines[backup].start(film, "f")

        browser, seed = browser_of(group.engines[backup]), group.addresses[backup]
        await asyncio.to_thread(check_unserved_pool, browser, "--seed", seed)


@in_loop
async def test_a_run_names_its_fleet_while_that_has_no_worker(tmp_path):
    with tempfile.TemporaryDirectory() as sockets:
        async with (
            Server.open(tmp_path, socket=Path(sockets, "s")) as server,
            Engine.open(server.url, workflows=[film], fleet="films") as other,
        ):
            async with Engine.open(server.url, workflows=[mail], fleet="mail") as worker:
                run = await worker.start(mail, "m")
                await until(run.describe, lambda info: info.pending, every_s=0.01)
                page = await asyncio.to_thread(browser_of(server.engine).text, "run", id="m")
                assert "no worker" not in page

            for process in (server.engine, other):
                await asyncio.to_thread(shows, browser_of(process), "m", "Fleet mail has no worker")


def test_a_run_names_its_missing_code(tmp_path):
    with Engine.open(tmp_path, workflows=[mail]) as engine:
        engine.sync.start(mail, "m")
    with Engine.open(tmp_path, workflows=[film]) as engine:
        shows(browser_of(engine), "m", "The code of mail@1 is missing")


def test_a_cancellation_says_that_it_waits_for_a_resume():
    with Engine.open(":memory:", workflows=[mail]) as engine:
        run = engine.sync.start(mail, "m")
        wait_until(lambda: run.describe().pending)
        run.pause()
        run.cancel()

        assert "It waits until the run is resumed" in browser_of(engine).text("run", id="m")
