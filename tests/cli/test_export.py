"""`fusee export` writes a small directory of varied runs for replay tests."""

from __future__ import annotations

import asyncio
import json

import pytest

from fusee import Context, Engine, Signal, workflow
from fusee.testing import Replayer
from tests.support.fakes.fake_replicas import staged
from tests.support.trimmed_directories import founded, trim
from tests.support.waiting import until

go = Signal[None]("go")


async def work(number: int) -> int:
    return number


@workflow
async def steps(ctx: Context, count: int) -> int:
    for number in range(count):
        await ctx.step(work, number)
    return count


@workflow
async def waits(ctx: Context) -> None:
    await ctx.step(work, 1)
    await ctx.wait_for(go)


@workflow
async def counts(ctx: Context, left: int) -> None:
    await ctx.wait_for(go)
    return ctx.continue_as_new(left - 1)


async def fill(directory) -> None:
    async with Engine.open(directory, workflows=[steps, waits]) as engine:
        for number in range(30):
            await engine.run(steps, f"usual-{number}", 2)
        await engine.run(steps, "long", 7)
        await engine.options(reuse="allow").run(steps, "usual-3", 2)
        await engine.start(waits, "open")


@pytest.mark.parametrize("is_trimmed", [False, True])
def test_a_sample_holds_one_of_each_kind_before_a_second_and_replays(fusee, tmp_path, is_trimmed):
    asyncio.run(fill(tmp_path / "data"))
    if is_trimmed:
        trim(tmp_path / "data")

    done = fusee(
        "export", tmp_path / "few", "--sample", 4, "--dir", tmp_path / "data", "-o", "json"
    )

    exported = json.loads(done.stdout)
    assert (exported["closed"], exported["open"]) == (3, 1)
    assert exported["workflows"] == {"steps@1": 3, "waits@1": 1}
    listed = fusee("runs", "list", "--dir", tmp_path / "few", "-o", "json")
    ids = {(run["id"], run["ordinal"]) for run in json.loads(listed.stdout)["runs"]}
    assert {("long", 1), ("open", 1), ("usual-3", 2), ("usual-29", 1)} == ids
    replays = Replayer([steps, waits]).replay_dir(tmp_path / "few")
    replays.raise_if_different()
    assert replays.same == 4


def test_a_workflow_with_many_positions_leaves_room_for_the_others(fusee, tmp_path):
    async def fill_with_positions():
        async with Engine.open(tmp_path / "data", workflows=[steps, waits]) as engine:
            await engine.start(waits, "open")
            for count in range(5):
                await engine.run(steps, f"r{count}", count)

    asyncio.run(fill_with_positions())

    fusee("export", tmp_path / "few", "--sample", 3, "--dir", tmp_path / "data")

    listed = fusee("runs", "list", "--dir", tmp_path / "few", "-o", "json")
    assert [run["id"] for run in json.loads(listed.stdout)["runs"]] == ["r4", "r3", "open"]


def test_runs_of_a_chain_count_one_by_one_and_replay_without_those_before(fusee, tmp_path):
    async def fill_with_chain():
        async with Engine.open(tmp_path / "data", workflows=[counts]) as engine:
            run = await engine.start(counts, "a", 5)
            await run.signal("unread", 1)
            for _ in range(5):
                await engine.get(counts, "a").signal(go)
            await until(engine.count, lambda counted: counted.total >= 6)

    asyncio.run(fill_with_chain())

    done = fusee("export", tmp_path / "few", "--sample", 2, "--dir", tmp_path / "data")

    assert "2 runs of 1 workflows" in done.stdout
    assert fusee("runs", "count", "--dir", tmp_path / "few").stdout == "2\n"
    replays = Replayer([counts]).replay_dir(tmp_path / "few")
    replays.raise_if_different()
    assert replays.same == 2


def test_nothing_of_a_deleted_run_goes_along(fusee, tmp_path):
    async def fill_and_delete():
        async with Engine.open(tmp_path / "data", workflows=[steps, waits]) as engine:
            run = await engine.start(waits, "a")
            await run.signal("other", "a secret")
            await run.signal(go)
            await run.result()
            await engine.delete("a")
            await engine.run(steps, "a", 1)

    asyncio.run(fill_and_delete())

    assert fusee("export", tmp_path / "few", "--dir", tmp_path / "data").exit_code == 0

    files = [path.read_bytes() for path in (tmp_path / "few").iterdir()]
    assert not any(b"a secret" in data for data in files)
    listed = fusee("runs", "list", "--dir", tmp_path / "few", "-o", "json")
    assert [run["ordinal"] for run in json.loads(listed.stdout)["runs"]] == [2]
    replays = Replayer([steps, waits]).replay_dir(tmp_path / "few")
    replays.raise_if_different()
    assert replays.same == 1


def test_a_replica_gives_what_was_decided_and_its_store_has(fusee, tmp_path):
    asyncio.run(fill(tmp_path / "data"))
    founded(tmp_path / "data")

    done = fusee("export", tmp_path / "few", "--sample", 4, "--dir", tmp_path / "data")
    listed = fusee("runs", "list", "--query", "id = 'long'", "--dir", tmp_path / "data")

    assert "4 runs of 2 workflows (3 closed, 1 open)" in done.stdout, done.stderr
    assert Replayer([steps, waits]).replay_dir(tmp_path / "few").same == 4
    assert "long" in listed.stdout
    assert "other replicas may know more" in listed.stderr


def test_a_directory_that_is_there_is_not_written_to(fusee, tmp_path):
    asyncio.run(fill(tmp_path / "data"))

    assert fusee("export", tmp_path, "--dir", tmp_path / "data").exit_code == 5


def test_a_sample_says_at_which_commit_it_was_taken(fusee, shop_dir, tmp_path):
    head_op = json.loads(fusee("log", "inspect", shop_dir, "-o", "json").stdout)["head_op"]
    (shop_dir / "runs.db").unlink()  # It is the log that counts.

    shown = fusee("export", tmp_path / "one", "--dir", shop_dir)
    document = fusee("export", tmp_path / "two", "--dir", shop_dir, "-o", "json")

    assert f"open) at commit {head_op} in " in shown.stdout
    assert json.loads(document.stdout)["commit_op"] == head_op


def test_a_directory_without_runs_gives_an_empty_sample(fusee, tmp_path):
    async def count_runs(directory) -> int:
        async with Engine.open(directory, workflows=[steps]) as engine:
            return (await engine.count()).total

    asyncio.run(count_runs(tmp_path / "data"))

    done = fusee("export", tmp_path / "few", "--dir", tmp_path / "data")

    assert done.exit_code == 0
    assert asyncio.run(count_runs(tmp_path / "few")) == 0


def test_the_configuration_names_the_group_and_a_replica_elsewhere_is_not_read(fusee, tmp_path):
    asyncio.run(fill(tmp_path / "data"))  # It has the replicas' path, but is none of them.
    with staged(directory=str(tmp_path / "data")) as group:
        replicas = ",".join(f"r{slot}={one}" for slot, one in enumerate(group.addresses))

        done = fusee("export", tmp_path / "few", FUSEE_CLUSTER_REPLICAS=replicas)

    assert done.exit_code == 9
    assert f"r2 at 10.0.4.13:7001: {tmp_path / 'data'}" in done.stderr
