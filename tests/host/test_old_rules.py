"""A hosted run keeps the rules of the format level at which it began."""

import threading

import pytest

from tests.host.driver import Continue, Number, Program
from tests.host.test_schema_effects import ReportingProgram, flow
from tests.host.test_stored_inputs import HOLD, Build, leave_child
from tests.support.waiting import HANG_S, wait_until

pytestmark = pytest.mark.real


SERVE = """
import fusee.runtime.backends.standalone as backend
from fusee.host.session import serve
from tests.support import run_levels

backend.NEWEST_LEVEL = {level}
run_levels.install({level})
serve()
"""


def at_level(level, program=Program):
    """Return a class of programs whose host starts all runs at a level."""
    return type("Old", (program,), {"arguments": ("-c", SERVE.format(level=level))})


@pytest.fixture
def open_host(request):
    def start(workflows, program, **fields):
        request.addfinalizer((started := program(workflows, dir=":memory:", **fields)).kill)
        return started

    return start


@pytest.mark.parametrize(("level", "recorded"), [(5, None), (6, "order")])
def test_the_effect_of_a_schema_is_recorded(tmp_path, level, recorded):
    for effect in ("order", None):
        program = at_level(level, ReportingProgram)(effect, dir=str(tmp_path))
        try:
            if effect:
                program.start(flow, "a", 0)
                program.call("POST", "/runs/a/signals/order", {"us": 1, "eu": 2})
            program.call("POST", "/runs/a/queries/ping")
        finally:
            program.close()

    assert program.recorded == [recorded]


@pytest.mark.parametrize(("level", "digits"), [(5, "19.9"), (6, "19.90")])
def test_an_input_keeps_its_digits(open_host, level, digits):
    async def passes(ctx):
        return await ctx.step("echo", lambda value, _: value, Number("19.90"))

    program = open_host([passes], at_level(level), keeps_digits=True)
    program.start(passes, "a")

    assert program.result("a") == Number(digits)


@pytest.mark.parametrize(("level", "status"), [(5, "failed"), (6, "completed")])
def test_a_run_that_continues_waits_for_the_step_of_a_handler(open_host, level, status):
    async def continues(ctx, *is_next):
        async def handle(_):
            await ctx.step("slow", lambda *_: may_end.wait(HANG_S))

        if is_next:
            return None
        await ctx.op("wait", name="listen")  # So the handler begins in a turn of the workflow.
        ctx.on("signal", "work", handle)
        ctx.on("query", "ping", lambda _: "pong")
        await ctx.op("wait", name="go")
        return Continue(True)

    may_end = threading.Event()
    program = open_host([continues], at_level(level))
    program.start(continues, "a")
    for name in ("work", "listen", "go"):
        program.call("POST", f"/runs/a/signals/{name}")
    program.ask("call", method="POST", path="/runs/a/queries/ping")  # It follows the last turn.
    may_end.set()

    assert program.end("a")["status"] == status


@pytest.mark.parametrize("level", [7, 8])
def test_a_start_without_a_mark_counts_as_accepted(tmp_path, level):
    data = str(tmp_path)
    old = at_level(level, Build)(str, dir=data)
    try:
        leave_child(old, input="ann", version="1")
    finally:
        old.close()
    new = at_level(level, Build)(int, dir=data)
    try:
        new.call("POST", "/queues/line/resume")
        info = wait_until(
            lambda: new.call("GET", "/runs/a"), lambda one: one["held"] or one["closed_at"]
        )
    finally:
        new.kill()

    assert info["held"] == (HOLD if level == 8 else None)
