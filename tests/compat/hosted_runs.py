"""A run of a host at format level 6: how a fixture records it, and how it finishes.

Like the fixture, the workflow never changes.
"""

from tests.host.driver import Failure, Number, Program
from tests.support.waiting import wait_until

VALUE = {"price": Number("19.90"), "$fusee": 1, "inner": {"$js": ["undefined"]}}
FIELDS = {"next": "https://user:secret@shop.example/retry"}
calls = []


def echo(value, _attempt):
    calls.append(value)
    return value


def decline(_value, _attempt):
    raise Failure({"type": "Declined", "message": "no", "data": FIELDS, "exact": True})


async def hosted(ctx):
    seen = [await ctx.step("echo", echo, VALUE)]
    ctx.do("write", stream="out", value=VALUE)
    try:
        await ctx.step("decline", decline)
    except Failure as failure:
        seen.append(failure.error["data"])
    await ctx.op("wait", name="go")
    return seen


def opened(directory):
    return Program([hosted], keeps_digits=True, dir=str(directory), features=["plain_values"])


def record_run(directory):
    program = opened(directory)
    program.start(hosted, "hosted")
    wait_until(lambda: "'go'" in str(program.call("GET", "/runs/hosted")["pending"]))
    program.close()


def check_run_finishes(directory):
    program = opened(directory)
    try:
        program.call("POST", "/runs/hosted/signals/go")
        assert (program.result("hosted"), calls) == ([VALUE, FIELDS], [])
        _, page = program.ask("read", workflow_id="hosted", stream="out")
        assert [entry["value"] for entry in page["entries"]] == [VALUE]
    finally:
        program.kill()
