"""The host passes the program's values on as JSON text."""

import itertools
import json

import pytest

from tests.compat.stored import unpack
from tests.host.driver import Continue, Failure, Number, Program, Until
from tests.support.waiting import wait_until

pytestmark = pytest.mark.real
CODES, NUMBERS = {}, itertools.count()
DIGITS = {"price": Number("19.90"), "all": [Number("1.234567890123456789"), Number("1E+3")]}
LOOKS_LIKE_A_TAG = {"$fusee": ["decimal", Number("19.90")], "inner": [{"$fusee": 1}]}


async def flow(ctx, *value):
    return await CODES[ctx.begin["id"].partition("+")[0]](ctx, *value)


@pytest.fixture(scope="module")
def plain():
    opened = Program([flow], dir=":memory:", features=["plain_values"], keeps_digits=True)
    yield opened
    opened.kill()


@pytest.fixture(scope="module")
def tagged():
    opened = Program([flow], dir=":memory:", keeps_digits=True, settings={"strict": False})
    yield opened
    opened.kill()


@pytest.fixture(params=[("tagged", DIGITS), ("plain", DIGITS), ("plain", LOOKS_LIKE_A_TAG)])
def case(request):
    return request.getfixturevalue(request.param[0]), request.param[1]


def start(program, code, *value):
    run_id = f"run-{next(NUMBERS)}"
    CODES[run_id] = code
    program.start(flow, run_id, *value)
    return run_id


def echo(value, _attempt):
    return value


def test_inputs_and_results_come_back_as_they_were_written(case):
    program, sent = case

    async def code(ctx, value):
        if ctx.begin["id"].endswith("+child"):
            return value
        value = await ctx.step("echo", echo, value)
        if ctx.begin["ordinal"] == 1:
            return Continue(value)
        child_id = ctx.begin["id"] + "+child"
        return await ctx.op("child", workflow="flow", workflow_id=child_id, input=value)

    assert program.result(start(program, code, sent)) == sent


def test_messages_and_items_come_back_as_they_were_written(case):
    program, sent = case
    seen = []

    async def update(value):
        seen.append(value)
        return value

    def write(value, attempt):
        assert attempt.write("items", value) is None

    async def code(ctx):
        ctx.on("query", "echo", lambda value: value)
        ctx.on("update", "echo", update)
        ctx.on("signal", "handled", update)
        value = await ctx.op("wait", name="awaited")
        await ctx.op("send", name="handled", workflow_id=ctx.begin["id"], value=value)
        await Until(lambda: len(seen) == 2)
        ctx.do("write", stream="items", value=value)
        await ctx.step("write", write, value)

    run_id = start(program, code)
    assert program.call("POST", f"/runs/{run_id}/queries/echo", sent)["result"] == sent
    assert program.call("POST", f"/runs/{run_id}/updates/echo", sent)["result"] == sent
    program.call("POST", f"/runs/{run_id}/signals/awaited", sent)
    program.result(run_id)
    lines = program.call("GET", f"/runs/{run_id}/streams/items").splitlines()
    events = [line[6:] for line in lines if line.startswith("data: ")]

    assert seen == [sent, sent]
    assert [json.loads(one, parse_float=Number)["value"] for one in events[:2]] == [sent, sent]


def test_the_details_of_a_heartbeat_keep_their_digits(case):
    program, sent = case

    def resume(_value, attempt):
        if attempt.message["attempt"] == 1:
            attempt.send("heartbeat", details=sent)
            raise ValueError("again")
        return attempt.message["details"]

    async def code(ctx):
        return await ctx.step("resume", resume, retry={"initial": 0.001})

    assert program.result(start(program, code)) == sent


@pytest.mark.parametrize("value", [Number("1e400"), [Number("1" * 400 + ".5")], {"$fusee": 1}])
def test_a_value_that_no_report_could_read_fails_only_its_step(tagged, value):
    async def code(ctx):
        with pytest.raises(Failure) as refused:
            await ctx.step("takes", echo, value)
        with pytest.raises(Failure) as failed:
            await ctx.step("returns", lambda *_: value)
        return [refused.value.error["type"], failed.value.error["type"]]

    assert tagged.result(start(tagged, code)) == ["DecodeError", "DecodeError"]


def test_a_program_without_plain_values_may_write_a_tag(tagged):
    tag = {"$fusee": ["decimal", "1.10"]}

    async def code(ctx):
        return await ctx.step("echo", echo, tag)

    assert tagged.result(start(tagged, code)) == tag


def test_plain_values_have_no_tags_of_python(open_host, tmp_path):
    tags = [["decimal", "1.10"], ["tuple", [1, {"$fusee": ["dict", {"$fusee": 2}]}]]]

    async def code(ctx):
        value = await ctx.step("make", lambda *_: [{"$fusee": tag} for tag in tags])
        await ctx.op("wait", name="end")
        return value

    writer = open_host([flow], dir=str(tmp_path))
    run_id = start(writer, code)
    wait_until(lambda: len(writer.call("GET", f"/runs/{run_id}/journal")["entries"]) == 2)
    writer.close()
    reader = open_host([flow], dir=str(tmp_path), features=["plain_values"])
    reader.call("POST", f"/runs/{run_id}/signals/end")

    assert reader.result(run_id) == ["1.10", [1, {"$fusee": 2}]]


@pytest.mark.parametrize(
    ("tag", "expected"),
    [
        (["bigint", str(2**64 + 1)], 2**64 + 1),
        (["date", "2030-01-01T00:00:00.000Z"], "2030-01-01T00:00:00.000Z"),
        (["class", "Money", {"cents": {"$js": ["bigint", "5"]}}], {"cents": 5}),
        (["number", "-Infinity"], "-Infinity"),
        (["buffer", "AAE="], "AAE="),
        (["set", [{"$js": ["undefined"]}, {"gone": {"$js": ["undefined"]}}]], [None, {}]),
        (["map", [["a", 1]]], {"a": 1}),
        (["map", [[1, "a"]]], [[1, "a"]]),
        (["object", [["$js", 1]]], {"$js": 1}),
        (["bigint", "no digits"], {"$js": ["bigint", "no digits"]}),
    ],
)
def test_plain_values_have_no_tags_of_typescript_but_keep_the_programs_own(plain, tag, expected):
    async def code(ctx, from_client):
        return [from_client, await ctx.step("echo", echo, {"$js": tag})]

    assert plain.result(start(plain, code, {"$js": tag})) == [expected, {"$js": tag}]


def test_a_run_of_the_released_host_passes_the_inputs_that_it_has_recorded(open_host, tmp_path):
    """That host has rounded them, so the exact digits would count as changed inputs."""
    data = str(unpack("programs/rounded-inputs", tmp_path) / "data")

    async def code(ctx):
        before = await ctx.step("echo", echo, Number("19.90"))
        await ctx.op("wait", name="upgraded")
        return [before, await ctx.step("echo", echo, Number("19.90")), Number("19.90")]

    run_id, CODES["rounded"] = "rounded", code
    new = open_host([flow], dir=data, keeps_digits=True)
    new.call("POST", f"/runs/{run_id}/signals/upgraded")

    assert new.result(run_id) == [Number("19.9"), Number("19.9"), Number("19.90")]
