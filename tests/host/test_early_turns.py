"""A program may take the turn of a step's result early. Only what the engine confirms counts."""

import itertools
import threading

import pytest

from fusee.base.limits import PAYLOAD_BYTES_MAX
from tests.host import forwarding_host
from tests.host.driver import HANG_S, Cancelled, Failure, Program, Stopped
from tests.support.waiting import wait_until

pytestmark = pytest.mark.real
CODES, NUMBERS = {}, itertools.count()
WRONG = [{"type": "step", "id": 2, "name": "wrong"}]


async def flow(ctx):
    return await CODES[ctx.begin["id"]](ctx)


class Successor(Program):
    arguments = ("-m", forwarding_host.__name__)


@pytest.fixture(scope="module")
def program():
    opened = Successor([flow], dir=":memory:", settings={"strict": False})
    yield opened
    opened.kill()


def start(program, code):
    run_id = f"run-{next(NUMBERS)}"
    CODES[run_id] = code
    program.received.clear()
    program.start(flow, run_id)
    return run_id


def events(program):
    return [one["event"]["type"] for one in program.received if one["type"] == "turn"]


def names(program, run_id):
    return [one["name"] for one in program.call("GET", f"/runs/{run_id}/journal")["entries"]]


def send_early(program, attempt, commands):
    assert "early" in attempt.message
    program.send("commands", run=attempt.message["run"], early=True, commands=commands)


def test_a_chain_needs_no_turn_after_its_first(program):
    def add(value, attempt):
        message = attempt.message
        event = {"type": "result", "id": message["id"], "value": value + 1}
        turn = {"now": message["early"], "event": event}
        send_early(program, attempt, program.runs[message["run"]].take(turn, {}))
        return value + 1

    async def chain(ctx):
        value = 0
        for _ in range(3):
            value = await ctx.step("add", add, value)
        return value

    run_id = start(program, chain)

    assert program.result(run_id) == 3
    assert events(program) == ["begin"]
    assert names(program, run_id) == ["add"] * 3


def test_a_refused_value_discards_its_early_turn(program):
    calls = []

    def large(_value, attempt):
        calls.append(attempt)
        send_early(program, attempt, WRONG)
        return "x" * PAYLOAD_BYTES_MAX

    async def code(ctx):
        try:
            return await ctx.step("large", large)
        except Failure as failure:
            return failure.error["type"]

    run_id = start(program, code)

    assert program.result(run_id) == "PayloadTooLarge"
    assert (len(calls), names(program, run_id)) == (1, ["large"])


def test_an_early_turn_counts_only_for_its_own_attempt(program):
    def flaky(_value, attempt):
        if attempt.message["attempt"] == 1:
            send_early(program, attempt, WRONG)
            raise ValueError("the host gets no value")
        assert "early" not in attempt.message
        return "second"

    async def code(ctx):
        return await ctx.step("flaky", flaky, retry={"initial": 0.001})

    run_id = start(program, code)

    assert program.result(run_id) == "second"
    assert names(program, run_id) == ["flaky"]


def test_a_cancellation_that_crosses_an_early_turn_reaches_replayed_code(program):
    calls, crossed = [], []

    def waits(_value, attempt):
        calls.append(attempt)
        assert attempt.stop.wait(HANG_S)
        raise Stopped

    async def code(ctx):
        try:
            return await ctx.step("waits", waits)
        except Cancelled:
            if crossed:
                return "cleaned up"
            crossed.append(send_early(program, calls[0], WRONG))
            return "the state after the early turn"

    run_id = start(program, code)
    wait_until(lambda: calls)
    program.call("POST", f"/runs/{run_id}/cancel")

    assert program.result(run_id) == "cleaned up"
    assert events(program)[:4] == ["begin", "cancel", "begin", "cancel"]
    assert len(calls) == 1


def test_a_forwarded_value_discards_the_early_turn_of_the_own_attempt(program):
    def charge(_value, attempt):
        send_early(program, attempt, [{"type": "return", "value": "own"}])
        program.send("stray", run=0, site=attempt.message["key"].partition("/")[0])
        return "own"

    async def code(ctx):
        return await ctx.step("charge", charge)

    assert program.result(start(program, code)) == "forwarded"


def test_the_early_turn_of_an_overtaken_attempt_does_not_count_for_the_next(program):
    attempts, is_over = [], threading.Event()

    def charge(_value, attempt):
        attempts.append(attempt)
        if len(attempts) == 1:
            program.send("stray", run=1, site=attempt.message["key"].partition("/")[0])
            assert is_over.wait(HANG_S)
            return "first"
        send_early(program, attempts[0], [{"type": "return", "value": "first"}])
        return "second"

    async def code(ctx):
        return await ctx.step("charge", charge)

    result = program.result(start(program, code))
    is_over.set()

    assert result == "second"


def test_an_attempt_that_has_expired_comes_again_without_the_offer(program):
    """A turn may have withdrawn the offer meanwhile, and the program would take it for new."""
    offers = []

    def look(_value, attempt):
        offers.append("early" in attempt.message)
        if len(offers) == 1:
            attempt.send("finish", expired=True)
            attempt.send = lambda *_, **__: None

    async def code(ctx):
        await ctx.step("look", look)

    program.result(start(program, code))

    assert offers == [True, False]


@pytest.mark.parametrize("case", ["timeout", "heartbeat", "handler", "wait", "plain"])
def test_only_a_lone_step_without_a_time_limit_gets_the_offer(program, case):
    async def code(ctx):
        if case == "handler":
            ctx.on("query", "state", lambda _: None)
        if case == "wait":
            ctx.op("wait", name="never")
        options = {case: "1h"} if case in ("timeout", "heartbeat") else {}
        return await ctx.step("look", lambda _, attempt: "early" in attempt.message, **options)

    assert program.result(start(program, code)) == (case == "plain")
