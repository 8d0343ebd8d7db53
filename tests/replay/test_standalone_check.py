"""A standalone engine with `deploy_check` refuses to open if it could not continue its runs."""

from __future__ import annotations

import asyncio
import logging
import os

import pytest
from click.testing import CliRunner

import fusee
from fusee.base.deploy_verdict import DeployState
from fusee.base.errors import RunStoreDamaged
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.base.run_survey import Place
from fusee.cli.cluster.accept_build import accept_build
from fusee.offline.directory import read_superblock
from fusee.replay import deploy_files
from fusee.replay.survey import survey_of
from fusee.runtime.deploy_check import standalone
from tests.replay import releases
from tests.replay.releases import SECRET, first, harmless, raising, reordered, report, second
from tests.support.waiting import until

KEY = bytes(range(32))


def opened(path, build, *workflows, **settings):
    settings = {"deploy_check": True, "build": build, **settings}
    return fusee.Engine.open(path, workflows=workflows, **settings)


async def waits(engine, workflow, workflow_id, *args, **options):
    """Start a run, and return it once it waits."""
    run = await engine.options(**options).start(workflow, workflow_id, *args)
    table = engine.runtime.core.table

    def is_waiting():
        state = table.latest(workflow_id)
        return state.program is not None and not state.in_flight and not state.inbox

    await until(is_waiting)
    return run


async def leave_orders(path, *items, **settings):
    async with opened(path, "one", first, **settings) as engine:
        for nth, item in enumerate(items):
            await waits(engine, first, f"order-{nth}", item)


async def refusal(path, build, *workflows, **settings):
    with pytest.raises(fusee.DirectoryRefused) as refused:
        async with opened(path, build, *workflows, **settings):
            pass
    return str(refused.value)


async def verdict(path, build, *workflows, **settings):
    async with opened(path, build, *workflows, **settings) as engine:
        return engine.runtime.deploy_verdict


def test_a_bad_build_is_refused_and_the_old_one_opens_again(tmp_path):
    async def main():
        await leave_orders(tmp_path, "book", "pen")
        releases.calls.clear()

        text = await refusal(tmp_path, "two", reordered)

        line = reordered.fn.__code__.co_firstlineno + 2
        for part in ("order-0/1, order-1/1", f"releases.py:{line}", "accept-build two", "2 of 2"):
            assert part in text
        assert releases.calls == []
        assert (await verdict(tmp_path, "one", first)).state is DeployState.SKIPPED

    asyncio.run(main())


def test_a_place_whose_runs_have_ended_does_not_count_as_unchecked(tmp_path, monkeypatch):
    async def survey_of_a_lagging_store(*arguments):
        survey = await survey_of(*arguments)
        survey.places.append(Place(first.name, first.version, [("order-1", 1)]))
        return survey

    async def main():
        await leave_orders(tmp_path, "book", "gift")
        async with opened(tmp_path, "one", first) as engine:
            await engine.get(first, "order-1").terminate()
        monkeypatch.setattr(standalone, "survey_of", survey_of_a_lagging_store)
        return await verdict(tmp_path, "two", harmless)

    assert "1 of 1 open runs, at 1 of 1 places" in asyncio.run(main()).coverage


def test_a_place_whose_runs_are_damaged_counts_as_unchecked(tmp_path, monkeypatch):
    def damaged_run(table, key):
        raise RunStoreDamaged("a checksum does not match")

    async def main():
        await leave_orders(tmp_path, "book")
        monkeypatch.setattr(standalone, "stored_run", damaged_run)
        return await verdict(tmp_path, "two", harmless)

    assert "0 of 1 open runs, at 0 of 1 places" in asyncio.run(main()).coverage


def test_a_harmless_build_passes_with_no_step_or_output(tmp_path, caplog):
    async def main():
        await leave_orders(tmp_path, "book", "pen", "gift")
        releases.calls.clear()
        with caplog.at_level(logging.INFO):
            async with opened(tmp_path, "two", harmless) as engine:
                found = engine.runtime.deploy_verdict
                assert releases.calls == []
                await engine.get(harmless, "order-0").signal("paid")
                assert await engine.get(harmless, "order-0").result() == "book"

        assert (found.state, found.checked_runs, found.places) == (DeployState.PASSED, 3, 2)
        assert "3 of 3 open runs, at 2 of 2 places" in caplog.text
        assert "this line is an output" not in caplog.text

    asyncio.run(main())


@pytest.mark.parametrize(
    ("workflow", "words"), [(second, "order@1, which is not registered"), (raising, "ValueError")]
)
def test_missing_code_and_new_errors_are_refused(tmp_path, workflow, words):
    async def main():
        await leave_orders(tmp_path, "book")
        assert words in await refusal(tmp_path, "two", workflow)

    asyncio.run(main())


def test_a_rollback_is_checked_too(tmp_path):
    async def main():
        await leave_orders(tmp_path, "book")
        async with opened(tmp_path, "two", first, second) as engine:
            await waits(engine, second, "new", "pen")
        assert "run new/1 (no-code)" in await refusal(tmp_path, "one", first)

    asyncio.run(main())


def test_a_build_without_the_setting_ends_the_exemption_of_the_one_before(tmp_path):
    async def main():
        await leave_orders(tmp_path, "book")
        async with opened(tmp_path, "two", first, second, deploy_check=False) as engine:
            await waits(engine, second, "new", "pen")
        assert "run new/1" in await refusal(tmp_path, "one", first)

    asyncio.run(main())


def test_a_schedule_without_its_workflow_only_warns(tmp_path, caplog):
    async def main():
        async with opened(tmp_path, "one", first, report) as engine:
            await engine.schedules.put("nightly", fusee.Cron("30 2 * * *"), report)

        assert (await verdict(tmp_path, "two", first)).state is DeployState.PASSED
        assert "schedule nightly starts report, which this build does not register" in caplog.text

    asyncio.run(main())


def test_runs_that_were_held_already_do_not_count(tmp_path):
    async def main():
        async with opened(tmp_path, "one", first) as engine:
            await waits(engine, first, "differs", "book")
        async with opened(tmp_path, "two", first, second) as engine:
            await waits(engine, second, "lacks-code", "book")
        CliRunner().invoke(accept_build, ["three", "--dir", str(tmp_path)], catch_exceptions=False)
        async with opened(tmp_path, "three", reordered) as engine:
            assert engine.runtime.deploy_verdict.state is DeployState.ACCEPTED
            await until(lambda: len(engine.runtime.core.table.hold_reasons()) == 2)
            await waits(engine, reordered, "sound", "pen")

        found = await verdict(tmp_path, "four", reordered)

        assert (found.state, found.checked_runs, found.open_runs) == (DeployState.PASSED, 1, 3)

    asyncio.run(main())


def test_an_acceptance_ends(tmp_path, monkeypatch):
    async def main():
        await leave_orders(tmp_path, "book")
        monkeypatch.setattr(deploy_files, "ACCEPTED_US", 0)
        CliRunner().invoke(accept_build, ["two", "--dir", str(tmp_path)], catch_exceptions=False)
        assert "order-0/1" in await refusal(tmp_path, "two", reordered)

    asyncio.run(main())


def test_a_damaged_note_only_causes_a_check(tmp_path, caplog):
    async def main():
        await leave_orders(tmp_path, "book")
        (tmp_path / "last-served.json").write_bytes(os.urandom(40))
        assert (await verdict(tmp_path, "one", first)).state is DeployState.PASSED
        assert "cannot read last-served.json" in caplog.text

    asyncio.run(main())


def test_a_refusal_leaves_the_format_level(tmp_path):
    async def main():
        async with opened(tmp_path, "one", first) as engine:
            engine.runtime.backend.set_format_level(NEWEST_LEVEL - 1)
            await waits(engine, first, "old", "book")
        await refusal(tmp_path, "two", reordered)
        assert read_superblock(tmp_path).format_level == NEWEST_LEVEL - 1
        assert (await verdict(tmp_path, "three", harmless)).checked_runs == 1
        assert read_superblock(tmp_path).format_level == NEWEST_LEVEL

    asyncio.run(main())


@pytest.mark.parametrize("workflow", [reordered, raising])
def test_an_encrypted_run_is_checked_and_its_data_is_not_shown(tmp_path, caplog, workflow):
    async def main():
        await leave_orders(tmp_path, SECRET, key=KEY)
        text = await refusal(tmp_path, "two", workflow, key=KEY)
        assert "releases.py:" in text
        assert SECRET not in text + caplog.text
        assert "key-missing" in await refusal(tmp_path, "three", first, key=KEY[::-1])
        assert (await verdict(tmp_path, "four", harmless, key=KEY)).checked_runs == 1

    asyncio.run(main())


@fusee.workflow
async def parent(ctx: fusee.Context) -> str:
    return await ctx.child(first, f"{ctx.info.id}-child", "book")


@fusee.workflow
async def chain(ctx: fusee.Context, left: int) -> None:
    await ctx.wait_for("next")
    return ctx.continue_as_new(left - 1)


@fusee.workflow
async def cleans_up(ctx: fusee.Context) -> None:
    try:
        await ctx.wait_for("never")
    finally:
        await ctx.wait_for("cleaned")


@fusee.workflow
async def refuses_input(ctx: fusee.Context) -> None:
    raise ValueError(f"no orders at {ctx.now()}")


def test_unchanged_code_passes_with_runs_in_every_state(tmp_path):
    code = first, parent, chain, cleans_up, refuses_input

    async def main():
        async with opened(tmp_path, "one", *code) as engine:
            await waits(engine, parent, "parent")
            run = await waits(engine, chain, "chain", 3)
            await run.signal("unread")
            await run.signal("next")
            await (await waits(engine, cleans_up, "cancelled")).cancel()
            await (await waits(engine, first, "paused", "pen")).pause()
            await (await waits(engine, first, "reset", "pen")).reset(to=1, repeat_effects=True)
            await engine.options(delay="1d").start(refuses_input, "delayed")
            await until(lambda: not engine.runtime.core.ready)
        found = await verdict(tmp_path, "two", *code)
        assert (found.state, found.checked_runs, found.open_runs) == (DeployState.PASSED, 7, 7)

    asyncio.run(main())
