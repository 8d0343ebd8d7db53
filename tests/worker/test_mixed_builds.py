"""Each edit that the guide calls safe, while two builds own runs and serve one pool (RP-21)."""

import asyncio
import re
from dataclasses import dataclass
from enum import Enum
from pathlib import Path

import pytest

import fusee
from fusee import Context, Limit, RunStatus, current_step, workflow
from fusee.admin.status.pools import pool_problems
from tests.server.scripted import with_manual_time
from tests.support.waiting import until
from tests.worker.deployment import deployed, in_time, pass_time

GUIDE = Path(__file__).parents[2] / "docs/guide/changing-code.md"
pooled = fusee.step(name="work", pool="p")
EDITS = {}
ONE = Limit("one", 1)


def edit(*rows):
    """Register `make(is_new)`, which returns workflow code and the steps that the build serves."""

    def register(make):
        EDITS[make.__name__] = rows, make
        return make

    return register


@pooled
async def work(number: int = 0) -> int:
    assert current_step().attempt == 1
    return number


@edit("Change a step's body or options", "Change the code between operations")
def body(is_new):
    @fusee.step(name="work", pool="p", timeout=60 + is_new)
    async def changed() -> bool:
        return is_new

    async def code(ctx):
        return [await ctx.step(changed)] * (1 + is_new)

    return code, [changed]


@edit("Change the input of a step or a child")
def other_input(is_new):
    return lambda ctx: ctx.step(work, 5 + is_new), [work]


@edit("Change the length of a sleep")
def sleep(is_new):
    return lambda ctx: ctx.sleep(0.1 + is_new), [work]


@edit("Add or remove a read of the time")
def time_read(is_new):
    async def code(ctx):
        if is_new:
            ctx.now()
        await ctx.step(work)

    return code, [work]


@edit("Change how many items of a map run at once")
def map_limit(is_new):
    async def code(ctx):
        assert await ctx.map(work, [1, 2, 3], max_parallel=1 + is_new) == [1, 2, 3]

    return code, [work]


@edit("Return a result from a step that had none")
def result(is_new):
    async def old() -> None:
        pass

    async def new() -> str:
        return "receipt"

    step = pooled(new if is_new else old)
    return lambda ctx: ctx.step(step), [step]


@edit("Add a field or a parameter with a default")
def parameter(is_new):
    async def old(page: int) -> str:
        return "en"

    async def new(page: int, language: str = "en") -> str:
        return language

    step = pooled(new if is_new else old)

    return lambda ctx: ctx.step(step, 1, *["de"] * is_new), [step]


@dataclass
class OldPage:
    number: int


@dataclass
class Page:
    number: int
    language: str = "en"


@edit("Add a field or a parameter with a default")
def field(is_new):
    async def old(pages: list[OldPage]) -> str:
        return "en"

    async def new(pages: list[Page]) -> str:
        return pages[0].language

    step = pooled(new if is_new else old)
    return lambda ctx: ctx.step(step, [Page(1, "de") if is_new else OldPage(1)]), [step]


@edit("Rename a step's function or parameters")
def renamed(is_new):
    @pooled
    async def labour(amount: int) -> int:
        return amount

    step = labour if is_new else work
    return lambda ctx: ctx.step(step, 1), [step]


@edit("Add a handler", "Add a check to an update's validator")
def handlers(is_new):
    async def code(ctx):
        if is_new:
            ctx.on_signal("note")(lambda: None)

        @ctx.on_update("edit")
        def change() -> None:
            pass

        @change.validator
        def check() -> None:
            if is_new:
                raise fusee.Reject("too late")

    return code, [work]


@edit("Add an operation that no open run has reached")
def new_step(is_new):
    @fusee.step(pool="p")
    async def added() -> None:
        assert current_step().attempt == 1

    async def after(ctx):
        if is_new:
            await ctx.step(added)

    return lambda ctx: ctx.step(work), [work, added][: 1 + is_new], after


def build(make, is_new):
    before, steps, *after = make(is_new)

    async def job(ctx: Context) -> None:
        await before(ctx)
        await ctx.wait_for("go")
        await (after[0](ctx) if after else ctx.sleep(0.1))

    return workflow(job), steps


async def start_worker(site, make, is_new):
    job, steps = build(make, is_new)
    engine = await site.join(job, build=str(is_new), drain=1.0)
    engine.serve("p", steps=steps)
    return engine


def test_every_safe_edit_of_the_guide_is_tested():
    safe = re.findall(r"^\| (.+?) \| go on \|", GUIDE.read_text(), re.MULTILINE)

    assert set(safe) == {row for rows, _ in EDITS.values() for row in rows}


@pytest.mark.parametrize("is_rollback", [False, True], ids=["deploy", "rollback"])
@pytest.mark.parametrize("name", EDITS)
@with_manual_time
async def test_no_run_fails_while_the_workers_are_replaced(tmp_path, name, is_rollback):
    _, make = EDITS[name]
    runs, successors, job = [], [], build(make, is_rollback)[0]

    async def place_runs():
        """Start runs on both workers, and let a half of all runs go on."""
        await pass_time(2)
        for _ in range(6):
            runs.append(await in_time(client.start(job, f"run-{len(runs)}")))
        await pass_time(2)
        for run in runs[-6::2]:
            await in_time(run.signal("go"))

    async with deployed(tmp_path) as site:
        client = await site.join()
        workers = [await start_worker(site, make, is_rollback) for _ in range(2)]
        for worker in workers:
            await place_runs()
            await in_time(worker.close())
            successors.append(await start_worker(site, make, not is_rollback))
        for run in runs[1::2]:
            await in_time(run.signal("go"))
        if is_rollback and make is new_step:  # A run that has passed the new step needs its code.
            await pass_time(2)
            await in_time(asyncio.gather(*(worker.close() for worker in successors)))
            await start_worker(site, make, True)

        await in_time(asyncio.gather(*(run.result() for run in runs)))

        assert {(await run.describe()).status for run in runs} == {RunStatus.COMPLETED}


@workflow
async def asks(ctx: Context, name: str, options: dict[str, float], is_new: bool = True) -> str:
    code, _ = EDITS[name][1](is_new)
    try:
        return await code(ctx.options(limit=ONE, **options))
    except fusee.PoolTimeout as error:
        return str(error)


def pools_of(site):
    return site.server.runtime.pool_usage()


@pytest.mark.parametrize(
    ("name", "reason"), [("parameter", "no parameter 'language'"), ("field", "pages[].language")]
)
@with_manual_time
async def test_a_step_waits_for_a_process_that_reads_all_of_its_input(tmp_path, name, reason):
    make = EDITS[name][1]
    async with deployed(tmp_path) as site:
        (owner,) = await site.workers(1, asks)
        (await site.join()).serve("p", steps=make(False)[1])
        run = await owner.start(asks, "new", name, {})
        await until(lambda: "p" in pools_of(site) and pools_of(site)["p"].stuck)

        assert await in_time(owner.run(asks, "old", name, {}, False)) == "en"  # It gets the permit.
        await pass_time(80)
        ((step,), (problem,)) = (await run.describe()).pending, pool_problems(pools_of(site))
        assert (step.attempt, pools_of(site)["p"].started) == (1, 2)
        assert reason in step.last_error
        assert "1 step waits in pool p: its processes lack the code of work" in problem.text

        (await site.join()).serve("p", steps=make(True)[1])
        assert await in_time(run.result()) == "de"
        assert not list(pool_problems(pools_of(site)))


@with_manual_time
async def test_a_step_that_was_handed_back_can_time_out_or_be_cancelled(tmp_path):
    async with deployed(tmp_path) as site:
        (owner,) = await site.workers(1, asks)
        (await site.join()).serve("p", steps=parameter(False)[1])
        timed = await owner.start(asks, "timed", "parameter", {"pool_timeout": 5})
        cancelled = await owner.start(asks, "cancelled", "parameter", {})

        assert "no parameter 'language'" in await in_time(timed.result())
        await cancelled.cancel()
        with pytest.raises(fusee.WorkflowCancelled):
            await in_time(cancelled.result())
        await until(lambda: not pools_of(site)["p"].waiting)


class OldState(Enum):
    DONE = "done"


class State(Enum):
    DONE = "done"
    CUT = "cut"


@with_manual_time
async def test_a_result_that_only_the_other_build_reads_is_kept_for_it(tmp_path):
    calls = []

    @pooled
    async def old() -> OldState:
        return OldState.DONE

    @pooled
    async def new() -> State:
        calls.append(current_step().key)
        return State.CUT

    def job_of(step):
        async def job(ctx: Context) -> str:
            return (await ctx.step(step)).value

        return workflow(job)

    async with deployed(tmp_path) as site:
        client = await site.join()
        client.serve("p", steps=[new])
        (owner,) = await site.workers(1, job_of(old))
        run = await in_time(client.start(job_of(old), "a"))
        await until(lambda: calls)
        await pass_time(2)
        assert "'cut' is not a value of enum OldState" in (await run.describe()).held_text

        await in_time(owner.close())
        await site.workers(1, job_of(new))

        assert await in_time(run.result()) == "cut"
        assert calls == ["a/1/1"]
