"""The routes beyond starts and messages: operators' actions, journals, schedules and limits."""

from __future__ import annotations

import asyncio
import json
import logging
import os
from datetime import UTC, datetime, timedelta

import pytest

import fusee
from cluster.local.ports import free_ports
from fusee import Context, Engine, Limit, RateLimit, Retry, workflow
from tests.across_workers.cluster import cluster_of
from tests.server.scripted import with_manual_time
from tests.support.web import TEA, WORKFLOWS, Client
from tests.web.test_api import mounted
from tests.web.test_mounts import client_of
from tests.worker.deployment import deployed, in_time

calls = []


@fusee.step(retry=Retry(attempts=1))
async def charge(order: str) -> None:
    calls.append(order)
    raise ConnectionError("the bank is down")


@workflow
async def payment(ctx: Context, order: str) -> None:
    await ctx.step(charge, order)


LIMITS = [Limit("bank", 2), RateLimit("mail", 10, per="1m")]
NEVER = {"cron": "0 3 29 2 *", "tz": "Europe/Berlin"}


def serving(**settings):
    (port,) = free_ports(1)
    settings = {"workflows": [*WORKFLOWS, payment], "limits": LIMITS, **settings}
    return Engine.open(":memory:", api=f"127.0.0.1:{port}", **settings), Client(port)


@pytest.fixture(scope="module")
def api():
    engine, client = serving()
    with engine:
        yield client


def put(api, path, value):
    return api.send("PUT", path, json.dumps(value).encode())


def cart_body(workflow_id, **fields):
    return {"id": workflow_id, "workflow": "cart", "input": {"first": TEA}, **fields}


def failed_payment(api, workflow_id):
    api.post("/workflows/payment/runs", {"id": workflow_id, "input": {"order": workflow_id}})
    assert api.get(f"/runs/{workflow_id}/result?wait=5m").json["status"] == "failed"


def events(api, workflow_id):
    found = api.get(f"/runs/{workflow_id}").json["control_events"]
    return [(event["action"], event["by"], event["reason"]) for event in found]


@pytest.mark.parametrize(
    ("verb", "body"), [("retry", {}), ("reset", {"to": "charge", "repeat_effects": True})]
)
def test_a_repeated_retry_or_reset_takes_effect_once_even_after_later_ones(api, verb, body):
    failed_payment(api, verb)

    def send(key):
        reply = api.post(f"/runs/{verb}/{verb}", {**body, "reason": key}, Idempotency_Key=key)
        assert api.get(f"/runs/{verb}/result?wait=5m").json["status"] == "failed"
        return reply.json["ordinal"]

    assert [send(key) for key in "aabab"] == [2, 2, 3, 2, 3]
    assert calls.count(verb) == 3
    assert events(api, verb) == [(verb, "localhost", "b")]


def test_a_reset_repeats_effects_only_if_that_is_confirmed(api):
    failed_payment(api, "careful")

    refused = api.post("/runs/careful/reset", {"to": 1})
    plan = api.post("/runs/careful/reset", {"to": 1, "dry_run": True}).json

    assert refused.error == (409, "ResetNotConfirmed")
    assert [one["what"] for one in plan["repeated"]] == ["step 'charge'"]
    assert api.get("/runs/careful").json["ordinal"] == 1


def test_a_run_is_read_counted_and_deleted(api, caplog):
    caplog.set_level(logging.INFO, "fusee.audit")
    failed_payment(api, "gone")

    (entry,) = api.get("/runs/gone/journal?full_inputs=false").json["entries"]
    counted = api.get("/count?query=id='gone'+GROUP+BY+status").json
    tree = api.get("/runs/gone/tree").json
    deleted = [api.send("DELETE", "/runs/gone?run=1&reason=GDPR").json for _ in range(2)]

    assert (entry["name"], entry["status"]) == ("charge", "failure")
    assert counted == {"total": 1, "groups": [{"value": "failed", "count": 1}]}
    assert [branch["id"] for branch in tree["branches"]] == ["gone"]
    assert [one["deleted"] for one in deleted] == [True, False]
    assert api.get("/runs/gone").status == 404
    assert b"'localhost' deleted it at" in api.get("/runs/gone").data
    assert caplog.text.count("'localhost' has deleted run 'gone/1', with the reason 'GDPR'") == 1


def test_a_start_takes_search_attributes_of_every_type(api):
    search = {"Who": "o'b", "Tags": ["x"], "N": 3, "F": 0.5, "Vip": True}
    at = "2030-01-01T00:00:00Z"

    api.post("/runs", cart_body("found", search={**search, "Due": {"time": at}}))

    assert api.get("/runs/found").json["search"] == {**search, "Due": at}
    assert api.get("/count?query=N>2+AND+Due>'2029-12-31T00:00:00Z'").json["total"] == 1


def test_a_start_takes_a_signal_or_an_update(api):
    signalled = cart_body("signalled", signal={"name": "paid", "value": True})
    updated = cart_body("updated", on_conflict="use_existing", update={"name": "add", "value": TEA})

    assert "result" not in api.post("/runs", signalled).json
    results = [api.post("/runs", updated, Idempotency_Key=key).json["result"] for key in "aab"]

    assert api.get("/workflows/cart/runs/signalled/result?wait=5m").json["result"] == "9.90"
    assert api.get("/workflows/payment/runs/signalled/result").status == 404
    assert results == [2, 2, 3]


def test_an_update_is_started_and_its_result_is_fetched_later(api):
    api.start_cart("later")
    update = "/runs/later/updates/check-out"

    accepted = api.post(f"{update}/start", Idempotency_Key="u/1").json
    early = api.get(f"{update}/results/u%2F1?wait=0")
    refused = api.post("/runs/later/updates/add/start", {"sku": "free", "price": "0"})
    api.post("/runs/later/signals/paid", True)

    assert (accepted, early.status) == ({"update_id": "u/1", "ordinal": 1}, 504)
    assert refused.error == (422, "UpdateRejected")
    assert api.get(f"{update}/results/u%2F1?wait=5m").json == {"result": True}


def check_schedule(api):
    path, body = "/schedules/eu%2Fleap", {"workflow": "cart", "input": {"first": TEA}}
    body |= {"when": NEVER, "overlap": "allow_all", "search": {"Kind": "leap"}}
    period = {"start": "2020-01-01T00:00:00Z", "end": "2024-12-31T00:00:00Z"}

    assert [put(api, path, body).json["created"] for _ in range(2)] == [True, False]
    assert api.post(f"{path}/pause", {"reason": "audit"}).json == {"changed": True}
    triggered = [api.post(f"{path}/trigger", Idempotency_Key=key).json["id"] for key in "aab"]
    assert triggered == [f"eu/leap@manual-{number}" for number in (1, 1, 2)]
    assert api.post(f"{path}/backfill", period).json["accepted"] == 2
    assert [row["is_paused"] for row in api.get("/schedules").json["schedules"]] == [True]
    if (described := api.get(path)).status != 403:
        assert described.json["note"] == "audit"
        actions = [one["action"] for one in described.json["control_events"]]
        assert actions == ["put", "put", "pause", "trigger", "trigger", "backfill"]
        assert api.get(f"{path}/next?count=1").json["times"][0].endswith("-02-29T02:00:00Z")
    assert api.post(f"{path}/resume").json == {"changed": True}
    assert api.send("DELETE", path).status == 200
    assert api.post(f"{path}/resume").error == (404, "ScheduleNotFound")
    return described.status


def check_limits(api):
    (changed,) = put(api, "/limits/mail", {"size": 5, "per": "1h", "burst": 2}).json["limits"]
    assert (changed["size"], changed["per_s"], changed["burst"]) == (5, 3600, 2)
    assert api.post("/limits/mail/reset", {"reason": "over"}).status == 200
    limits = api.get("/limits").json["limits"]
    assert [one["size"] for one in limits] == [2, 10]
    assert [one["reason"] for one in limits[1]["control_events"]] == ["", "over"]
    assert put(api, "/limits/other", {"size": 1}).error == (404, "UnknownLimit")


def test_schedules_and_limits_are_managed_and_each_change_is_logged(api, caplog):
    caplog.set_level(logging.INFO, "fusee.audit")

    assert check_schedule(api) == 200
    check_limits(api)

    assert "'localhost' has sent 'pause' to schedule 'eu/leap'" in caplog.text
    assert "'localhost' has set limit 'mail' to 5" in caplog.text
    assert "'localhost' has reset limit 'mail', with the reason 'over'" in caplog.text


def test_encryption_hides_a_schedule_but_lets_it_be_changed(caplog):
    caplog.set_level(logging.INFO, "fusee.audit")
    engine, api = serving(key=os.urandom(32))

    with engine:
        assert check_schedule(api) == 403
        with_update = api.post("/runs", cart_body("none", update={"name": "add", "value": TEA}))

        assert (with_update.status, api.get("/runs/none").status) == (403, 404)
    assert "sent 'pause'" in caplog.text
    assert "'audit'" not in caplog.text


def test_a_server_without_code_offers_the_same(tmp_path):
    def check(api):
        assert check_schedule(api) == 200
        updated = cart_body("updated", update={"name": "add", "value": TEA})
        assert api.post("/runs", updated).json["result"] == 2
        failed_payment(api, "served")
        assert api.post("/runs/served/retry", {"reason": "fixed"}).json["ordinal"] == 2
        assert events(api, "served") == [("retry", "localhost", "fixed")]

    async def main():
        async with cluster_of(tmp_path, [*WORKFLOWS, payment]) as cluster:
            await mounted(cluster.server.engine, check)

    asyncio.run(main())


@pytest.mark.parametrize("is_client", [False, True])
@with_manual_time
async def test_a_start_and_a_signal_are_stored_while_no_worker_is_there(tmp_path, is_client):
    async with deployed(tmp_path) as site:
        serving_engine = await site.join() if is_client else site.server.engine
        client, later = client_of(serving_engine.api), {"wait_for_worker": "false"}

        started = await client.post("/api/v1/runs", json=cart_body("a"), params=later)
        signalled = await client.post("/api/v1/runs/a/signals/paid", json=True, params=later)
        await site.workers(1, *WORKFLOWS)

        assert (started.json()["ordinal"], signalled.status_code) == (0, 200)
        assert (await in_time(client.get("/api/v1/runs/a/result"))).json()["result"] == "9.90"


def test_a_wrong_method_gets_all_methods_of_its_path(api):
    assert api.send("PATCH", "/schedules/a").headers["Allow"] == "DELETE, GET, HEAD, PUT"


LATER = (datetime.now(UTC) + timedelta(days=400)).isoformat()


@pytest.mark.parametrize(
    ("method", "path", "body", "advice"),
    [
        ("POST", "/runs", cart_body("bad", search={"a b": 1}), "letters, digits"),
        ("POST", "/runs", cart_body("bad", search={"N": 2**70}), "search key 'N'"),
        ("POST", "/runs", cart_body("bad", search={"T": {"time": "2030-01-01T00:00:00"}}), "zone"),
        ("POST", "/runs", cart_body("bad", signal={"name": "a"}, update={"name": "b"}), "not both"),
        ("POST", "/runs/bad/pause", {"reason": "x" * 1001}, "1000"),
        ("DELETE", "/runs/bad?run=1&run=2", None, "given twice"),
        ("POST", "/runs/bad/reset", {}, "`to`"),
        ("PUT", "/schedules/bad", {"when": {}, "workflow": "approval"}, "a calendar is"),
        ("PUT", "/schedules/bad", {"when": {**NEVER, "at": [LATER]}, "workflow": "a"}, "a list"),
        ("PUT", "/schedules/bad", {"when": {"cron": "daily"}, "workflow": "approval"}, "cron"),
        ("PUT", "/schedules/bad", {"when": NEVER, "workflow": "cart"}, "'first' is missing"),
        ("PUT", "/schedules/a@b", {"when": NEVER, "workflow": "approval"}, "has an @"),
        ("PUT", "/limits/mail", {"size": -1}, ">= 0"),
    ],
)
def test_bad_input_changes_nothing_and_gets_advice(api, method, path, body, advice):
    reply = api.send(method, path, json.dumps(body).encode())

    assert reply.status in (400, 422)
    assert advice in reply.json["error"]["message"]
    assert (api.get("/runs/bad").status, api.get("/schedules/bad").status) == (404, 404)
