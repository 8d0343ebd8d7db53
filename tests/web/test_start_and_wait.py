"""One request starts a run and waits for its end."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.support.waiting import wait_until
from tests.support.web import TEA, served_api

WAITING = "/runs?wait_for_result=true"


@pytest.fixture(scope="module")
def api():
    with served_api() as client:
        yield client


def start(workflow_id, **more):
    return {"id": workflow_id, "workflow": "cart", "input": {"first": TEA}, **more}


@pytest.mark.parametrize(("is_paid", "status"), [(True, "completed"), (False, "failed")])
def test_the_outcome_is_the_answer_of_the_route_for_results(api, is_paid, status):
    body = start(status, signal={"name": "paid", "value": is_paid})

    outcome = api.post(WAITING, body).json["outcome"]

    assert outcome["status"] == status
    assert outcome == api.get(f"/runs/{status}/result").json


def test_a_wait_that_ends_first_can_be_repeated_with_its_key(api):
    first = api.post(f"{WAITING}&wait=0", start("slow"), Idempotency_Key="one").json
    api.post("/runs/slow/signals/paid", True)
    again = api.post(WAITING, start("slow"), Idempotency_Key="one").json

    assert first["outcome"]["status"] == "running"
    assert (again["ordinal"], again["outcome"]["result"]) == (1, "9.90")


def test_a_start_with_an_update_has_both_results(api):
    body = start("both", update={"name": "add", "value": TEA})
    api.post("/runs", body, Idempotency_Key="both")
    api.post("/runs/both/signals/paid", True)

    answer = api.post(WAITING, body, Idempotency_Key="both").json

    assert (answer["result"], answer["outcome"]["result"]) == (2, "19.80")


def test_a_debounced_start_waits_for_its_own_run_and_not_for_the_one_before(api):
    api.post("/runs", start("busy", update={"name": "add", "value": TEA}))
    body = start("busy", debounce="1ms", reuse="allow")
    assert api.post("/runs", body, Idempotency_Key="next").json["is_next"]
    api.post("/runs/busy/signals/paid", True)

    answer = api.post(f"{WAITING}&wait=0.3", body, Idempotency_Key="next").json

    assert answer["outcome"]["status"] == "running"


def test_a_durable_start_succeeds_although_the_engine_closes_during_the_wait():
    with ThreadPoolExecutor() as threads, served_api() as api:
        answer = threads.submit(api.post, f"{WAITING}&wait=5m", start("open"))
        wait_until(lambda: api.get("/runs/open").status == 200)

    assert answer.result().json["outcome"]["status"] == "running"


def test_a_start_that_does_not_wait_for_a_worker_cannot_wait_for_its_result(api):
    assert api.post(f"{WAITING}&wait_for_worker=false", start("never")).status == 400
    assert api.get("/runs/never").status == 404
