"""The bulk routes of the HTTP API, and the jobs that execute them."""

from __future__ import annotations

import asyncio

import pytest

from fusee import Engine, NoQuorum, Overloaded, WebConfig
from fusee.client import bulk
from fusee.engine.reports.list_types import ListRequest
from fusee.web import bulk_jobs
from tests.embed.runs.test_bulk import inbox, started
from tests.support.aio import in_loop
from tests.support.waiting import wait_until
from tests.support.web import served_api
from tests.web.test_roles import SECRET, actors, bearer

CARTS = {"query": "workflow = 'cart'"}


def finished(api, path, body, **headers):
    """Repeat a request with its key until its call has finished, as a client should."""
    headers = {"Idempotency_Key": path, **headers}
    return wait_until(
        lambda: api.post(f"/bulk/{path}?wait=0", body, **headers).json,
        lambda answer: answer["is_finished"],
    )


def test_each_route_acts_on_the_runs_of_a_query_or_a_list():
    with served_api() as api:
        for name in "abcd":
            api.start_cart(name)

        assert finished(api, "pause", CARTS | {"reason": "INC-1"})["done"] == 4
        assert finished(api, "resume", CARTS)["done"] == 4
        assert finished(api, "signals/paid", {"runs": [{"id": "a"}], "value": False})["done"] == 1
        assert api.get("/runs/a/result").json["status"] == "failed"
        assert finished(api, "retry", CARTS)["done"] == 1
        assert finished(api, "cancel", {"runs": [{"id": "b", "run": 1}]})["done"] == 1
        assert finished(api, "terminate", {"query": "id = 'c'"})["done"] == 1
        deleted = finished(api, "delete", {"runs": [{"id": "c"}, {"id": "d"}]})

        assert (deleted["total"], deleted["done"], deleted["failed"]) == (2, 1, 1)
        assert [(one["id"], "is open" in one["message"]) for one in deleted["failures"]] == [
            ("d", True)
        ]
        assert [(verb, why) for verb, _, why in actors(api, "d")] == [
            ("pause", "INC-1"),
            ("resume", ""),
        ]


def test_a_request_that_is_repeated_in_another_process_signals_no_run_twice(tmp_path):
    for _ in range(2):
        with served_api(tmp_path) as api:
            api.start_cart("a")

            answer = finished(api, "signals/note", CARTS | {"value": 1})

            assert answer["done"] == 1
            assert "a/1 is not waiting for signal 'note'" in answer["warning"]
            assert api.get("/runs/a").json["unread_signals"] == {"note": 1}


def test_a_repeated_pause_does_not_undo_a_later_resume():
    with served_api() as api:
        api.start_cart("a")
        finished(api, "pause", CARTS)
        api.post("/runs/a/resume")

        assert finished(api, "pause", CARTS)["done"] == 1

        assert not api.get("/runs/a").json["paused"]


def test_a_signal_records_its_sender_and_a_query_needs_the_role_read(tmp_path):
    tokens = tmp_path / "tokens"
    tokens.write_text(f"{SECRET}all\n[named]\nname=shop roles=call token={SECRET}call")
    with served_api(web=WebConfig(token_file=tokens)) as api:
        api.start_cart("a", **bearer("call"))

        refused = api.post("/bulk/signals/note", CARTS, **bearer("call"))
        finished(api, "signals/note", {"runs": [{"id": "a"}], "reason": "why"}, **bearer("call"))

        assert refused.error == (403, "AccessDenied")
        assert actors(api, "a", **bearer("all")) == [("signal", "shop", "why")]


def test_a_body_that_names_no_runs_or_all_by_accident_is_refused():
    with served_api() as api:
        api.start_cart("a")

        for body in ({}, {"query": ""}, {"query": "x ="}, CARTS | {"runs": []}, {"runs": ["a"]}):
            assert api.post("/bulk/terminate", body).status == 400, body

        assert api.get("/runs/a").json["status"] == "running"


class Unreliable:
    """Passes so many requests to an engine, and then waits for `outage`, which is raised."""

    def __init__(self, engine, count):
        self.client, self.count = engine.runtime.client, count
        self.outage = asyncio.get_running_loop().create_future()

    async def call(self, request):
        self.count -= request.changes
        if self.count < 0:
            raise await asyncio.shield(self.outage)
        return await self.client.call(request)


@in_loop
async def test_a_job_reports_its_progress_and_what_has_interrupted_it():
    async with Engine.open(":memory:", workflows=[inbox]) as engine:
        await started(engine, bulk.REQUESTS_MAX + 10)
        caller, template = Unreliable(engine, bulk.REQUESTS_MAX + 3), bulk.control("pause", "", "k")
        job = await bulk_jobs.BulkJobs().select("k", caller, template, ListRequest("run > 0"))

        job.begin(caller, template)
        while job.result.done < bulk.REQUESTS_MAX:
            await job.wait(0.01)
        assert job.is_running
        caller.outage.set_result(NoQuorum("no primary"))
        await job.wait(300)

        assert (job.is_finished, job.is_interrupted, type(job.error)) == (False, True, NoQuorum)
        assert job.result.done == bulk.REQUESTS_MAX + 3


@in_loop
async def test_the_oldest_idle_jobs_make_room_and_running_ones_do_not():
    async with Engine.open(":memory:", workflows=[inbox]) as engine:
        jobs, caller, template = bulk_jobs.BulkJobs(), Unreliable(engine, 0), bulk.delete()
        one = bulk.selection_of([bulk.RunRef("a", 1)])
        await jobs.select("idle", caller, template, one)
        for key in range(bulk_jobs.JOBS_MAX):
            (await jobs.select(key, caller, template, one)).begin(caller, template)

        assert jobs.find("idle") is None
        with pytest.raises(Overloaded, match="too many bulk calls"):
            await jobs.select("more", caller, template, one)
        for key in range(bulk_jobs.JOBS_MAX):
            jobs.find(key).stop()
            await jobs.find(key).wait(300)
        assert jobs.find(0).is_interrupted


def test_a_reset_to_a_new_id_is_made_once_for_its_key():
    with served_api() as api:
        api.start_cart("a")
        body = {"to": 1, "new_id": "b"}

        replies = [api.post("/runs/a/reset", body, Idempotency_Key=key) for key in "kkl"]

        assert [reply.status for reply in replies] == [200, 200, 409]
        assert api.get("/runs/b").json["forked_from"] == "a"
        assert api.get("/runs/a").json["status"] == "running"
