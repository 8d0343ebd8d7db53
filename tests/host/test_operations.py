"""Each command and event of the protocol, on one host in memory whose time skips."""

import threading
from datetime import UTC, datetime

import pytest

from tests.host.conftest import held
from tests.host.driver import HANG_S, Cancelled, Continue, Failure, Program, Stopped, Until
from tests.support.waiting import wait_until

pytestmark = pytest.mark.real
QUEUES = [{"name": "q"}, {"name": "single", "concurrency": 1}]
DECLINED = {
    "type": "Declined",
    "message": "no funds",
    "stack": "Declined: no funds\n    at charge (shop.ts:3)",
    "data": {"code": 51},
    "cause": {"type": "BankError", "message": "refused"},
}


async def flow(ctx, *value):
    """Stands for the workflow that a test has defined for this ID."""
    return await CODE[ctx.begin["id"]](ctx, *value)


CODE = {}


@pytest.fixture(scope="module")
def host():
    settings = {"diagnostics": {"update-id-reused": "warn"}}
    program = Program([flow], dir=":memory:", skip_time=True, queues=QUEUES, settings=settings)
    assert program.first["type"] == "opened"
    yield program
    assert program.close() == 0


def start(host, code, *value, **options):
    CODE[code.__name__] = code
    host.start(flow, code.__name__, *value, **options)
    return code.__name__


def run(host, code, *value, **options):
    return host.result(start(host, code, *value, **options))


def decline(_value, _attempt):
    raise Failure(DECLINED)


def wait_for_stop(_value, attempt):
    assert attempt.stop.wait(HANG_S)
    raise Stopped


async def error_in(op):
    with pytest.raises(Failure) as raised:
        await op
    return raised.value.error


def test_a_step_gets_its_input_key_and_headers_and_the_run_is_evicted_at_its_end(host):
    async def keyed(ctx, value):
        return await ctx.step("s", lambda given, s: [given, s.message], value)

    given, message = run(host, keyed, {"a": [1, "é\n"]}, headers={"tenant": "t"})

    assert given == {"a": [1, "é\n"]}
    assert (message["key"], message["headers"]) == ("keyed/1/1", {"tenant": "t"})
    wait_until(lambda: message["run"] not in host.runs)


def test_an_error_keeps_its_name_stack_data_and_cause_through_retries(host):
    async def retried(ctx):
        return await error_in(ctx.step("s", decline, retry={"attempts": 3, "initial": "1h"}))

    error = run(host, retried)

    assert (error["type"], error["data"]) == ("RetriesExhausted", {"attempts": 3})
    assert error["cause"] == DECLINED


def test_the_program_can_end_retries_and_set_their_delay(host):
    def pay(_value, s):
        last = {"non_retryable": True} if s.message["attempt"] == 2 else {"retry_after": "3h"}
        raise Failure({"type": "E", "message": str(s.message["attempt"])}, **last)

    async def delayed(ctx):
        began = ctx.draw("now")
        error = await error_in(ctx.step("s", pay, retry={"attempts": 9}))
        return error["message"], (ctx.draw("now") - began) // 3_600_000_000

    assert run(host, delayed) == ["2", 3]


def test_a_failed_run_reports_the_programs_error(host):
    async def failing(ctx):
        await ctx.step("s", decline)

    end = host.end(start(host, failing))

    assert end["error"] == {"type": "Declined", "message": "no funds"}
    assert f"Stack: {DECLINED['stack']}" in end["failure"]["notes"]
    assert end["failure"]["cause"]["type"] == "BankError"


def test_a_timeout_stops_the_function_and_the_next_attempt_gets_its_heartbeat(host):
    def work(_value, s):
        if "details" in s.message:
            return s.message["details"]
        s.send("heartbeat", details={"offset": 7})
        return wait_for_stop(None, s)

    async def timed(ctx):
        return await ctx.step("s", work, timeout=0.1, retry={"attempts": None})

    assert run(host, timed) == {"offset": 7}


def test_a_limit_counts_the_programs_functions(host):
    lock = threading.Lock()

    def alone(_value, s):
        is_alone = lock.acquire(blocking=False)
        s.stop.wait(0.01)
        lock.release()
        return is_alone

    async def limited(ctx):
        ops = [ctx.step("s", alone, limits=[{"name": "one", "size": 1}]) for _ in range(4)]
        return [await op for op in ops]

    assert run(host, limited) == [True] * 4


def test_a_step_of_a_pool_goes_to_a_step_worker(host):
    async def remote(ctx):
        return await ctx.step("render", None, {"n": 1}, pool="p")

    start(host, remote)
    poll = {"pools": ["p"], "steps": ["render"], "worker": "w", "slots": 1}
    (call,) = host.call("POST", "/steps/poll", poll)["attempts"]
    host.call(
        "POST",
        "/steps/finish",
        {"worker": "w", "token": call["token"], "outcome": {"value": call["call"]["input"]}},
    )

    assert host.result("remote") == {"n": 1}


def test_the_fields_in_a_step_workers_traceback_arrive_as_data(host):
    async def declined(ctx):
        return await error_in(ctx.step("charge", None, 1, pool="node"))

    start(host, declined)
    poll = {"pools": ["node"], "worker": "node", "slots": 1}
    (call,) = host.call("POST", "/steps/poll", poll)["attempts"]
    failure = {"type": "Declined", "message": "no"}
    outcome = {"failure": {**failure, "traceback": 'at app:1\nExact data\nData: {"left":1}'}}
    finish = {"worker": "node", "token": call["token"], "outcome": outcome}
    host.call("POST", "/steps/finish", finish)

    assert host.result("declined") == {**failure, "stack": "at app:1", "data": {"left": 1}}


def test_a_refused_operation_gets_an_error_and_another_refused_command_holds_the_run(host):
    async def refused(ctx):
        ops = [ctx.op("sleep", duration="soon"), ctx.step("s", None, retry={"tries": 2})]
        ops.append(ctx.step("s", None, "x" * 5_000_000))
        return [(await error_in(op))["type"] for op in ops]

    async def bad_search(ctx):
        ctx.do("search", attributes={"no name": 1})

    assert run(host, refused) == ["ValueError", "ValidationError", "PayloadTooLarge"]
    assert "no name" in held(host, start(host, bad_search))


def test_waits_sleeps_and_skips(host):
    async def waiting(ctx):
        first = await ctx.op("wait", name="go", timeout="1d")
        await ctx.op("sleep", duration=0)
        return first, await ctx.op("wait", name="go")

    start(host, waiting)
    assert host.ask("skip", duration="25h")[0] == 200
    host.call("POST", "/runs/waiting/signals/go", {"ok": True})

    assert host.result("waiting") == ["timed out", {"ok": True}]


def test_an_update_whose_key_had_another_input_says_so(host):
    async def doubles(ctx):
        async def double(value):
            return await ctx.step("double", lambda given, _: given * 2, value)

        ctx.on("update", "double", double)
        await Until(lambda: False)

    def post(path, body):
        key = {"Idempotency-Key": "once"}
        return host.ask("call", method="POST", path=path, body=body, headers=key)[1]

    path = f"/runs/{start(host, doubles)}/updates/double"
    with_start = {"id": "doubles", "workflow": "flow", "on_conflict": "use_existing"}

    assert [post(path, 1), post(path, 1)] == [{"result": 2}] * 2
    assert post(path, 5) == {"result": 2, "input_differs": True}
    assert post(f"{path}/start", 5)["input_differs"]
    for value in (1, 5):
        answer = post("/runs", {**with_start, "update": {"name": "double", "value": value}})
        assert (answer["result"], "update_differs" in answer) == (2, value == 5)


@pytest.mark.parametrize("waits", [False, True])
def test_a_result_that_ignores_a_buffered_signal_is_reported(open_host, capfd, waits):
    async def total(ctx):
        amounts = []

        async def add(amount):
            amounts.append(amount)

        ctx.on("signal", "add", add)
        if waits:
            await Until(lambda: amounts)
        return sum(amounts)

    host = open_host([total], dir=":memory:", settings={"strict": False})
    host.start(total, "total", signal={"name": "add", "value": 5})

    assert host.result("total") == (5 if waits else 0)
    assert host.close() == 0
    assert ("got the buffered signal 'add'" in capfd.readouterr().err) != waits


def test_a_scheduled_run_learns_the_time_that_it_is_for(open_host):
    seen = []

    async def nightly(ctx):
        seen.append(ctx.begin.get("schedule"))

    host = open_host([nightly], dir=":memory:")
    spec = {"workflow": "nightly", "when": {"cron": "30 0 29 2 *", "tz": "Asia/Kolkata"}}
    host.call("PUT", "/schedules/books", spec)
    span = {"start": "2024-02-28T00:00:00Z", "end": "2024-03-01T00:00:00Z"}
    host.call("POST", "/schedules/books/backfill", span)

    at_us = int(datetime(2024, 2, 28, 19, tzinfo=UTC).timestamp()) * 1_000_000
    assert wait_until(lambda: seen) == [{"name": "books", "scheduled_at": at_us, "offset": 19_800}]


def test_a_scheduled_run_gets_the_headers_and_a_repeated_request_repeats_once(open_host):
    seen = []

    async def nightly(ctx):
        seen.append((ctx.begin["id"], ctx.begin["headers"], ctx.begin.get("search")))

    host = open_host([nightly], dir=":memory:")
    spec = {"workflow": "nightly", "when": {"cron": "0 0 29 2 *"}, "headers": {"tenant": "acme"}}
    host.call("PUT", "/schedules/books", spec)
    span = {"start": "2024-02-28T00:00:00Z", "end": "2024-03-01T00:00:00Z"}
    host.call("POST", "/schedules/books/backfill", span)
    for _ in range(2):
        request = {"body": span | {"repeat": True}, "headers": {"Idempotency-Key": "k"}}
        host.ask("call", method="POST", path="/schedules/books/backfill", **request)

    wait_until(lambda: len(seen) == 2)
    ids = ["books@2024-02-29T00:00:00Z", "books@2024-02-29T00:00:00Z-repeat-1"]
    assert seen == [(one, {"tenant": "acme"}, None) for one in ids]
    info = host.call("GET", "/schedules/books")
    assert (info["started"], info["waiting"]) == (2, 0)


def test_a_hosted_task_enqueues_its_successor_beyond_the_default_depth(open_host):
    seen = []

    async def purge(ctx, number):
        seen.append(number)
        if number < 80:
            fields = {"input": number + 1, "options": {"close_policy": "abandon"}}
            child = ctx.op("child", workflow="purge", workflow_id=f"p-{number + 1}", **fields)
            await ctx.op("child_started", child=child.id)

    host = open_host([purge], dir=":memory:")
    host.start(purge, "p-1", 1)

    wait_until(lambda: 80 in seen)
    assert sorted(set(seen)) == list(range(1, 81))


def test_begin_has_the_first_search_attributes_and_on_replay_their_changes(open_host, tmp_path):
    first = {"Due": {"time": "2026-06-01T07:00:00.000007Z"}, "Tags": ["a"], "Paid": False}
    begins = []

    async def marks(ctx):
        begins.append((ctx.begin["search"], ctx.begin["recorded"].get("search")))
        ctx.do("search", attributes={"Total": len(begins), "Due": None})
        await ctx.op("wait", name="go")

    for count in (1, 2):
        host = open_host([marks], dir=str(tmp_path))
        if count == 1:
            host.start(marks, "r", search=first)
            wait_until(lambda host=host: "Total" in host.call("GET", "/runs/r")["search"])
        else:
            host.call("POST", "/runs/r/signals/go", 1)
            host.result("r")
        assert host.close() == 0

    assert begins == [(first, None), (first, [{"Total": 1, "Due": None}])]


def test_handlers_of_signals_queries_and_updates(host):
    async def cart(ctx):
        items = []

        async def note(item):
            items.append(item)

        async def add(item):
            items.append(await ctx.step("price", lambda given, _: given * 2, item))
            return len(items)

        def check(item):
            if item < 0:
                raise ValueError("negative")

        ctx.on("signal", "note", note)
        ctx.on("query", "item", lambda index: items[index])
        ctx.on("update", "add", add, check)
        await Until(lambda: "done" in items)
        return items

    start(host, cart, signal={"name": "note", "value": "first"})
    rejected = host.ask("call", method="POST", path="/runs/cart/updates/add", body=-1)
    failed = host.ask("call", method="POST", path="/runs/cart/queries/item", body=5)

    assert rejected == (422, {"error": {"type": "UpdateRejected", "message": "negative"}})
    assert "IndexError: list index" in failed[1]["error"]["message"]
    assert host.call("POST", "/runs/cart/updates/add", 4) == {"result": 2}
    assert host.call("POST", "/runs/cart/queries/item", 1) == {"result": 8}
    host.call("POST", "/runs/cart/signals/note", "done")
    assert host.result("cart") == ["first", 8, "done"]
    assert host.call("POST", "/runs/cart/queries/item", 2) == {"result": "done"}  # By replay.


def test_a_failing_workflow_cancels_its_handlers(host):
    async def ending(ctx):
        async def slow(_):
            await ctx.op("wait", name="never")

        ctx.on("update", "slow", slow)
        await ctx.op("wait", name="fail")
        raise KeyError("k")

    start(host, ending)
    update = host.call("POST", "/runs/ending/updates/slow/start")["update_id"]
    host.call("POST", "/runs/ending/signals/fail")

    assert host.end("ending")["status"] == "failed"
    path = f"/runs/ending/updates/slow/results/{update}"
    assert "failed" in host.ask("call", method="GET", path=path)[1]["error"]["message"]


def test_children_and_messages(host):
    async def kid(ctx, value):
        return value + await ctx.op("wait", name="more")

    async def parent(ctx):
        options = {"queue": "q", "queue_key": "k", "search": {"Kid": True}}
        child = ctx.op("child", workflow="flow", workflow_id="kid", input=1, options=options)
        await ctx.op("child_started", child=child.id)
        await ctx.op("send", child=child.id, name="more", value=2)
        others = [
            ctx.op("send", workflow_id="nobody", name="x"),
            ctx.op("cancel_run", workflow_id="nobody"),
            ctx.op("child", workflow="unknown", workflow_id="other"),
        ]
        return await child, [(await error_in(op))["type"] for op in others]

    CODE["kid"] = kid

    assert run(host, parent) == [3, ["RunNotFound", "RunNotFound", "UnknownWorkflow"]]
    assert host.call("GET", "/count?query=Kid%20%3D%20true")["total"] == 1


def test_a_run_may_leave_work_in_its_full_queue_but_not_await_it(host):
    async def follow_up(ctx):
        return "ran"

    async def enqueuer(ctx):
        options = {"queue": "single", "close_policy": "abandon"}
        awaited = ctx.op("child", workflow="flow", workflow_id="awaited", options=options)
        refusal = await error_in(awaited)
        ctx.op("child", workflow="flow", workflow_id="follow_up", options=options)
        return refusal["type"]

    CODE["follow_up"] = follow_up

    assert run(host, enqueuer, queue="single") == "ChildLimitExceeded"
    assert host.result("follow_up") == "ran"


def test_a_completion(host):
    tokens = []

    async def approval(ctx):
        return await ctx.op("completion", lambda given, _: tokens.append(given["token"]), name="a")

    start(host, approval)
    host.call("POST", f"/completions/{wait_until(lambda: tokens)[0]}", "yes")

    assert host.result("approval") == "yes"


def test_a_run_that_continues_at_once_leaves_its_buffered_signals_to_the_next(host):
    async def looping(ctx, rounds):
        seen = []

        async def note(value):
            seen.append(value)

        ctx.on("signal", "note", note)
        if rounds:
            return Continue(rounds - 1)
        await Until(lambda: seen)
        return ctx.begin["ordinal"], seen

    assert run(host, looping, 2, signal={"name": "note", "value": 7}) == [3, [7]]


def test_the_next_run_inherits_a_signal_that_the_code_reports_as_unread(host):
    async def inheriting(ctx, is_first):
        wait = ctx.op("wait", name="note")
        value = await wait
        if is_first:
            ctx.do("unread", number=wait.result["number"])
            return Continue(False)
        return ctx.begin["ordinal"], value

    async def mistaken(ctx):
        ctx.do("unread", number=9)

    assert run(host, inheriting, True, signal={"name": "note", "value": 7}) == [2, 7]
    assert "no signal with the number 9" in held(host, start(host, mistaken))


def test_a_cancellation_stops_steps_and_waits_for_shielded_work_and_cleanup(host):
    began, done = threading.Event(), []

    def long(_value, s):
        began.set()
        return wait_for_stop(None, s)

    async def booking(ctx):
        shielded = ctx.op("sleep", duration="1h", shield=True)
        try:
            await ctx.step("long", long)
        except Cancelled:
            await shielded
            await ctx.step("undo", lambda *_: done.append("undo"))
            raise

    start(host, booking)
    assert began.wait(HANG_S)
    host.call("POST", "/runs/booking/cancel")

    assert (host.end("booking")["status"], done) == ("cancelled", ["undo"])


def test_streams_search_attributes_and_the_status_text(host):
    def talk(_value, s):
        return [s.write("tokens", "b"), s.write("", "c")["type"]]

    async def chat(ctx):
        ctx.do("write", stream="tokens", value="a")
        ctx.do("search", attributes={"Total": 5, "Gone": None})
        ctx.do("status", text="talking")
        ctx.do("log", level="debug", text="100 %")
        return await ctx.step("talk", talk)

    assert run(host, chat) == [None, "ValueError"]
    events = host.call("GET", "/runs/chat/streams/tokens")
    assert events.index('"value":"a"') < events.index('"value":"b"') < events.index("event: end")
    assert "talking" in str(host.call("GET", "/runs/chat"))
    assert host.call("GET", "/count?query=Total%20%3D%205")["total"] == 1


def test_a_call_outside_a_turn_holds_the_run_and_so_can_an_error(host):
    loads = []

    async def fetching(ctx):
        loads.append(next(number for number, one in host.runs.items() if one is ctx))
        await Until(lambda: False)

    async def buggy(_ctx):
        raise Failure({"type": "TypeError", "message": "x"}, hold=True)

    start(host, fetching)
    host.send("stray", run=wait_until(lambda: loads)[0], site="shop.ts:9 in pay")

    assert "shop.ts:9 in pay outside a turn" in held(host, "fetching")
    assert "hold_on:TypeError" in held(host, start(host, buggy))


def test_a_queued_attempt_still_finds_its_function_after_its_run_is_unloaded(host):
    release, ran = threading.Event(), threading.Event()

    async def unloaded(ctx):
        limits = [{"name": "gate", "size": 1}]
        ctx.step("first", lambda *_: release.wait(HANG_S), limits=limits)
        ctx.step("second", lambda *_: ran.set(), limits=limits)
        await ctx.op("wait", name="bug")
        raise Failure({"type": "Bug"}, hold=True)

    start(host, unloaded)
    host.call("POST", "/runs/unloaded/signals/bug")
    held(host, "unloaded")
    release.set()

    assert ran.wait(HANG_S)
    wait_until(lambda: all(one.begin["id"] != "unloaded" for one in list(host.runs.values())))


def test_the_schemas_and_unknown_routes(host):
    assert "flow" in str(host.call("GET", "/workflows"))
    assert host.ask("call", method="GET", path="/nothing")[0] == 404


def test_a_step_that_fails_after_the_workflows_end_is_logged(open_host, capfd):
    async def forgetful(ctx):
        ctx.step("charge", decline, retry={"attempts": 1})
        return "done"

    async def careful(ctx):
        return await error_in(ctx.step("ship", decline, retry={"attempts": 1}))

    program = open_host([flow], dir=":memory:", settings={"strict": False})
    run(program, careful)
    assert run(program, forgetful) == "done"
    assert program.close() == 0

    (line,) = [one for one in capfd.readouterr().err.splitlines() if "nothing awaits" in one]
    assert "step 'charge' has failed after the workflow's end" in line
    assert "no funds" in line
