"""Queues and debounced starts through the HTTP API, and the page of queues."""

from __future__ import annotations

import html
import json
import re

import pytest

from cluster.local.ports import free_ports
from fusee import Engine
from tests.embed.runs.test_debounce import slow
from tests.embed.runs.test_queues import job
from tests.support.web import Client


@pytest.fixture(scope="module")
def api():
    (port,) = free_ports(1)
    address = f"127.0.0.1:{port}"
    with Engine.open(":memory:", workflows=[job, slow], api=address, ui=address):
        yield Client(port)


def test_runs_are_queued_and_their_queue_is_changed_and_shown(api):
    assert api.post("/queues/keyed/pause", {"reason": "INC-1"}).json["queues"][0]["is_paused"]
    for name in "abc":
        body = {"id": name, "workflow": "job", "queue": "keyed", "queue_key": 7, "priority": 2}
        assert api.post("/runs", body).status == 200
    changed = api.send("PUT", "/queues/keyed", json.dumps({"concurrency_per_key": 2}).encode())
    api.post("/queues/keyed/resume")
    api.post("/runs/a/pause")

    (info,) = (one for one in api.get("/queues").json["queues"] if one["name"] == "keyed")
    shown = api.get("/runs/c").json
    pages = Client(api.port, prefix="")
    page = pages.get("/queues").data.decode()

    assert changed.json["queues"][0]["is_changed"]
    assert (info["waiting"], info["running"], info["paused"]) == (1, 2, 1)
    assert (shown["state"], shown["queue"], shown["priority"]) == ("queued", "keyed", 2)
    assert "3 at a time; 2 for each key" in page
    assert "1 paused" in page
    waiting, running = (
        pages.get(html.unescape(url)).data.decode()
        for url in re.findall(r'href="\.(/\?query[^"]*)"', page)
    )
    assert [re.findall(r"run\?id=(\w)", one) for one in (waiting, running)] == [["c"], ["b", "a"]]
    assert api.post("/queues/keyed/reset").json["queues"][0]["concurrency_per_key"] == 1


def test_a_debounced_start_says_whether_it_has_asked_for_a_next_run(api):
    body = {"id": "d", "workflow": "slow", "input": {"text": "t"}}
    api.post("/runs", body)

    assert api.post("/runs", body | {"debounce": "1h"}).json["is_next"]
    assert api.get("/runs/d").json["has_next_start"]


@pytest.mark.parametrize(
    ("fields", "status"),
    [
        ({"queue": "pear"}, 404),
        ({"queue": "one", "priority": 1001}, 400),
        ({"debounce": "1s", "reuse": "reject"}, 400),
        ({"debounce": "1s", "signal": {"name": "go", "value": "end"}}, 400),
    ],
)
def test_a_bad_start_is_refused_and_leaves_no_run(api, fields, status):
    assert api.post("/runs", {"id": "bad", "workflow": "job", **fields}).status == status
    assert api.get("/runs/bad").status == 404
