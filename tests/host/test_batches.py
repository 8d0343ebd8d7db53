"""The host sends several turns at a time: results of one run, and the first turns of new runs."""

import fcntl
import itertools
import json
import sys
import threading

import pytest

from fusee.base.limits import OPERATIONS_ENOUGH
from tests.host.conftest import held
from tests.host.driver import HANG_S, Failure, Program, Until
from tests.support.waiting import wait_until

pytestmark = pytest.mark.real
CODES, NUMBERS = {}, itertools.count()
STEPS = 60


async def flow(ctx, *value):
    return await CODES[ctx.begin["id"]](ctx, *value)


@pytest.fixture(scope="module")
def program():
    opened = Program([flow], dir=":memory:", skip_time=True, features=["batches"])
    yield opened
    opened.kill()


def start(program, code):
    run_id = f"run-{next(NUMBERS)}"
    CODES[run_id] = code
    program.received.clear()
    program.start(flow, run_id)
    return run_id


def turns(program, kind):
    found = [one for one in program.received if one["type"] == "turn"]
    return [one for one in found if one["event"]["type"] == kind]


def add_one(value, _attempt):
    return value + 1


def replayed_state(program, between):
    """Run a chain, and return what its code has seen, first live and then in a replay."""

    async def code(ctx):
        seen = [0]
        for number in range(STEPS):
            seen.append(await ctx.step("add", add_one, number))
            seen.append(await between(ctx, number))
        ctx.on("query", "seen", lambda _: seen)
        return seen

    live = program.result(run_id := start(program, code))
    program.received.clear()
    return live, program.call("POST", f"/runs/{run_id}/queries/seen")["result"]


async def nothing(_ctx, _number):
    return None


async def draws_and_sleeps(ctx, number):
    return await ctx.op("sleep", duration=1) if number % 20 == 0 else ctx.draw("uuid")


async def patches(ctx, number):
    return number == STEPS // 2 and ctx.patched("half")


async def sends(ctx, number):
    if number % 20 == 0:
        await ctx.op("send", name="self", workflow_id=ctx.begin["id"], value=number)
        return await ctx.op("wait", name="self")
    return None


@pytest.mark.parametrize("between", [nothing, draws_and_sleeps, patches, sends])
def test_a_replay_needs_few_round_trips(program, between):
    live, replayed = replayed_state(program, between)

    assert replayed == live
    assert len(turns(program, "begin")) == 1
    assert len(turns(program, "result")) < STEPS / 2


async def is_refused(ctx, number):
    if number == STEPS // 2:
        with pytest.raises(Failure):
            await ctx.step("refused", add_one, retry={"atempts": 2})


async def is_refused_beside_a_step(ctx, number):
    if number == STEPS // 2:
        other, refused = ctx.step("add", add_one, -5), ctx.step("refused", add_one, timeout=0)
        await Until(lambda: other.result or refused.result)
        return [other.result is None, await other]
    return None


@pytest.mark.parametrize("between", [is_refused, is_refused_beside_a_step])
def test_an_event_that_the_journal_lacks_reaches_a_replay_in_its_place(program, between):
    live, replayed = replayed_state(program, between)

    assert replayed == live
    assert len(turns(program, "begin")) <= 2


@pytest.mark.parametrize(("steps", "omits_sites"), [(STEPS, False), (2 * STEPS, True)])
def test_changed_code_is_held_at_its_own_call_within_a_batch(
    open_host, tmp_path, steps, omits_sites
):
    names = ["add"] * steps

    async def code(ctx):
        for name in names:
            await ctx.step(name, add_one, 0)
        await ctx.op("wait", name="never")

    first = open_host([flow], dir=str(tmp_path))
    run_id = start(first, code)
    wait_until(lambda: len(turns(first, "result")) == steps)
    first.close()
    names[40] = "changed"
    second = open_host([flow], dir=str(tmp_path), features=["batches"])
    second.call("POST", f"/runs/{run_id}/signals/other")

    assert "position 41" in held(second, run_id)
    assert "app:1 in flow" in held(second, run_id)
    assert ("omit_sites" in turns(second, "begin")[0]) == omits_sites


def test_a_query_of_a_long_finished_run_names_the_call_that_has_changed(program):
    names = ["add"] * 2 * STEPS

    async def code(ctx):
        for name in names:
            await ctx.step(name, add_one, 0)

    program.result(run_id := start(program, code))
    names[40] = "changed"
    _, refusal = program.ask("call", method="POST", path=f"/runs/{run_id}/queries/any")

    assert "app:1 in flow" in refusal["error"]["message"]


class Together:
    """A step whose attempts all end in one write, so that their results wait together."""

    def __init__(self, program, count):
        self._program, self._count, self._ends, self._lock = program, count, [], threading.Lock()

    def __call__(self, value, attempt):
        attempt.send = lambda *_, **__: None
        with self._lock:
            self._ends.append({"type": "finish", "token": attempt.message["token"], "value": value})
            if len(self._ends) == self._count:
                ends = sorted(self._ends, key=lambda end: end["value"])
                self._program.write("".join(json.dumps(end) + "\n" for end in ends).encode())


def test_the_results_of_parallel_steps_share_round_trips(program):
    echo = Together(program, STEPS)

    async def code(ctx):
        return [await op for op in [ctx.step("echo", echo, number) for number in range(STEPS)]]

    assert program.result(start(program, code)) == list(range(STEPS))
    assert len(turns(program, "result")) < STEPS / 4


def test_sleeps_that_end_together_share_round_trips(program):
    async def code(ctx):
        return len([await op for op in [ctx.op("sleep", duration=60) for _ in range(STEPS)]])

    assert program.result(start(program, code)) == STEPS
    assert len(turns(program, "begin")) == 1
    assert len(turns(program, "result")) < STEPS / 4


def test_sleeps_after_a_signal_keep_their_rank_without_a_replay(program):
    async def code(ctx):
        await ctx.op("send", name="self", workflow_id=ctx.begin["id"], value=1)
        return len([await op for op in [ctx.op("sleep", duration=60) for _ in range(STEPS)]])

    assert program.result(start(program, code)) == STEPS
    assert len(turns(program, "begin")) == 1
    assert [one["event"].get("signals") for one in turns(program, "result")][1:] == [1] * STEPS


def test_a_result_of_a_batch_does_not_reach_a_cancelled_step(program):
    echo = Together(program, 4)

    async def code(ctx):
        first, loser, *others = [ctx.step("echo", echo, number) for number in range(4)]
        await first
        ctx.cancel(loser)
        return [await op for op in others] + [loser.result]

    assert program.result(start(program, code)) == [2, 3, "cancelled"]
    assert len(turns(program, "begin")) == 1


def test_a_refusal_that_a_batch_has_overtaken_reaches_replayed_code(program):
    echo = Together(program, 4)

    async def code(ctx):
        first, *others = [ctx.step("echo", echo, number) for number in range(4)]
        await first
        with pytest.raises(Failure):
            await ctx.step("refused", add_one, timeout=0)
        return [op.result for op in others], [await op for op in others]

    assert program.result(start(program, code)) == [[None] * 3, [1, 2, 3]]
    assert len(turns(program, "begin")) == 2


def test_a_replay_gets_should_continue_in_the_turn_that_had_it(program):
    async def code(ctx):
        seen = []
        for _ in range(OPERATIONS_ENOUGH - STEPS):
            ctx.draw("now")
        for _ in range(STEPS + 20):
            await ctx.step("add", add_one, 0)
            seen.append(ctx.turn.get("should_continue", False))
        ctx.on("query", "seen", lambda _: seen)
        return seen

    live = program.result(run_id := start(program, code))
    program.received.clear()

    assert program.call("POST", f"/runs/{run_id}/queries/seen")["result"] == live
    assert (live.count(True), len(turns(program, "begin"))) == (21, 1)


def test_more_answers_than_results_end_the_host(open_host):
    async def code(ctx):
        lone.send("commands", run=ctx.turn["run"], more=True)

    lone = open_host([flow], dir=":memory:", features=["batches"])
    CODES["lone"] = code
    lone.send("start", id=0, workflow="flow", workflow_id="lone")

    assert "no event is left" in lone.news.get(timeout=HANG_S)["error"]["message"]


def start_together(program, code, count):
    ids = [f"run-{next(NUMBERS)}" for _ in range(count)]
    CODES.update(dict.fromkeys(ids, code))
    starts = [
        {"type": "start", "id": -1 - at, "workflow": "flow", "workflow_id": one, "input": at}
        for at, one in enumerate(ids)
    ]
    program.received.clear()
    program.most_turns_in_a_read = 0
    program.write("".join(json.dumps(one) + "\n" for one in starts).encode())
    wait_until(lambda: sum(one["type"] == "reply" for one in program.received) == count)
    return ids


def test_the_first_turns_of_new_runs_share_round_trips(program):
    async def code(ctx, value):
        return [ctx.begin["id"], value]

    ids = start_together(program, code, 20)

    assert [program.result(one) for one in ids] == [[one, at] for at, one in enumerate(ids)]
    assert len(turns(program, "begin")) == 20
    assert program.most_turns_in_a_read > 5
    wait_until(lambda: not program.runs)


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux can enlarge a pipe")
def test_the_pipe_to_the_host_has_room_for_many_large_results(program):
    assert fcntl.fcntl(program.process.stdin, fcntl.F_GETPIPE_SZ) >= 256 * 1024
