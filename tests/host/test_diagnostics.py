"""The feature `diagnostics`, slow turns, and the signals that an earlier SDK has left unread."""

import pytest

from fusee.base.format_levels import NEWEST_LEVEL
from tests.host.conftest import held
from tests.host.driver import Continue, Failure, Program
from tests.support.waiting import wait_until

pytestmark = pytest.mark.real
FEATURES = ["diagnostics"]


class LoggingProgram(Program):
    """Keeps the host's log, checks signals, and can say that a turn was slow."""

    def __init__(self, *args, **fields):
        self.lines, self.checks, self.slow_turns = [], [], 0
        super().__init__(*args, features=FEATURES, **fields)

    def _take(self, kind, message):
        if kind == "log":
            self.lines.append(message)
        elif kind == "turn" and message["event"]["type"] == "check":
            event = message["event"]
            self.checks.append((event["value"], event.get("passed_over", False)))
            is_refused = event["value"] == "unknown key" and self.refuses(event)
            error = (
                {"error": {"type": "DecodeError", "message": "unknown key"}} if is_refused else {}
            )
            self.send("commands", run=message["run"], commands=[{"type": "answer", **error}])
        elif kind == "turn" and message["event"]["type"] == "result" and self.slow_turns:
            self.slow_turns -= 1
            self.send("commands", run=message["run"], hold="a turn of over 10 s", slow=True)
        else:
            super()._take(kind, message)

    def refuses(self, event):
        return event.get("passed_over")

    def codes(self):
        return [line.get("code") for line in self.lines]


@pytest.fixture
def open_host():
    programs = []

    def start(workflows, kind=LoggingProgram, **fields):
        programs.append(kind(workflows, **{"dir": ":memory:", **fields}))
        return programs[-1]

    yield start
    for program in programs:
        program.kill()


keys = []


def charge(mistake, attempt):
    keys.append(attempt.message["key"])
    if mistake == "step":
        attempt.send("diagnostic", code="write-outside-transaction", text="it writes elsewhere")
    return "paid"


async def order(ctx, mistake):
    paid = await ctx.step("charge", charge, mistake)
    if mistake == "turn":
        ctx.do("diagnostic", code="unfinished-tasks", text="a task is lost")
    return paid


def test_an_error_holds_its_run_until_the_setting_is_relaxed(open_host, tmp_path):
    keys.clear()
    program = open_host([order], dir=str(tmp_path))
    for mistake in ("turn", "step"):
        program.start(order, mistake, mistake)
    assert "diagnostic:unfinished-tasks" in held(program, "turn")
    assert "diagnostic:write-outside-transaction" in held(program, "step")
    assert program.close() == 0

    program = open_host([order], dir=str(tmp_path), settings={"strict": False})

    assert (program.result("turn"), program.result("step")) == ("paid", "paid")
    assert sorted(keys) == ["step/1/1", "step/1/1", "turn/1/1"]
    wait_until(lambda: len(program.lines) == 2)
    assert {(line["level"], line["code"], line["text"]) for line in program.lines} == {
        ("warning", "unfinished-tasks", "turn/1 a task is lost [unfinished-tasks]"),
        ("warning", "write-outside-transaction", "it writes elsewhere [write-outside-transaction]"),
    }


def test_a_definition_is_logged_or_refuses_the_opening(open_host):
    found = [{"code": "untested-framework", "text": "too new"}, {"code": "later", "text": "new"}]
    settings = {"diagnostics": {"untested-framework": "error"}}

    lenient = open_host([order], diagnostics=found)
    strict = open_host([order], diagnostics=found, settings=settings)

    assert (lenient.first["type"], lenient.codes()) == ("opened", ["untested-framework", "later"])
    assert strict.first["error"]["type"] == "ConfigError"


def test_a_strict_simulation_reports_the_hold(open_host):
    program = open_host([order], simulation={}, settings={"strict": True})

    for mistake in ("turn", "step"):
        program.start(order, mistake, mistake)
    program.ask("skip", duration="1s")

    _, report = program.ask("report")
    assert "unfinished-tasks is an error" in report["problems"][0]
    assert sorted(program.codes()) == ["unfinished-tasks", "write-outside-transaction"]


def test_a_simulation_forwards_what_the_sdk_reports_but_not_its_own_faults(open_host):
    program = open_host([order], simulation={})

    for code in ("step-thread-died", "step-outlives-engine"):
        program.send("diagnostic", code=code, text=f"the SDK reports {code}")
    program.start(order, "w", None)
    program.ask("skip", duration="1s")

    assert program.codes() == ["step-thread-died"]


def test_a_slow_turn_is_tried_again_and_holds_its_run_only_at_the_third_time(open_host):
    keys.clear()
    program = open_host([order])

    program.slow_turns = 2
    program.start(order, "twice", None)
    assert program.result("twice") == "paid"
    program.slow_turns = 3
    program.start(order, "always", None)

    assert "a turn of over 10 s" in held(program, "always")
    assert keys == ["twice/1/1", "always/1/1"]
    assert program.codes()[:4] == ["slow-turn"] * 4


def test_a_step_that_fails_while_the_engine_closes_runs_again(open_host, tmp_path):
    def upload(is_final, attempt):
        if has_restarted:
            return "stored"
        attempt.closing.wait()
        raise Failure({"type": "Error", "message": "broken pipe"}, non_retryable=is_final)

    async def store(ctx, is_final):
        return await ctx.step("upload", upload, is_final)

    has_restarted, program = False, open_host([store], dir=str(tmp_path))
    for is_final in (False, True):
        program.start(store, str(is_final), is_final)
    wait_until(lambda: len(program.attempts) == 2)
    assert program.close() == 0

    has_restarted = True
    program = open_host([store], dir=str(tmp_path))

    assert (program.result("False"), program.end("True")["status"]) == ("stored", "failed")


class EarlierProgram(LoggingProgram):
    """An SDK of 0.4.0, on a host that starts its runs at that release's level."""

    arguments = (
        "-c",
        "from tests.support import run_levels; from fusee.host.session import serve;"
        f" run_levels.install({7 - 1}); serve()",
    )

    def refuses(self, event):
        return True


class LaterProgram(LoggingProgram):
    """Today's SDK, on a host from which a test can remove a rule."""

    arguments = (
        "-c",
        EarlierProgram.arguments[1].replace("install(6)", f"install({NEWEST_LEVEL})"),
    )


async def expense(ctx, mode):
    if mode != "waiting":
        approval = ctx.op("wait", name="approval", schema=0)
        await ctx.op("wait", name="expire")
        ctx.cancel(approval)
        await ctx.op("wait", name="ask again")
    if mode == "continues":
        return Continue("waiting")
    return await ctx.op("wait", name="approval", schema=0)


def test_a_signal_that_an_earlier_sdk_has_passed_over_satisfies_no_later_wait(open_host, tmp_path):
    def signal(run_id, name, value=None):
        program.call("POST", f"/runs/{run_id}/signals/{name}", value)

    program = open_host([expense], EarlierProgram, dir=str(tmp_path), settings={"strict": False})
    for mode in ("waiting", "expired", "continues"):
        program.start(expense, mode, mode)
        signal(mode, "approval", "unknown key")
        if mode != "waiting":
            signal(mode, "expire")
    assert program.close() == 0

    program = open_host([expense], LaterProgram, dir=str(tmp_path), settings={"strict": False})
    for mode in ("expired", "continues"):
        signal(mode, "ask%20again")
    wait_until(lambda: program.checks.count(("unknown key", True)) == 2)
    for mode in ("expired", "continues"):
        signal(mode, "approval", "new")

    assert program.result("waiting") == "unknown key"
    assert (program.result("expired"), program.result("continues")) == ("new", "new")


def test_a_program_that_blocks_its_turn_is_reported(open_host, capfd):
    async def blocks(ctx):
        wait_until(lambda: "[blocked-program]" in capfd.readouterr().err)
        return "released"

    program = open_host([blocks], dir=":memory:", settings={"blocked_after": "50ms"})
    program.start(blocks, "a")

    assert program.result("a") == "released"
