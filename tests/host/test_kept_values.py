"""The host does not check or send back a value that the program has checked or kept."""

import itertools
import json

import pytest
from msgspec import Raw

from fusee.base.errors import DecodeError
from fusee.base.limits import PAYLOAD_BYTES_MAX
from fusee.host import codecs
from tests.host.driver import ABSENT, HANG_S, Failure, Number, Program
from tests.support.waiting import wait_until

CODES, NUMBERS = {}, itertools.count()
FEATURES = ["kept_values", "run_calls"]


async def flow(ctx):
    return await CODES[ctx.begin["id"]](ctx)


async def typed(_ctx, value):
    return value


class Checking(Program):
    """Its check replaces every input."""

    def _take(self, kind, message):
        if kind == "turn" and message["run"] == 0:
            self.send("commands", run=0, commands=[{"type": "answer", "value": "checked"}])
        else:
            super()._take(kind, message)


@pytest.fixture(scope="module")
def program():
    opened = Checking([flow, typed], dir=":memory:", features=FEATURES, checked=[1])
    yield opened
    opened.kill()


def start(program, code):
    run_id = f"run-{next(NUMBERS)}"
    CODES[run_id] = code
    program.start(flow, run_id)
    return run_id


def sent(_value, attempt):
    return {key: value for key, value in attempt.message.items() if key in ("kept", "input")}


@pytest.mark.real
@pytest.mark.parametrize(
    ("value", "expected"),
    [
        (["text"], {"kept": True}),
        (None, {"kept": True}),
        (ABSENT, {}),
        ([1, 2], {"input": [1, 2]}),  # The host has removed a space.
    ],
)
def test_an_attempt_omits_only_an_input_that_the_host_has_not_changed(program, value, expected):
    async def code(ctx):
        return await ctx.step("sent", sent, value, readable=True)

    assert program.result(start(program, code)) == expected


@pytest.mark.real
def test_a_replay_that_passes_another_input_gets_the_recorded_one(open_host, tmp_path):
    given, function = "recorded", lambda _value, attempt: attempt.stop.wait(HANG_S)

    async def code(ctx):
        steps = [ctx.step("changed", function, given), ctx.step("same", function, "same")]
        return [await step for step in steps]

    first = open_host([flow], dir=str(tmp_path), features=FEATURES)
    run_id = start(first, code)
    wait_until(lambda: len(first.attempts) == 2)
    first.kill()
    given, function = "new", sent
    second = open_host([flow], dir=str(tmp_path), features=FEATURES)

    assert second.result(run_id) == [{"input": "recorded"}, {"kept": True}]


@pytest.mark.real
def test_an_early_turn_may_pass_on_its_result(program):
    def first(_value, attempt):
        number, event = attempt.message["run"], {"type": "result", "id": 1, "value": "passed on"}
        commands = program.runs[number].take({"event": event}, {})
        program.send("commands", run=number, early=True, commands=commands)
        return event["value"]

    async def code(ctx):
        await ctx.step("first", first)
        return await ctx.step("second", sent, passes_result=True)

    run_id = start(program, code)

    assert program.result(run_id) == {"kept": True}
    assert "passed on" in str(program.call("GET", f"/runs/{run_id}/journal")["entries"][1])


@pytest.mark.real
def test_the_host_still_refuses_a_large_value_and_an_unchecked_one(program):
    async def code(ctx):
        errors = []
        for value, readable in ("x" * PAYLOAD_BYTES_MAX, True), (Number("1e400"), False):
            try:
                await ctx.step("refused", sent, value, readable=readable)
            except Failure as failure:
                errors.append(failure.error["type"])
        return errors

    assert program.result(start(program, code)) == ["PayloadTooLarge", "DecodeError"]


@pytest.mark.real
def test_only_a_start_that_fits_skips_the_check(program):
    for run_id, fits in ("fits", True), ("unknown", False):
        program.ask("start", workflow="typed", workflow_id=run_id, input="given", fits=fits)
    program.start(typed, "route", "given")

    assert list(map(program.result, ("fits", "unknown", "route"))) == ["given", *["checked"] * 2]


@pytest.mark.parametrize("text", ["e123 ", "1e400, ", '"1e400]', "1" * 300])
def test_a_string_that_looks_like_a_huge_number_is_not_parsed(monkeypatch, text):
    monkeypatch.setattr(codecs, "_ANY", None)
    value = Raw(json.dumps(["\\", text]).encode())

    assert codecs.Codecs(is_plain=False).checked(value) is value


@pytest.mark.parametrize("data", [b"1e400", rb'["\\",1E+400 ,""]', rb'{"\"":-1.5e999}'])
def test_a_huge_number_beside_a_string_is_refused(data):
    with pytest.raises(DecodeError):
        codecs.Codecs(is_plain=False).checked(Raw(data))
