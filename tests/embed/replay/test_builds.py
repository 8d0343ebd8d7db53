"""A journal says which build of the application has recorded each part of it (J-18)."""

import pytest

from fusee import Context, Engine, EngineConfig, workflow
from fusee.base.errors import ConfigError
from fusee.engine.runs.run_state import records_of
from fusee.journal.history import build_history
from fusee.record.kinds import BuildChanged
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened


async def pack(number: int) -> int:
    return number


@workflow
async def parcels(ctx: Context) -> None:
    count = 0
    ctx.on_query("count")(lambda: count)
    while (request := await ctx.wait_for("go")) != "end":
        if request == "continue":
            return ctx.continue_as_new()
        count += await ctx.step(pack, 1)
    return None


async def deployed(builds, log=()):
    """Let each build in turn pack one parcel of a run; return the log."""
    for build in builds:
        async with opened(parcels, log=log, build=build) as world:
            run = world.engine.get(parcels, "p") if log else await world.engine.start(parcels, "p")
            await world.settle()
            await run.signal("go", "pack")
            await world.settle()
            log = world.log
    return log


def recorded(world):
    return [record.build for record in world.records(BuildChanged)]


def history_of(world):
    return build_history(records_of(world.core.table.latest("p")))


@pytest.mark.parametrize(
    ("builds", "records"),
    [
        ("aab", ["a", "b"]),
        ("aba", ["a", "b", "a"]),
        ([None, None], []),
        ([None, "a", None], ["a", ""]),
    ],
)
@in_loop
async def test_a_run_records_its_first_build_and_each_other_that_continues_it(builds, records):
    async with opened(parcels, log=await deployed(builds)) as world:
        assert recorded(world) == records
        history = history_of(world)
        assert [history.build_at(2 * n + 2) for n in range(len(builds))] == list(builds)
        assert history.build_at(1) == builds[0]
        assert history.last_build == builds[-1]


@in_loop
async def test_an_outcome_belongs_to_the_build_that_has_received_it():
    async with opened(parcels, log=await deployed("ab")) as world:
        history = history_of(world)
    turns = [history.build_of_turn()]
    while history.deliveries:
        history.deliveries.popleft()
        turns.append(history.build_of_turn())

    assert turns == [*"aaabb"]
    assert history.build_at(3) == "a"  # The wait that the second build has seen end.


@in_loop
async def test_a_replay_that_adds_nothing_records_no_build():
    async with opened(parcels, log=await deployed("a"), build="b") as world:
        assert await world.engine.get(parcels, "p").query("count") == 1
        assert recorded(world) == ["a"]


@in_loop
async def test_the_build_that_ends_a_run_is_recorded_and_so_is_that_of_the_next_run():
    async with opened(parcels, log=await deployed("a"), build="b") as world:
        await world.engine.get(parcels, "p").signal("go", "continue")
        await world.settle()
        assert recorded(world) == ["a", "b", "b"]
        assert history_of(world).build_at(1) == "b"


@in_loop
async def test_a_reset_copies_the_builds_before_its_cut():
    async with opened(parcels, log=await deployed("abc"), build="d") as world:
        await world.engine.get(parcels, "p").reset(to=5, repeat_effects=True, reapply="none")
        await world.settle()
        history = history_of(world)
        assert [history.build_at(position) for position in range(1, 6)] == [*"aaabd"]


def test_the_variable_applies_however_the_engine_is_opened(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("FUSEE_BUILD", "v7")

    assert Engine.open(workflows=[]).config.build == "v7"
    assert Engine.open(":memory:", workflows=[]).config.build == "v7"
    assert Engine.open(workflows=[], config=EngineConfig()).config.build == "v7"
    assert Engine.open(":memory:", workflows=[], build="v8").config.build == "v8"


@pytest.mark.parametrize("build", ["", " a", "a\nb", "é" * 65, 7])
def test_a_bad_name_is_refused(build):
    with pytest.raises(ValueError, match="at most 128 bytes"):
        Engine.open(":memory:", workflows=[], build=build)


def test_a_bad_variable_is_named(monkeypatch):
    monkeypatch.setenv("FUSEE_BUILD", "x" * 129)
    with pytest.raises(ConfigError, match="FUSEE_BUILD"):
        Engine.open(":memory:", workflows=[])
