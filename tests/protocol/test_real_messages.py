"""What a real host and its program send fits the published schemas."""

import json

import jsonschema_rs
import pytest

from protocol.files import ROOT
from tests.host.driver import HANG_S, Failure, Program, Stopped, Until
from tests.support.waiting import wait_until

pytestmark = pytest.mark.real
HOST, API = (
    json.loads((ROOT / "protocol" / name).read_text())
    for name in ("host.schema.json", "openapi.json")
)
ERROR = {"type": "Declined", "message": "", "stack": "at pay", "data": {"code": 7}}


class Recording(Program):
    def __init__(self, *arguments, **fields):
        self.sent = []
        super().__init__(*arguments, **fields)

    def write(self, data):
        self.sent += map(json.loads, data.splitlines())
        super().write(data)


def decline(_value, attempt):
    attempt.send("heartbeat", details=1)
    attempt.write("lines", "a")
    raise Failure(ERROR)


def run_until(event):
    def step(_value, attempt):
        getattr(attempt, event).wait(HANG_S)
        raise Stopped

    return step


async def declined(ctx, value):
    ctx.draw("now")
    await ctx.op("wait", name="nothing", timeout=0.001)
    await ctx.step("pay", decline, value, retry={"attempts": 2, "initial": 0.001}, timeout="1h")


async def serving(ctx):
    async def ignore(value):
        return value

    async def stay(_value):
        await ctx.op("sleep", duration="1h")

    ctx.on("signal", "stay", stay)
    ctx.on("update", "echo", ignore, lambda _: None)
    ctx.on("query", "ask", lambda _: 1)
    await ctx.step("work", run_until("stop"))


async def slow(ctx):
    ctx.step("work", run_until("closing"))
    await Until(lambda: False)


@pytest.fixture(scope="module")
def program():
    """A program that has made its host send each message that an open engine has."""
    schemas = [{"kind": "workflow", "name": "declined", "input": {"type": "integer"}}]
    program = Recording([declined, serving, slow], dir=":memory:", schemas=schemas)
    try:
        program.start(declined, "a", 5, headers={"a": "b"})
        program.failed = program.end("a")
        program.call("GET", "/runs/a/streams/lines")
        program.start(serving, "b")
        for path in ("signals/stay", "updates/echo", "queries/ask"):
            program.call("POST", f"/runs/b/{path}", 1)
        program.start(slow, "c")
        wait_until(lambda: len(program.attempts) == 4)
        program.reports = {
            "RunInfo": program.call("GET", "/runs/b"),
            "ListResponse": program.call("GET", "/runs"),
            "JournalResponse": program.call("GET", "/runs/a/journal"),
            "RunTree": program.call("GET", "/runs/a/tree"),
            "ResultResponse": program.failed,
        }
        program.types = program.call("GET", "/workflows")
        program.call("POST", "/runs/b/cancel")
        program.end("b")
        assert program.close() == 0
    finally:
        program.kill()
    return program


def closed(node):
    """Return a schema that also refuses a field that it does not declare."""
    if isinstance(node, list):
        return [closed(one) for one in node]
    if not isinstance(node, dict):
        return node
    found = {key: closed(one) for key, one in node.items()}
    if "properties" in found:
        found["additionalProperties"] = False
        found["required"] += found.get("x-always-sent", [])
    return found


def misfits(messages, definitions, union):
    validator = jsonschema_rs.validator_for({"$ref": f"#/$defs/{union}", "$defs": definitions})
    return [message for message in messages if not validator.is_valid(message)]


def test_each_message_of_the_host_has_only_the_declared_fields(program):
    messages = [program.hello, *program.received]

    assert misfits(messages, closed(HOST["$defs"]), "HostMessage") == []
    assert {one["type"] for one in messages} >= {
        *("hello", "opened", "closed", "turn", "evict", "reply", "chunk"),
        *("attempt", "stop", "closing", "written"),
    }
    assert {one["event"]["type"] for one in messages if "event" in one} >= {
        *("begin", "result", "signal", "update", "validate", "query", "cancel")
    }


def test_each_message_of_the_program_fits(program):
    assert misfits(program.sent, HOST["$defs"], "ProgramMessage") == []


def test_the_check_sees_a_wrong_a_missing_and_an_undeclared_field():
    wrong = [{"type": "evict", "run": "1"}, {"type": "evict"}, {"type": "opened", "more": True}]

    assert misfits(wrong, closed(HOST["$defs"]), "HostMessage") == wrong


def test_each_report_has_exactly_the_declared_fields(program):
    components = closed(API["components"])

    for name, report in program.reports.items():
        schema = {"$ref": f"#/components/schemas/{name}", "components": components}
        jsonschema_rs.validate(schema, report)


def test_a_failure_has_the_stack_and_the_data_of_the_programs_error(program):
    cause = program.failed["failure"]["cause"]

    assert {key: cause[key] for key in ERROR} == ERROR


def test_the_api_has_the_schemas_that_the_program_has_given(program):
    arguments = program.types["workflows"]["declined"]["input"]

    assert arguments["properties"] == {"input": {"type": "integer"}}
