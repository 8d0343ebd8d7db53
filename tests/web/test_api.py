"""The routes of the HTTP API, on a real server."""

from __future__ import annotations

import asyncio
import json
import os
import queue
import threading
from urllib.parse import quote

import pytest
import uvicorn
from msgspec.structs import replace
from starlette.applications import Starlette
from starlette.routing import Mount

from cluster.local.ports import free_ports
from fusee import Completion, Context, Engine, WebConfig, workflow
from fusee.base.checksum import shard_of
from fusee.base.limits import PAYLOAD_BYTES_MAX, SHARD_COUNT, WEB_BODY_BYTES_MAX
from fusee.record.completion_token import parse_token
from tests.across_workers.cluster import cluster_of
from tests.support.groups.clusters import replicas
from tests.support.waiting import until, wait_until
from tests.support.web import TEA, WORKFLOWS, Client, completion_urls, run_path, served_api

CART = "/runs/cart-1"


@pytest.fixture(scope="module")
def api():
    with served_api() as client:
        yield client


@pytest.fixture
def cart(api, request):
    """The path of a new, open run."""
    assert api.start_cart(request.node.name[:200]).status == 200
    return run_path(request.node.name[:200])


def test_a_run_is_started_updated_queried_signalled_and_awaited(api):
    started = api.start_cart()
    assert started.json == {"id": "cart-1", "ordinal": 1, "started": True, "input_differs": False}
    assert api.post(f"{CART}/updates/add", {"sku": "jam", "price": 2.5}).json == {"result": 2}
    assert api.post(f"{CART}/queries/contents").json["result"][0] == TEA
    assert api.get(f"{CART}/result?wait=0").json["status"] == "running"
    assert api.get(CART).json["pending"][0]["name"] == "paid"

    assert api.post(f"{CART}/signals/paid", True).status == 200

    done = {"status": "completed", "result": "12.40", "error": None}
    assert api.get(f"{CART}/result?wait=2%20min").json == done
    assert api.get(f"{CART}/result?wait=0&run=1").json == done
    assert api.start_cart().error == (409, "AlreadyFinished")
    assert '"reuse": "allow"' in api.start_cart().json["error"]["message"]


@pytest.mark.parametrize(
    ("route", "body", "status", "error"),
    [
        ("signals/paid", False, "failed", ["LookupError", "the payment was declined"]),
        ("cancel", {"reason": "too slow"}, "cancelled", ["WorkflowCancelled", "too slow"]),
        ("terminate", None, "terminated", ["WorkflowTerminated", ""]),
    ],
)
def test_the_result_says_how_a_run_ended(api, cart, route, body, status, error):
    assert api.post(f"{cart}/{route}", body, Idempotency_Key="once").status == 200

    ended = api.get(f"{cart}/result?wait=300").json

    assert (ended["status"], list(ended["error"].values())) == (status, error)
    assert api.post(f"{cart}/{route}", body, Idempotency_Key="once").status == 200
    assert api.post(f"{cart}/{route}", body).error == (409, "WorkflowFinished")


def test_a_request_with_the_same_key_takes_effect_once(api):
    first = api.start_cart("once")
    key = first.headers["Idempotency-Key"]

    assert api.start_cart("once", Idempotency_Key=f'"{key}"').json == first.json
    assert api.start_cart("once").error == (409, "AlreadyRunning")
    for _ in range(2):
        assert api.post("/runs/once/updates/add", TEA, Idempotency_Key="a").json == {"result": 2}
    assert api.post("/runs/once/signals/s", 1, Idempotency_Key="b").json["input_differs"] is False
    assert api.post("/runs/once/signals/s", 2, Idempotency_Key="b").error == (400, "ValueError")
    assert api.get("/runs/once").json["unread_signals"] == {"s": 1}


def test_an_update_that_outlasts_the_wait_is_awaited_again_with_its_key(api, cart):
    late = api.post(f"{cart}/updates/check-out?wait=50ms")
    assert late.error == (504, "OutcomeUnknown")

    api.post(f"{cart}/updates/add", TEA)  # Updates are accepted in order.
    api.post(f"{cart}/signals/paid", True)

    again = api.post(f"{cart}/updates/check-out", Idempotency_Key=late.headers["Idempotency-Key"])
    assert again.json == {"result": True}


@pytest.mark.parametrize("workflow_id", ["a/result", "50%2F ?#+", "größe/日本", "<b>\n"])
def test_an_id_may_hold_any_character(api, workflow_id):
    assert api.start_cart(workflow_id).status == 200

    assert api.get(run_path(workflow_id)).json["id"] == workflow_id


def test_a_list_is_filtered_and_paged(api):
    for number in range(3):
        api.start_cart(f"listed-{number}")
    path = "/runs?limit=2&query=" + quote("id STARTS WITH 'listed-'")

    first = api.get(f"{path}&cursor=").json
    second = api.get(f"{path}&cursor={quote(first['cursor'])}").json

    assert [run["id"][-1] for run in first["runs"] + second["runs"]] == ["2", "1", "0"]
    assert second["cursor"] is None


def test_a_listed_run_has_its_state(api):
    api.start_cart("idle")
    path = "/runs?query=" + quote("id = 'idle' AND state = 'waiting'")

    runs = wait_until(lambda: api.get(path).json["runs"])

    shown = {name: runs[0][name] for name in ("state", "attempt", "error", "has_later_run")}
    assert shown == {"state": "waiting", "attempt": None, "error": None, "has_later_run": False}
    assert api.get("/runs/idle").json["state"] == "waiting"


def test_a_start_takes_a_timeout_and_a_memo(api):
    body = {"id": "brief", "workflow": "cart", "input": {"first": TEA}}
    api.post("/runs", {**body, "timeout": "1ms", "memo": {"by": "web"}})

    assert api.get("/runs/brief/result?wait=300").json["status"] == "timed_out"
    assert api.get("/runs/brief").json["memo"] == {"by": "web"}


def start(**fields):
    return json.dumps({"id": "bad", "workflow": "cart", "input": {"first": TEA}, **fields})


@pytest.mark.parametrize(
    ("method", "path", "data", "status", "hint"),
    [
        ("POST", "/runs", "{'id': 1}", 400, "double quotes"),
        ("POST", "/runs", b"\xff\xfe", 400, "UTF-8"),
        ("POST", "/runs", "", 400, "missing required field `id`"),
        ("POST", "/runs", start(imput={}), 400, "its fields are: id, workflow, "),
        ("POST", "/runs", start(id=" "), 400, "workflow ID"),
        ("POST", "/runs", start(timeout="soon"), 400, "soon"),
        ("POST", "/runs", start(delay=1e300), 400, ""),
        ("POST", "/runs", start(workflow="kart"), 404, "cart"),
        ("POST", "/runs", start(input={"first": {"sku": 1}}), 422, "sku"),
        ("POST", "/runs", start(input=None), 422, "'first' is missing"),
        ("POST", "/runs", "[" * 66 + "]" * 66, 400, "nested"),
        ("POST", "/runs", "[" * 100_000, 400, "nested"),
        ("POST", "{run}/signals/paid", '"\\ud800"', 400, "not JSON"),
        ("POST", "{run}/signals/paid", '"' + "x" * (4 << 20) + '"', 413, "limit"),
        ("POST", "{run}/updates/add", '{"sku": "a", "price": 0}', 422, "must be positive"),
        ("POST", "{run}/updates/add", "7", 422, "add"),
        ("POST", "{run}/queries/contens", "", 404, "contents"),
        ("GET", "/runs/nowhere", None, 404, "nowhere"),
        ("GET", "/runs/nowhere/result", None, 404, "nowhere"),
        ("GET", "/runs/%ff", None, 400, "UTF-8"),
        ("GET", "/runs/a/b/c", None, 404, "%2F"),
        ("GET", "{run}?run=0", None, 400, ">= 1"),
        ("GET", "{run}/result?timeout=1", None, 400, "this route takes: run, wait"),
        ("GET", "{run}/result?wait=1d", None, 400, "ask again"),
        ("GET", "/runs?query=status%3D", None, 400, ""),
        ("GET", "/runs?cursor=x", None, 400, "cursor"),
        ("DELETE", "{run}", '{"reason": "INC-42"}', 400, "parameters are: "),
        ("DELETE", "/schedules/nightly", '{"reason": "INC-42"}', 400, "takes no body"),
        ("GET", "/runs", '{"query": "id = 7"}', 400, "takes no body"),
        ("PATCH", "{run}", None, 405, "openapi.json"),
        ("POST", "/completions/forged", "1", 404, "token"),
    ],
    ids=lambda value: str(value)[:24],
)
def test_bad_input_gets_a_status_and_advice(api, cart, method, path, data, status, hint):
    reply = api.send(method, path.replace("{run}", cart), data)

    assert reply.status == status
    assert hint in reply.json["error"]["message"]
    assert api.get("/runs/bad").status == 404


def test_a_start_may_have_the_largest_payload(api):
    first = {"sku": "x" * (PAYLOAD_BYTES_MAX - 100), "price": "1"}

    reply = api.post("/runs", {"id": "large", "workflow": "cart", "input": {"first": first}})

    assert reply.status == 200


def test_a_body_over_the_limit_is_refused_before_it_is_read(api):
    reply = api.send("POST", "/runs", Content_Length=str(WEB_BODY_BYTES_MAX + 1))

    assert reply.status == 413


def test_a_body_may_have_a_byte_order_mark_and_any_content_type(api):
    data = start(id="saved").encode("utf-8-sig") + b"\r\n"

    assert api.send("POST", "/runs", data, Content_Type="text/plain").status == 200


def test_the_url_of_a_completion_needs_no_other_credential(tmp_path):
    (tmp_path / "tokens").write_text("t" * 32)
    operator = {"Authorization": "Bearer " + "t" * 32}
    with served_api(web=WebConfig(token_file=tmp_path / "tokens")) as api:
        paths = []
        for name in ("approved", "refused"):
            api.post("/runs", {"id": name, "workflow": "approval"}, **operator)
            url = completion_urls.get(timeout=300)
            paths.append(url.removeprefix(f"http://127.0.0.1:{api.port}{api.prefix}"))

        assert api.post(f"{paths[0]}/heartbeat", {"done": 0.5}).status == 200
        assert api.post(paths[0], {"sku": 1}).error == (422, "DecodeError")
        assert [api.post(paths[0], TEA).status for _ in range(2)] == [200, 200]
        assert api.post(paths[0], {**TEA, "sku": "jam"}).error == (409, "CompletionClosed")
        assert api.post(f"{paths[1]}/fail", {"message": "no budget"}).status == 200

        assert api.get("/runs/approved/result", **operator).json["result"] == TEA
        refused = api.get("/runs/refused/result", **operator).json["error"]
        assert refused == {"type": "CompletionFailed", "message": "no budget"}
        assert api.get("/completions/../runs").status in (401, 404)


completion_tokens = queue.Queue()


async def hand_out(completion: Completion[dict[str, str]]) -> None:
    completion_tokens.put(completion.token)


@workflow
async def asks(ctx: Context) -> dict[str, str]:
    return await ctx.await_completion("answer", dict[str, str], hand_out)


def check_tokens_come_before_bodies(api):
    api.post("/runs", {"id": "asks", "workflow": "asks"})
    token = completion_tokens.get(timeout=300)
    forged = replace(parse_token(token), mac=bytes(16)).text()

    for route in ("", "/fail", "/heartbeat"):
        answers = [
            api.send("POST", f"/completions/{one}{route}", b"[no JSON").error
            for one in ("fct_x", forged, token)
        ]
        assert answers == [*[(404, "CompletionNotFound")] * 2, (400, "ValueError")]
    assert api.post(f"/completions/{token}", TEA).status == 200


def test_a_body_is_parsed_only_for_the_holder_of_a_token():
    async def main():
        async with Engine.open(":memory:", workflows=[asks], key=os.urandom(32)) as engine:
            await mounted(engine, check_tokens_come_before_bodies)

    asyncio.run(main())


def test_a_backup_and_a_worker_have_a_token_checked_by_the_owner_of_its_run(tmp_path):
    async def main():
        async with replicas(tmp_path, asks) as group:
            await group.until_connected()
            primary = await group.primary()
            backup = next(engine for name, engine in group.engines.items() if name != primary)
            await mounted(backup, check_tokens_come_before_bodies)
        async with cluster_of(tmp_path / "server", [asks], key=os.urandom(32)) as cluster:
            owns_run = shard_of("asks", SHARD_COUNT) in cluster.sessions[0].leases
            await mounted(cluster.workers[int(owns_run)], check_tokens_come_before_bodies)

    asyncio.run(main())


@pytest.mark.parametrize("decrypt", [False, True])
def test_encrypted_values_leave_only_if_the_setting_allows_it(tmp_path, decrypt):
    with served_api(tmp_path / "data", key=os.urandom(32), web=WebConfig(decrypt=decrypt)) as api:
        assert api.send("POST", "/runs", start(id="cart-1", memo={"sku": "tea"})).status == 200
        replies = [api.post(f"{CART}/queries/contents"), api.get(CART)]
        assert api.post(f"{CART}/signals/paid", True).status == 200
        result = api.get(f"{CART}/result")

    assert [b"tea" in reply.data for reply in replies] == [decrypt, decrypt]
    assert replies[1].status == 200
    assert (b"9.90" in result.data, b"web.decrypt" in result.data) == (decrypt, not decrypt)


async def mounted(engine, check):
    """Serve an application that mounts the API, and call `check(client)` in a thread."""
    (port,) = free_ports(1)
    app = Starlette(routes=[Mount("/tools/fusee", engine.api)])
    server = uvicorn.Server(uvicorn.Config(app, port=port, log_config=None, ws="none"))
    thread = threading.Thread(target=asyncio.run, args=(server.serve(),))
    thread.start()
    try:
        await until(lambda: server.started, every_s=0.01)
        await asyncio.to_thread(check, Client(port, "/tools/fusee/api/v1"))
    finally:
        server.should_exit = True
        await asyncio.to_thread(thread.join)


def test_a_mounted_api_says_that_its_engine_is_not_open():
    def check(api):
        reply = api.get("/runs")
        assert (reply.error, reply.headers["Retry-After"]) == ((503, "EngineStopped"), "1")
        assert api.get("/openapi.json").json["servers"] == [{"url": "/tools/fusee/api/v1"}]

    asyncio.run(mounted(Engine.open(":memory:", workflows=WORKFLOWS), check))


def test_a_backup_serves_the_api_across_a_failover(tmp_path):
    async def main():
        async with replicas(tmp_path, *WORKFLOWS) as group:
            await group.until_connected()
            primary, loop = await group.primary(), asyncio.get_running_loop()
            backup = next(engine for name, engine in group.engines.items() if name != primary)

            def check(api):
                path = run_path("eu/cart-1")
                assert api.start_cart("eu/cart-1").status == 200
                assert api.get(f"{path}/result?wait=0").json["status"] == "running"
                loop.call_soon_threadsafe(group.kill, primary)
                assert api.post(f"{path}/updates/add", TEA).json == {"result": 2}
                assert api.post(f"{path}/signals/paid", True).status == 200
                assert api.get(f"{path}/result?wait=300").json["result"] == "19.80"

            await mounted(backup, check)

    asyncio.run(main())
