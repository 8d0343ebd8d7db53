"""`Replayer`: journals of an engine's directory, replayed with the code of today."""

from __future__ import annotations

import asyncio
import sys
from pathlib import Path

import pytest

from fusee import Context, Engine, RunNotFound, workflow
from fusee.offline.directory import NoFuseeDirectory
from fusee.testing import Replayer
from fusee.testing.replay.worker import replay_directory
from tests.support.waiting import until
from tests.testing import journal_flows
from tests.testing.journal_flows import chain, leaves_a_generator, unordered, waits

pytestmark = pytest.mark.real


@pytest.fixture(scope="module")
def journals(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("journals") / "data"

    async def write() -> None:
        async with Engine.open(folder, workflows=[chain, waits]) as engine:
            for number in range(3):
                await engine.run(chain, f"c-{number}", number)
            await engine.start(waits, "w-1")
            await until(
                lambda: engine.get(waits, "w-1").describe(), lambda info: info.pending, every_s=0.01
            )

    asyncio.run(write())
    return folder


def contents(folder: Path) -> dict[str, bytes]:
    return {path.name: path.read_bytes() for path in folder.iterdir() if path.is_file()}


def test_the_same_code_replays_open_and_finished_runs(journals: Path) -> None:
    before = contents(journals)

    replays = Replayer([chain, waits], hash_seeds=2).replay_dir(journals)

    replays.raise_if_different()
    assert (replays.same, replays.different, replays.without_code) == (4, {}, ())
    assert contents(journals) == before


def test_an_added_operation_is_different(journals: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("FLOW", "added first")

    replays = Replayer([chain, waits]).replay_dir(journals)

    assert replays.same == 1
    assert sorted(replays.different) == ["c-0/1", "c-1/1", "c-2/1"]
    with pytest.raises(AssertionError, match="3 of 4 runs in .* do not match the code") as failure:
        replays.raise_if_different()
    assert "step 'audit'" in str(failure.value)
    assert "PYTHONHASHSEED=1" in str(failure.value)


def test_code_that_goes_on_where_a_finished_run_had_ended_is_different(
    journals: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("FLOW", "added last")

    replays = Replayer([chain]).replay_dir(journals)

    assert len(replays.different) == 3
    assert "but the code continues" in replays.different["c-0/1"]


def test_runs_of_other_workflows_are_left_out_and_nothing_at_all_is_an_error(
    journals: Path,
) -> None:
    assert Replayer([waits]).replay_dir(journals).without_code == ("c-0/1", "c-1/1", "c-2/1")
    with pytest.raises(
        AssertionError, match="has no run of these workflows; 4 runs belong to other"
    ):
        Replayer([unordered]).replay_dir(journals).raise_if_different()


def test_code_that_follows_the_order_of_a_set_differs_under_some_hash_seed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    folder = tmp_path / "data"
    monkeypatch.setenv("FLOW", "sorted")

    async def write() -> None:
        async with Engine.open(folder, workflows=[unordered]) as engine:
            await engine.run(unordered, "u-1")

    asyncio.run(write())
    assert Replayer([unordered], hash_seeds=3).replay_dir(folder).same == 1

    monkeypatch.setenv("FLOW", "")
    replays = Replayer([unordered], hash_seeds=5).replay_dir(folder)

    assert replays.same == 0
    assert "step '" in replays.different["u-1/1"]


def test_what_cannot_be_replayed_is_said(tmp_path: Path) -> None:
    @workflow
    async def inner(ctx: Context) -> None: ...

    with pytest.raises(ValueError, match="define it at the top of a module"):
        Replayer([inner])
    with pytest.raises(ValueError, match="hash_seeds=0"):
        Replayer([chain], hash_seeds=0)
    with pytest.raises(TypeError, match="decorated with @fusee.workflow"):
        Replayer([journal_flows.double])  # type: ignore[list-item]
    with pytest.raises(NoFuseeDirectory):
        Replayer([chain]).replay_dir(tmp_path / "none")


def test_a_generator_is_closed_where_the_engine_closed_it(tmp_path: Path) -> None:
    with Engine.open(tmp_path, workflows=[leaves_a_generator]) as engine:
        engine.sync.run(leaves_a_generator, "g")

    Replayer([leaves_a_generator]).replay_dir(tmp_path).raise_if_different()


def test_one_id_replays_in_this_process_where_a_debugger_sees_it(journals: Path) -> None:
    inputs: set[int] = set()

    def trace(frame, event, argument):
        if frame.f_code is chain.fn.__code__:
            inputs.add(frame.f_locals["x"])

    before = sys.gettrace()
    sys.settrace(trace)
    try:
        replays = Replayer([chain]).replay_id(journals, "c-2")
    finally:
        sys.settrace(before)

    assert (replays.same, replays.different, inputs) == (1, {}, {2})
    with pytest.raises(RunNotFound, match="has no run with the ID 'c-9'"):
        Replayer([chain]).replay_id(journals, "c-9")


def test_code_that_raises_after_the_last_operation_differs_unless_the_run_had_failed(tmp_path):
    prices = {"completed": 1, "waiting": 1}

    async def slow() -> None:
        await asyncio.Event().wait()

    @workflow
    async def buy(ctx: Context) -> int:
        await ctx.step(abs, 1)
        approval = ctx.wait_for("go") if ctx.info.id == "waiting" else None
        if ctx.info.id == "failing":
            ctx.step(slow)
        price = prices[ctx.info.id]
        return price if approval is None else await approval

    names = ("completed", "waiting", "failed", "failing")

    async def write():
        async with Engine.open(tmp_path, workflows=[buy], drain=0) as engine:
            for name in names:
                run = await engine.start(buy, name)
                await until(
                    run.describe,
                    lambda info: info.closed_at or [op.position for op in info.pending] == [2],
                )

    def differences():
        return [replay_directory(tmp_path, [buy], [], name).different for name in names]

    asyncio.run(write())
    assert not any(differences())
    prices.clear()

    completed, waiting, *failed = differences()

    assert "but the code raised KeyError('completed') at" in completed["completed/1"]
    assert "did not fail after operation 2" in waiting["waiting/1"]
    assert not any(failed)
