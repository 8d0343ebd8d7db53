"""A host whose engine serves pools, and has its program run their steps."""

import pytest

from tests.host.driver import HANG_S, Failure, Program, Stopped
from tests.host.test_step_worker import DECLINED, declines, echo, remote, resumes, start, stops
from tests.support.waiting import wait_until

pytestmark = pytest.mark.real
STEPS = [echo, declines, resumes, stops]
NAMES = [step.__name__ for step in STEPS]


@pytest.fixture(scope="module")
def engine():
    opened = Program([remote], steps=STEPS, dir=":memory:", features=["serve"])
    assert opened.ask("serve", pools=["shared", "private:a"], steps=NAMES, slots=2) == (200, None)
    yield opened
    assert opened.close() == 0


def attempts_of(program, run_id):
    return [one for one in list(program.attempts.values()) if one.message["key"] == f"{run_id}/1/1"]


@pytest.mark.parametrize("pool", ["shared", "private:a"])
def test_an_attempt_names_its_pool_and_no_run(engine, pool):
    run_id = start(engine, f"in-{pool[0]}", echo, 5, pool)

    assert engine.result(run_id) == [5, f"{run_id}/1/1"]
    (attempt,) = attempts_of(engine, run_id)
    expected = {"run": 0, "id": 0, "pool": pool, "name": "echo", "hosted": True}
    assert {key: attempt.message[key] for key in expected} == expected


def test_errors_and_heartbeats_count_as_on_a_step_worker(engine):
    start(engine, "final", declines, {"non_retryable": True}, retry={"initial": "1h"})
    start(engine, "resumes", resumes, retry={"initial": "1h"})

    assert (engine.result("final"), engine.result("resumes")) == (DECLINED, {"row": 7})


def test_a_cancellation_reaches_the_function(engine):
    start(engine, "cancelled", stops)
    (attempt,) = wait_until(lambda: attempts_of(engine, "cancelled"))

    engine.call("POST", "/runs/cancelled/cancel", {})

    assert attempt.stop.wait(HANG_S)
    assert engine.end("cancelled")["status"] == "cancelled"


def test_a_pool_timeout_is_final(engine):
    start(engine, "gone", echo, pool="private:gone", pool_timeout="10ms", retry={"initial": "1h"})

    assert engine.result("gone")["type"] == "PoolTimeout"


@pytest.mark.parametrize("simulation", [None, {}])
def test_a_bad_request_is_refused_and_the_host_goes_on(open_host, simulation):
    program = open_host([remote], steps=STEPS, dir=":memory:", simulation=simulation)
    good = {"pools": ["shared"], "steps": ["echo"]}
    mistakes = [{"pools": []}, {"pools": [""]}, {"steps": []}, {"steps": [""]}, {"slots": -1}]

    answers = [program.ask("serve", **good | mistake) for mistake in mistakes]

    assert {(status, body["error"]["type"]) for status, body in answers} == {(400, "ValueError")}
    assert program.ask("serve", **good) == (200, None)
    assert program.result(start(program, "a", echo, 1)) == [1, "a/1/1"]


def test_a_closing_client_lets_a_function_end_and_gives_back_the_others(open_host, url):
    is_first = True

    def drains(gives_up, attempt):
        if is_first:
            assert attempt.closing.wait(HANG_S)
            if gives_up:
                raise Stopped if gives_up == "stops" else Failure(DECLINED)
        return [is_first, attempt.message["attempt"]]

    fields = {"steps": [drains], "dir": url, "settings": {"wait": "ready"}}
    serving = {"pools": ["shared"], "steps": ["drains"], "slots": 3}
    worker, client = open_host([remote], **fields), open_host(None, **fields)
    assert client.ask("serve", **serving)[0] == 200
    ids = [start(worker, f"drains-{how}", drains, how) for how in ("", "stops", "fails")]
    wait_until(lambda: len(client.attempts) == 3)
    assert client.close(drain="1m") == 0
    is_first = False
    assert worker.ask("serve", **serving)[0] == 200

    assert [worker.result(run_id) for run_id in ids] == [[True, 1], [False, 1], [False, 1]]
