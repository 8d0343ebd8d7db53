"""Each reason holds its run and no other: live, in a replay and after an eviction, in each mode."""

import asyncio
import re
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import replace
from typing import ClassVar, get_args

import msgspec
import pytest

from fusee import Context, Engine, RunHeld, Stream, workflow
from fusee.base.limits import BLOCKED_TURNS_MAX, CRASHES_MAX, HANGS_MAX, OPERATIONS_MAX_MIN
from fusee.engine.program import HoldKind
from fusee.engine.runs.lifecycle import reload, unload
from fusee.io.encryption.keys import cipher_of
from fusee.journal.history import DamagedJournal
from fusee.journal.stalls import BLAME_MAX
from fusee.journal.texts import CodeAction, RunFacts, Verb, mismatch_at_cancel
from fusee.node.memory_log import MemoryLog
from fusee.record.kinds import Completed, Hung, OpKind, Outcome, Resumed, Scheduled, Stalled
from fusee.runtime.config import EngineConfig
from fusee.sdk.registry import Registry
from fusee.server import Server
from sim.harness.engine_group import Group
from tests.host.test_holds import FAULTS as HOSTED_FAULTS
from tests.support.aio import in_loop, until
from tests.support.children import ROOT
from tests.support.memory_worlds import ManualClock, World

KEY, NEW_KEY = bytes(range(32)), bytes(range(1, 33))
CONFIG = EngineConfig(drain=0.0, blocked_after=None, journal_operations=OPERATIONS_MAX_MIN)
MODES = ["standalone", "group", "worker"]
in_each_mode = pytest.mark.parametrize(
    ("mode", "keys"),
    [pytest.param("standalone", [], id="standalone")]
    + [pytest.param(mode, [], id=mode, marks=pytest.mark.slow) for mode in MODES[1:]]
    + [pytest.param(mode, [KEY], id=f"encrypted {mode}", marks=pytest.mark.slow) for mode in MODES],
)


class Parcel(msgspec.Struct):
    """Unlike a dataclass, a Struct cannot be read without its hook."""

    weight: int
    is_refused: ClassVar[bool] = False

    def __post_init__(self):
        if self.is_refused:
            raise ValueError("the class has changed")


async def one() -> int:
    return 1


@workflow
async def sound(ctx: Context) -> int:
    return await ctx.step(one)


class Scene:
    """One run, whose code a test can break, and the engines that own it one after another."""

    def __init__(self, stack, mode, keys, config):
        self.config = replace(config, deploy_check=False)  # The faulty code must get its runs.
        self.mode, self.keys, self.fault = mode, keys, None
        self.engine = self.server = None
        self.loop = asyncio.get_running_loop()
        self._stack, self._log, self._group = stack, [], Group(has_stores=True)

        @workflow(hold_on=(KeyError,))
        async def flow(ctx: Context, parcel: Parcel) -> None:
            await ctx.step(one)
            await ctx.wait_for("go")
            if self.fault is not None and (end := await self.fault(self, ctx)) is not None:
                return end
            await ctx.step(one)
            return await ctx.wait_for("end")

        self.flow, self.workflows = flow, [flow, sound]

    @property
    def core(self):
        return self.engine.runtime.core

    @property
    def state(self):
        return self.core.table.remembered("w")

    @property
    def run(self):
        return self.engine.get(self.flow, "w")

    async def restart(self):
        """Give the runs to a new engine."""
        enter, cipher = self._stack.enter_async_context, cipher_of(self.keys) if self.keys else None
        if self.mode == "group":
            await self._group.settle()
            replica = await enter(
                self._group.joined(*self.workflows, config=self.config, cipher=cipher)
            )
            self._group.notify_backups()
            self._group.elect(replica)
            self.engine = replica.engine
        else:
            if self.engine is not None:
                await self.engine.close()
            if self.mode == "worker":
                url, key = self.server.url, self.keys or None
                engine = Engine.open(url, workflows=self.workflows, config=self.config, key=key)
            else:
                world = World(ManualClock(), MemoryLog(), self._log)
                engine = Engine(
                    world.assemble, Registry(self.workflows), self.config, cipher=cipher
                )
            self.engine = await enter(engine)
        await self.check_others_run()

    async def replay(self, moment):
        if moment == "replay":
            await self.restart()
        elif moment == "eviction":
            reload(self.core, self.state)

    async def until_waiting_for(self, name):
        async def is_waiting():
            return [op.name for op in (await self.run.describe()).pending] == [name]

        await until(is_waiting)

    async def append(self, *records):
        ticket = self.core.append(self.state, list(records))
        self.core.wake()
        await self.engine.runtime.local.committed(ticket)

    async def check_others_run(self):
        assert await self.engine.options(reuse="allow").run(sound, "other") == 1

    async def held(self):
        """Wait for the hold, check that callers see it and other runs go on, and return it."""
        await until(lambda: self.engine.runtime.stopped or getattr(self.state, "held", None))
        with suppress(DamagedJournal):  # Only this call fails.
            await self.run.describe()
        await self.check_others_run()
        held = self.state.held
        with pytest.raises(RunHeld) as refusal:
            await self.run.query("any")
        assert refusal.value.reason == held.reason
        if self.mode != "standalone":  # That one has no run store.

            async def listed():
                return [(row.id, row.held) async for row in self.engine.runs("state = 'held'")]

            assert await until(listed) == [("w", held.reason)]
        return held


@asynccontextmanager
async def waiting_run(directory, mode, keys, config=CONFIG):
    Parcel.is_refused = False
    async with AsyncExitStack() as stack:
        scene = Scene(stack, mode, keys, config)
        if mode == "worker":
            server = Server.open(":memory:", socket=directory / "s", lease=600)
            scene.server = await stack.enter_async_context(server)
        await scene.restart()
        await scene.engine.start(scene.flow, "w", Parcel(1))
        await scene.until_waiting_for("go")
        yield scene


# ---------------------------------------------------------------- what the code does


async def raises(scene, ctx):
    raise KeyError("total")


async def waits_after_continuing(scene, ctx):
    continuation = ctx.continue_as_new(Parcel(2))
    await ctx.wait_for("never")
    return continuation


async def continues_without_code(scene, ctx):
    return ctx.continue_as_new(Parcel(2), version="2")


async def continues_with_other_arguments(scene, ctx):
    return ctx.continue_as_new(1, 2, version="2")


async def continues_with_a_changed_class(scene, ctx):
    continuation = ctx.continue_as_new(Parcel(2))
    Parcel.is_refused = True
    return continuation


async def fills_the_journal(scene, ctx):
    while True:
        ctx.random()


async def writes_no_value(scene, ctx):
    await Stream("items").write(object())


async def blocks(scene, ctx):
    scene.core.watch.blocked += [(scene.state, "shop.py:1")] * BLOCKED_TURNS_MAX  # The watchdog's.


async def is_woken_by_a_step(scene, ctx):
    event = asyncio.Event()

    async def wake() -> None:
        event.set()

    await asyncio.gather(ctx.step(wake), event.wait())


async def waits_for_the_application(scene, ctx):
    event = asyncio.Event()
    scene.loop.call_soon(event.set)
    await event.wait()


async def awaits_a_future_of_another_loop(scene, ctx):
    await scene.loop.create_future()


FAULTS = {
    waits_for_the_application: ("nondeterminism", "but the code is waiting"),
    awaits_a_future_of_another_loop: ("nondeterminism", "belongs to another run or event loop"),
    raises: ("hold_on:KeyError", "but the code raised KeyError('total')"),
    waits_after_continuing: ("continuing", "but the code called wait for signal 'never'"),
    continues_without_code: ("no-code", "but the code returned"),
    continues_with_other_arguments: ("no-code:2", "but the code continues as version '2'"),
    continues_with_a_changed_class: ("decode", "but the code returned"),
    fills_the_journal: ("journal-full", "but the code called random()"),
    writes_no_value: ("stream", None),  # A replay skips the writes of earlier turns (SW-6).
    blocks: ("blocked-loop", "the code blocked the event loop"),
    is_woken_by_a_step: ("nondeterminism", "but the code called step"),
}
"""The reason if the code does that in a new turn, and the message if it does in a recorded one."""
MARKS = dict.fromkeys(
    (is_woken_by_a_step, waits_for_the_application),
    pytest.mark.stays("only code that is in memory can be woken"),
)


def skip_unless_possible(fault, mode):
    if fault is continues_with_other_arguments and mode != "worker":
        pytest.skip("only a worker leaves the arguments to another version")


@in_each_mode
@pytest.mark.parametrize("moment", ["live", "replay", "eviction"])
@pytest.mark.parametrize("fault", [pytest.param(one, marks=MARKS.get(one, ())) for one in FAULTS])
@in_loop
async def test_a_fault_in_a_new_turn_holds_only_its_run(tmp_path, fault, moment, mode, keys):
    skip_unless_possible(fault, mode)
    async with waiting_run(tmp_path, mode, keys) as scene:
        scene.fault = fault

        await scene.replay(moment)
        await scene.run.signal("go")

        assert (await scene.held()).reason == (await scene.run.describe()).held == FAULTS[fault][0]


@in_each_mode
@pytest.mark.parametrize("moment", ["replay", "eviction"])
@pytest.mark.parametrize("fault", FAULTS)
@in_loop
async def test_a_fault_in_a_recorded_turn_holds_its_run_until_the_code_is_corrected(
    tmp_path, fault, moment, mode, keys
):
    skip_unless_possible(fault, mode)
    async with waiting_run(tmp_path, mode, keys) as scene:
        await scene.run.signal("go")
        await scene.until_waiting_for("end")
        scene.fault = fault

        await scene.replay(moment)
        await scene.run.signal("end")

        if (message := FAULTS[fault][1]) is not None:
            assert message in (await scene.held()).text.splitlines()[0]
            scene.fault, Parcel.is_refused = None, False
            await scene.restart()
        assert await scene.run.result() is None


@in_each_mode
@pytest.mark.parametrize("moment", ["replay", "eviction"])
@in_loop
async def test_code_that_is_stuck_after_continuing_in_the_last_recorded_turn_is_held(
    tmp_path, moment, mode, keys
):
    async def waits_twice(scene, ctx):
        await asyncio.gather(ctx.wait_for("never"), ctx.wait_for("neither"))

    async with waiting_run(tmp_path, mode, keys) as scene:
        scene.fault = waits_twice
        await scene.run.signal("go")
        await until(lambda: scene.state.program and len(scene.state.program.pending) == 2)
        scene.fault = waits_after_continuing

        await scene.replay(moment)

        assert "but the code waits only for signals ('never')" in (await scene.held()).text


async def pay(account: str) -> str:
    return account


def pays(*accounts):
    async def fault(scene, ctx):
        for account in accounts:
            await (ctx.step(pay, account) if account else ctx.wait_for("more"))

    return fault


MOVES = {
    "in a new turn": ("moved-input", pays("east", "south", None, "north")),
    "in a recorded turn": ("moved-input", pays("south", "north", None, "east")),
}


@in_each_mode
@pytest.mark.since_level(6, "an older run is held only before a repeated call")
@pytest.mark.parametrize("moment", ["replay", "eviction"])
@pytest.mark.parametrize("move", MOVES)
@in_loop
async def test_a_moved_input_holds_its_run_until_it_is_accepted(
    tmp_path, caplog, move, moment, mode, keys
):
    async with waiting_run(tmp_path, mode, keys) as scene:
        scene.fault = pays("north", "south", None, "east")
        await scene.run.signal("go")
        await scene.until_waiting_for("more")
        reason, scene.fault = MOVES[move]

        await scene.replay(moment)
        await scene.run.signal("more")

        assert (await scene.held()).reason == reason
        assert "an input of step 'pay' at position 3 but" in caplog.text
        assert "north" not in caplog.text
        await scene.run.retry(accept_inputs=True)
        await scene.restart()
        await scene.run.signal("end")
        assert await scene.run.result() is None


# ---------------------------------------------------------------- what loading a run finds


async def removed_workflow(scene):
    scene.workflows = [sound]


async def changed_class(scene):
    Parcel.is_refused = True


async def removed_key(scene):
    scene.keys = [NEW_KEY, KEY]
    await scene.restart()
    scene.keys = [NEW_KEY]


async def outcome_without_a_call(scene):
    await scene.append(Completed(99, Outcome.VALUE, scene.core.log.now_us(), b"1"))


async def crashes(scene):
    await scene.run.signal("unread")
    await scene.append(Resumed(scene.core.log.now_us(), CRASHES_MAX - 1))


async def hangs(scene):
    await scene.append(*(Hung(at_us, "step 'one'") for at_us in range(HANGS_MAX)))


async def stalls(scene):
    await scene.append(Stalled(scene.core.log.now_us(), 1, [99], 1, BLAME_MAX))


CAUSES = {
    removed_workflow: "no-code",
    changed_class: "decode",
    removed_key: "key-missing",
    outcome_without_a_call: "damaged-journal",
    crashes: "crash-loop",
    hangs: "blocked-loop",
    stalls: "stalled-primary",
}
"""The engine looks for these only when it loads a run, so they have no live case."""
OF_A_NEW_ENGINE = (removed_workflow, removed_key, crashes)
"""An engine keeps its code and its keys, and counts crashes only for the runs that it inherits."""


@in_each_mode
@pytest.mark.parametrize("moment", ["replay", "eviction"])
@pytest.mark.parametrize("cause", CAUSES)
@in_loop
async def test_a_cause_outside_the_code_holds_only_its_run(tmp_path, cause, moment, mode, keys):
    async with waiting_run(tmp_path, mode, [KEY] if cause is removed_key else keys) as scene:
        await cause(scene)

        if moment == "eviction":
            await until(lambda: scene.state and not scene.state.queued)
            if cause is crashes:  # A parked run has no work that a crash could interrupt.
                unload(scene.core, scene.state)
            else:
                scene.engine.runtime.scheduler.parking.park(scene.state)
        if moment == "replay" or cause in OF_A_NEW_ENGINE:
            await scene.restart()
        if moment == "eviction":
            with pytest.raises(RunHeld):
                await scene.run.query("any")

        assert (await scene.held()).reason.partition(":")[0] == CAUSES[cause]


# ---------------------------------------------------------------- the closed types


def test_every_reason_has_a_case():
    reasons = [reason for reason, _ in (*FAULTS.values(), *MOVES.values(), *HOSTED_FAULTS.values())]

    reasons.append("diagnostic")  # Its cases are in test_diagnostics.py.

    assert {one.partition(":")[0] for one in (*reasons, *CAUSES.values())} == {*get_args(HoldKind)}


@pytest.mark.parametrize("page", ["fix/troubleshooting.md", "internals/journal.md"])
@pytest.mark.manual
def test_every_reason_has_a_row_in_the_manual(page):
    table = (ROOT / "docs" / page).read_text().partition("| reason |")[2].partition("\n\n")[0]
    cells = " ".join(row.split("|")[1] for row in table.splitlines())

    assert {*re.findall(r"`([a-z_-]+)", cells)} == {*get_args(HoldKind)}


@pytest.mark.parametrize("verb", get_args(Verb))
def test_every_verb_makes_a_message(verb):
    recorded = Scheduled(1, OpKind.STEP, "charge", 0, b"")

    error = mismatch_at_cancel(RunFacts("w", 1, "flow", "1"), recorded, 1, CodeAction(verb, "it"))

    assert str(error).splitlines()[0].endswith(f"here but the code {verb} it")
