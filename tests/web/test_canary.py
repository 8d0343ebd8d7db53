"""No encrypted value appears in an answer of the HTTP API or the web UI without `web.decrypt`.

With that setting, the same requests must find the canaries, which proves that they are the right
ones.
"""

from __future__ import annotations

import asyncio
import html
from urllib.parse import urlencode

import pytest

from cluster.local.ports import free_ports
from fusee import Engine, WebConfig
from tests.encryption.canaries import KEY, WORKFLOWS, canaries_in, exercise
from tests.support.aio import in_loop
from tests.support.web import Client, run_path


def canaries_in_replies(replies) -> set[str]:
    assert [reply.data for reply in replies if reply.status >= 500] == []
    return canaries_in("".join(html.unescape(reply.data.decode()) for reply in replies))


def read_api(api: Client, runs) -> set[str]:
    replies = [api.get("/runs")]
    for run in runs:
        path, ordinal = run_path(run["id"]), run["ordinal"]
        replies += [
            api.get(f"{path}?run={ordinal}"),
            api.get(f"{path}/result?run={ordinal}&wait=0"),
            api.post(f"{path}/queries/peek?run={ordinal}", ""),
        ]
    replies += [
        api.post("/runs/waiter/updates/change", v) for v in ("", "fail", "refuse rejection")
    ]
    return canaries_in_replies(replies)


def read_ui(ui: Client, runs) -> set[str]:
    paths = [
        "/",
        "/overview",
        "/schedules",
        "/schedule?name=daily",
        "/limits",
        "/queues",
        "/cluster",
    ]
    for run in runs:
        named = urlencode({"id": run["id"], "run": run["ordinal"]})
        paths += [f"/run?{named}", f"/action?{named}&do=retry", f"/action?{named}&do=reset&to=1"]
    return canaries_in_replies([ui.get(path) for path in paths])


def read_all(port: int) -> tuple[set[str], set[str]]:
    api = Client(port)
    runs = api.get("/runs").json["runs"]
    runs += api.get("/runs?" + urlencode({"query": "workflow = 'fusee.schedule'"})).json["runs"]
    return read_api(api, runs), read_ui(Client(port, prefix=""), runs)


@pytest.mark.slow
@pytest.mark.parametrize("decrypt", [False, True])
@in_loop
async def test_encrypted_values_are_shown_only_if_the_setting_allows_it(decrypt, tmp_path):
    (port,) = free_ports(1)
    address, web = f"127.0.0.1:{port}", WebConfig(decrypt=decrypt, actions=True)

    async with Engine.open(
        tmp_path, workflows=WORKFLOWS, key=KEY, api=address, ui=address, web=web
    ) as engine:
        await exercise(engine)
        in_api, in_ui = await asyncio.to_thread(read_all, port)

    if decrypt:
        in_both = {"result", "memo", "status", "run-error", "held-error", "cancel-reason"}
        assert in_api >= in_both | {"query-answer", "update-result", "update-error", "rejection"}
        assert in_ui >= in_both | {"input", "step-input", "step-error", "schedule-note"}
    else:
        assert in_api == in_ui == set()
