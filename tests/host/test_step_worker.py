"""A host that polls for remote steps, and has its program run them."""

import threading

import pytest
from click.testing import CliRunner

from cluster.local.ports import free_ports
from fusee.cli.main import cli
from tests.host.driver import HANG_S, Failure, Number, Program, Stopped
from tests.support.waiting import wait_until

pytestmark = pytest.mark.real
PLAIN = {"features": ["plain_values"], "keeps_digits": True}
DECLINED = {"type": "Declined", "message": "no", "stack": "at app:1", "data": {"left": 1}}


async def remote(ctx, call):
    try:
        return await ctx.step(call.pop("name"), None, call.pop("value"), **call)
    except Failure as failure:
        return failure.error


def echo(value, attempt):
    return [value, attempt.message["key"]]


def declines(options, _attempt):
    raise Failure(DECLINED, **options)


def resumes(_value, attempt):
    assert attempt.write("out", attempt.message["attempt"]) is None
    if "details" in attempt.message:
        return attempt.message["details"]
    attempt.send("heartbeat", details={"row": 7})
    raise Failure(DECLINED, retry_after="1ms")


def unreadable(_value, _attempt):
    return Number("1e400")


def stops(_value, attempt):
    assert attempt.stop.wait(HANG_S)
    raise Stopped


@pytest.fixture(scope="module")
def engine(tmp_path_factory):
    """An engine whose payloads are encrypted."""
    key_file, (port,) = str(tmp_path_factory.mktemp("keys") / "key"), free_ports(1)
    assert CliRunner().invoke(cli, ["keys", "add", key_file]).exit_code == 0
    settings = {"api": f"127.0.0.1:{port}", "encryption_key_file": key_file, "strict": False}
    opened = Program([remote], dir=":memory:", settings=settings, **PLAIN)
    opened.work = {"urls": [f"http://127.0.0.1:{port}"], "key_file": key_file}
    yield opened
    opened.kill()


def fields_of(engine, pool, steps, **options):
    named = [{"pool": pool, "name": step.__name__} for step in steps]
    return {"steps": steps, "work": {**engine.work, "steps": named, **options}, **PLAIN}


@pytest.fixture(scope="module")
def worker(engine):
    steps = [echo, declines, resumes, unreadable, stops]
    opened = Program(None, **fields_of(engine, "shared", steps, slots=2))
    assert opened.first == {"type": "opened", "actions": {"lossy-value": "error"}}
    yield opened
    assert opened.close() == 0


def start(engine, run_id, step, value=None, pool="shared", **options):
    engine.start(remote, run_id, {"name": step.__name__, "value": value, "pool": pool, **options})
    return run_id


def attempts_of(worker, run_id):
    return [one for one in list(worker.attempts.values()) if one.message["key"] == f"{run_id}/1/1"]


@pytest.mark.usefixtures("worker")
def test_a_value_comes_back_as_it_was_written(engine):
    value = {"price": Number("19.90"), "id": 2**63 - 1, "$fusee": [1]}

    assert engine.result(start(engine, "echo", echo, value)) == [value, "echo/1/1"]


def test_an_error_keeps_its_fields_and_decides_about_retries(engine, worker):
    retry = {"attempts": 2, "initial": "1ms"}
    final = engine.result(start(engine, "final", declines, {"non_retryable": True}, retry=retry))
    retried = engine.result(start(engine, "retried", declines, {}, retry=retry))

    assert (final, len(attempts_of(worker, "final"))) == (DECLINED, 1)
    assert (retried["type"], retried["cause"]) == ("RetriesExhausted", DECLINED)


@pytest.mark.usefixtures("worker")
def test_a_retry_gets_the_details_and_restarts_the_stream(engine):
    start(engine, "resumes", resumes, retry={"initial": "1h"})

    assert engine.result("resumes") == {"row": 7}
    _, page = engine.ask("read", workflow_id="resumes", stream="out")
    assert [(one.get("value"), "restart" in one) for one in page["entries"]] == [
        *((1, False), (None, True), (2, False))
    ]


def test_a_step_whose_result_cannot_be_recorded_does_not_run_again(engine, worker):
    error = engine.result(start(engine, "unreadable", unreadable, retry={"initial": "1ms"}))

    assert (error["type"], len(attempts_of(worker, "unreadable"))) == ("DecodeError", 1)


def test_a_cancellation_reaches_the_function(engine, worker):
    start(engine, "cancelled", stops)
    (attempt,) = wait_until(lambda: attempts_of(worker, "cancelled"))

    engine.call("POST", "/runs/cancelled/cancel", {})

    assert attempt.stop.wait(HANG_S)
    assert engine.end("cancelled")["status"] == "cancelled"


def test_closing_lets_a_function_end_and_gives_back_one_that_stops_or_fails(engine, open_host):
    is_first = True

    def drains(gives_up, attempt):
        if is_first:
            assert attempt.closing.wait(HANG_S)
            if gives_up:
                raise Stopped if gives_up == "stops" else OSError("broken pipe")
        return [is_first, attempt.message["attempt"]]

    fields = fields_of(engine, "closing", [drains], slots=3)
    first = open_host(None, **fields)
    ids = [start(engine, f"drains-{how}", drains, how, "closing") for how in ("", "stops", "fails")]
    wait_until(lambda: len(first.attempts) == 3)
    assert first.close(drain="1m") == 0
    is_first = False
    open_host(None, **fields)

    assert [engine.result(run_id) for run_id in ids] == [[True, 1], [False, 1], [False, 1]]


@pytest.mark.parametrize("fails", [False, True])
def test_the_outcome_of_a_function_that_outlasts_the_drain_is_dropped(engine, open_host, fails):
    is_first, name = True, f"cut-{fails}"

    def cut(_value, attempt):
        if not is_first:
            return "whole"
        assert attempt.stop.wait(HANG_S)
        if fails:
            raise Failure(DECLINED, non_retryable=True)
        return "partial"

    first = open_host(None, **fields_of(engine, name, [cut]))
    start(engine, name, cut, pool=name)
    wait_until(lambda: first.attempts)
    assert first.close(drain="1ms") == 0
    is_first = False
    open_host(None, **fields_of(engine, name, [cut]))

    assert engine.result(name) == "whole"


def test_a_hung_function_ends_the_step_worker(engine, open_host):
    is_over = threading.Event()

    def hangs(_value, _attempt):
        is_over.wait(HANG_S)

    hung = open_host(None, **fields_of(engine, "hung", [hangs], kill_after="10ms"))
    start(engine, "hangs", hangs, pool="hung")
    wait_until(lambda: hung.attempts)
    engine.call("POST", "/runs/hangs/terminate", {})
    last = hung.news.get(timeout=HANG_S)
    is_over.set()

    assert "restart the program" in last["error"]["message"]


@pytest.mark.parametrize(
    ("options", "advice"),
    [({"slots": 0}, "slots must be"), ({"urls": []}, "one URL"), ({"key_file": None}, "the key")],
)
def test_a_step_worker_that_cannot_work_says_why(engine, open_host, options, advice):
    refused = open_host(None, **fields_of(engine, "refused", [echo], **options))

    assert advice in refused.first["error"]["message"]
