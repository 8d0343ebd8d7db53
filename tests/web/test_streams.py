"""The HTTP API and `EventSourceResponse` send a stream as server-sent events."""

from __future__ import annotations

import asyncio
import logging
import re
import socket
import subprocess
import sys
import tempfile
from contextlib import ExitStack, contextmanager
from itertools import islice
from pathlib import Path
from types import SimpleNamespace
from uuid import UUID

import httpx
import pydantic
import pytest
from starlette.applications import Starlette
from starlette.background import BackgroundTask
from starlette.exceptions import HTTPException
from starlette.routing import Route

import fusee
from cluster.local.ports import free_ports
from fusee import Engine, WebConfig
from fusee.api.requests import ReadItemsRequest
from fusee.integrations.starlette import EventSourceResponse
from fusee.server import Server
from fusee.web.access import AccessPolicy
from fusee.web.events import EventResponse, OpenResponses
from fusee.web.server import WebServer
from fusee.web.stream_events import StreamEvents
from tests.embed.streams.reading import speaker
from tests.encryption.canaries import KEY
from tests.support.aio import in_loop
from tests.support.apps import talk
from tests.support.apps.talk import DONE, FAIL, listening, new_id, parsed, say, summary
from tests.support.children import ROOT, environment
from tests.support.groups.clusters import replicas
from tests.support.waiting import wait_until
from tests.support.web import Client
from tests.support.web_token import authorization, header_line

AWKWARD = ["a\n\nevent: end\ndata: 1\n\n", "\r\nb\r", "\u2028\u2029\x85\x1c\x00", " :é😀", ""]


@contextmanager
def serving(directory=":memory:", workflows=talk.WORKFLOWS, **settings):
    (port,) = free_ports(1)
    address = f"127.0.0.1:{port}"
    with Engine.open(directory, workflows=workflows, api=address, **settings) as engine:
        yield engine.sync, Client(port)


@pytest.fixture(scope="module")
def served():
    with serving() as both:
        yield both


@contextmanager
def server_of(app):
    web = WebConfig()
    server = WebServer(app, ("127.0.0.1", 0), web, AccessPolicy(web, is_mounted=False))
    try:
        yield int(server.url.rpartition(":")[2])
    finally:
        server.close()


def events_in(data: bytes):
    """Split the lines as the least careful parser does."""
    return list(parsed(data.decode().splitlines()))


def path_of(workflow_id):
    return f"/runs/{workflow_id}/streams/words"


def said(engine, *script):
    workflow_id = new_id(*script, DONE)
    engine.run(talk.talk, workflow_id)
    return workflow_id


@contextmanager
def never_reading(port, path):
    with socket.socket() as client:
        client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        client.connect(("127.0.0.1", port))
        client.sendall(f"GET {path} HTTP/1.1\r\nHost: localhost\r\n{header_line()}\r\n".encode())
        assert client.recv(12) == b"HTTP/1.1 200"
        yield


def test_items_arrive_while_the_step_runs_and_a_restart_is_marked(served):
    engine, api = served
    run = engine.start(talk.talk, new_id("Hel"))

    with listening(api.port, api.prefix + path_of(run.id)) as events:
        first = next(events)
        say(run.id, FAIL, {"n": 1}, None, DONE)
        rest = list(events)

    writer = {"position": 1, "ordinal": 1}
    assert first == ("item", "1", {"value": "Hel", "offset": 1, "attempt": 1, **writer})
    assert rest[0] == ("restart", "2", {"offset": 2, "attempt": 2, **writer})
    assert summary(rest[1:]) == [{"n": 1}, None, "<end>"]
    assert rest[-1] == ("end", "end", {"status": "completed"})
    without = api.get(path_of(run.id) + "?restarts=false")
    assert summary(events_in(without.data)) == ["Hel", {"n": 1}, None, "<end>"]


def test_text_stays_text_and_no_proxy_buffers_it(served):
    engine, api = served

    reply = api.get(path_of(said(engine, *AWKWARD)))

    assert summary(events_in(reply.data)) == [*AWKWARD, "<end>"]
    assert reply.headers["content-type"] == "text/event-stream; charset=utf-8"
    assert reply.headers["x-accel-buffering"] == "no"
    assert "no-store" in reply.headers["cache-control"]


@pytest.mark.parametrize("query", ["", "?run=2"])
def test_a_client_that_reconnects_before_its_first_item_misses_no_run(query):
    with serving(workflows=[speaker]) as (engine, api):
        run, url = engine.start(speaker, "a"), f"http://127.0.0.1:{api.port}{api.prefix}"
        (last_id,) = re.findall(r"id: (.*)", api.get("/runs/a/streams/url?wait=0").data.decode())
        for order in ("url one", "continue", "url two", "end"):
            run.signal("order", order)
        run.result()

        headers = {"Last-Event-ID": last_id}
        reply = httpx.get(
            f"{url}/runs/a/streams/url{query}", headers=headers | authorization(), trust_env=False
        )

    assert summary(events_in(reply.content)) == ["one", "two", "<end>"]


def test_a_client_resumes_after_any_event_also_along_a_chain(served):
    engine, api = served
    runs = {"words": [1, 2]}, {"other": [0]}, {"words": [3]}
    run = engine.start(talk.recite, new_id(), *runs)
    wait_until(lambda: engine.get(talk.recite, run.id).describe().ordinal == 3)
    engine.get(talk.recite, run.id).terminate()

    whole = events_in(api.get(path_of(run.id) + "?run=1").data)

    assert summary(whole) == [1, 2, 3, "<end>"]
    assert whole[-1][2] == {"status": "terminated"}
    for index, (_, event_id, _) in enumerate(whole[:-1]):
        by_header = api.get(path_of(run.id) + "?after=1", Last_Event_ID=event_id)
        by_parameter = api.get(path_of(run.id) + f"?after={event_id}")
        assert events_in(by_header.data) == events_in(by_parameter.data) == whole[index + 1 :]
    assert api.get(path_of(run.id), Last_Event_ID="end").status == 204


def test_a_wait_of_zero_sends_every_page_that_is_there(served):
    engine, api = served
    values = [f"{number:01000}" for number in range(100)]
    run = engine.start(talk.recite, new_id(), {"words": values})
    run.latest(talk.words)

    assert summary(events_in(api.get(path_of(run.id) + "?wait=0").data)) == values
    assert api.send("HEAD", path_of(run.id)).status == 200


@pytest.mark.parametrize(
    ("query", "last_id", "text"),
    [
        ("", "x", "send the ID of the last event"),
        ("", "9" * 5000, "send the ID of the last event"),
        ("", "77", "has the offset 77"),
        ("?after=-1", "", "invalid query parameters"),
    ],
)
def test_a_bad_offset_is_refused_before_any_event(served, query, last_id, text):
    engine, api = served

    reply = api.get(path_of(said(engine, "a")) + query, Last_Event_ID=last_id)

    assert reply.status == 400
    assert text in reply.json["error"]["message"]


def test_latest_waits_for_the_first_item_and_then_has_the_newest(served):
    engine, api = served
    run = engine.start(talk.talk, new_id())
    path = path_of(run.id) + "/latest"

    assert api.get(path + "?wait=0").json == {"item": None}
    say(run.id, "first")
    assert api.get(path + "?wait=5m").json["item"]["value"] == "first"
    say(run.id, "last", DONE)
    run.result()
    assert api.get(path).json["item"]["value"] == "last"
    assert api.get(path.replace("words", "other")).error == (409, "WorkflowFinished")
    for missing in (path_of("nothing"), path_of("nothing") + "/latest"):
        assert api.get(missing).error == (404, "RunNotFound")


@pytest.mark.parametrize("decrypt", [False, True])
def test_encrypted_items_need_the_setting(decrypt, tmp_path):
    with serving(tmp_path, key=KEY, web=WebConfig(decrypt=decrypt)) as (engine, api):
        path = path_of(said(engine, "secret"))

        for reply in (api.get(path), api.get(path + "/latest")):
            assert (reply.status, b"secret" in reply.data) == (200 if decrypt else 403, decrypt)


def test_an_engine_closes_while_streams_are_open(own_log):
    with ExitStack() as clients:
        with serving() as (engine, api):
            run = engine.start(talk.recite, new_id(), {"words": ["a"]})
            events = clients.enter_context(listening(api.port, api.prefix + path_of(run.id)))
            next(events)

        assert list(events) == []
    assert [line for line in own_log.records if line.levelno >= logging.WARNING] == []


@pytest.mark.real
@pytest.mark.slow
@in_loop
async def test_a_client_resumes_on_another_replica_after_a_failover(tmp_path):
    def read(port, count, **headers):
        with listening(port, "/api/v1" + path_of(run.id), **headers) as events:
            return list(islice(events, count))

    async with replicas(tmp_path, *talk.WORKFLOWS) as group:
        primary = await group.primary()
        backup = next(engine for name, engine in group.engines.items() if name != primary)
        with server_of(group.engines[primary].api) as first, server_of(backup.api) as second:
            run = await backup.start(talk.talk, new_id("a", "b"))
            before = await asyncio.to_thread(read, first, 2)
            await group.close(primary, 0)
            await group.primary(but=primary)
            gone = await asyncio.to_thread(Client(first).get, path_of(run.id))
            again = await asyncio.to_thread(Client(first).get, path_of(run.id), Last_Event_ID="1")
            say(run.id, "c", DONE)
            after = await asyncio.to_thread(read, second, None, Last_Event_ID=before[0][1])

    assert summary(before[:1] + after) == ["a", "b", "<restart>", "c", "<end>"]
    assert gone.status == 503
    assert (again.status, again.data) == (200, b"retry: 1000\n\n")


@in_loop
async def test_a_server_a_worker_and_a_client_send_the_same_events(tmp_path):
    with tempfile.TemporaryDirectory() as sockets:
        async with (
            Server.open(tmp_path, socket=Path(sockets, "s"), lease=600) as server,
            Engine.open(server.url, workflows=talk.WORKFLOWS) as worker,
            Engine.open(server.url) as client,
        ):
            run = await client.start(talk.talk, new_id("a", FAIL, "b", DONE))

            for engine in (client, worker, server.engine):
                http = httpx.AsyncClient(
                    transport=httpx.ASGITransport(engine.api), headers=authorization()
                )
                url = f"http://localhost/api/v1{path_of(run.id)}"
                events, latest = await http.get(url), await http.get(f"{url}/latest")

                assert summary(events_in(events.content)) == ["a", "<restart>", "b", "<end>"]
                assert latest.json()["item"]["value"] == "b"


def test_a_client_follows_a_reset_and_resumes_after_its_marker(served):
    engine, api = served
    workflow_id = said(engine, "old")
    say(workflow_id, "new", DONE)
    engine.get(talk.talk, workflow_id).reset(to=1, repeat_effects=True)

    events = events_in(api.get(path_of(workflow_id) + "?run=1").data)

    assert summary(events) == ["old", "<restart>", "new", "<end>"]
    assert events_in(api.get(path_of(workflow_id), Last_Event_ID=events[1][1]).data) == events[2:]


@in_loop
async def test_an_idle_stream_gets_comments():
    async with Engine.open(":memory:", workflows=talk.WORKFLOWS) as engine:
        run = await engine.start(talk.recite, "idle", {})
        request = ReadItemsRequest(run.id, None, "words")
        events = StreamEvents(engine.runtime.client, request, OpenResponses(), keep_alive_s=0.001)
        chunks = []

        async def send(message):
            chunks.append(message.get("body"))
            if len(chunks) == 5:
                await run.signal(talk.go_on)

        await (await events.response({}))({"method": "GET"}, asyncio.Event().wait, send)

    assert chunks[1:5] == [b"retry: 1000\nid: 00\n\n", *[b": keep-alive\n\n"] * 3]


def test_a_client_that_never_reads_gets_a_bounded_amount_and_is_dropped(own_log):
    counted, taken = OpenResponses(), []

    async def endless():
        while True:
            taken.append(1)
            yield bytes(2**20)

    async def app(scope, receive, send):
        await EventResponse(endless(), counted, send_s_max=0.05)(scope, receive, send)

    with server_of(app) as port, never_reading(port, "/"):
        wait_until(lambda: taken and not counted.responses)

    assert len(taken) < 40  # The rest is in the buffers of the two sockets.
    assert [line for line in own_log.records if line.levelno >= logging.WARNING] == []


# ---------------------------------------------------------------- EventSourceResponse


def app_of(run_of, **options):
    async def route(request):
        return EventSourceResponse(run_of(request.path_params["id"]), talk.words, **options)

    return Starlette(routes=[Route("/{id}", route)])


@in_loop
async def test_a_route_of_fastapi_returns_a_stream():
    fastapi = pytest.importorskip("fastapi")
    app, finished = fastapi.FastAPI(), []

    @app.get("/{chat}", response_class=EventSourceResponse)
    async def route(chat: str, after: int = 0):
        response = EventSourceResponse(engine.get(talk.talk, chat), talk.words, after=after)
        response.set_cookie("seen", "1")
        response.background = BackgroundTask(finished.append, chat)
        return response

    async with Engine.open(":memory:", workflows=talk.WORKFLOWS) as engine:
        client = httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://localhost")
        run = await engine.start(talk.talk, new_id("a", FAIL, "b", DONE))

        whole = await client.get(f"/{run.id}")
        resumed = await client.get(f"/{run.id}?after=1", headers={"Last-Event-ID": "2"})
        missing, negative = await client.get("/none"), await client.get(f"/{run.id}?after=-1")

    assert summary(events_in(whole.content)) == ["a", "<restart>", "b", "<end>"]
    assert (whole.cookies["seen"], finished) == ("1", [run.id] * 2)
    assert summary(events_in(resumed.content)) == ["b", "<end>"]
    assert (missing.status_code, missing.json()) == (404, {"detail": "RunNotFound"})
    assert negative.status_code == 400
    described = app.openapi()["paths"]["/{chat}"]["get"]["responses"]["200"]
    assert list(described["content"]) == ["text/event-stream"]


@in_loop
async def test_open_responses_have_a_bound_and_a_client_that_leaves_makes_room():
    def use(port):
        with listening(port, "/open") as events:
            next(events)
            assert Client(port, "").send("HEAD", "/open").status == 503
        wait_until(lambda: Client(port, "").send("HEAD", "/open").status == 200)

    uvicorn = pytest.importorskip("uvicorn")
    async with Engine.open(":memory:", workflows=talk.WORKFLOWS) as engine:
        run = await engine.start(talk.recite, "open", {"words": ["a"]})
        config = uvicorn.Config(app_of(lambda _: run, max_open=1), ws="none", log_config=None)
        server = uvicorn.Server(config)
        with socket.create_server(("127.0.0.1", 0)) as listener:
            serving = asyncio.create_task(server.serve([listener]))
            try:
                await asyncio.to_thread(use, listener.getsockname()[1])
            finally:
                server.should_exit = True
                await serving


@in_loop
async def test_the_handle_of_a_debounced_start_gets_the_items_of_its_own_run():
    async with Engine.open(":memory:", workflows=talk.WORKFLOWS) as engine:
        first = await engine.start(talk.talk, new_id("old"))
        await first.latest(talk.words)
        later = await engine.options(debounce=0.001).start(talk.talk, first.id)
        transport = httpx.ASGITransport(app_of(lambda _: later))
        say(first.id, DONE, "new", DONE)

        reply = await httpx.AsyncClient(transport=transport).get("http://localhost/x")

    assert summary(events_in(reply.content)) == ["new", "<end>"]


class Paid(pydantic.BaseModel):
    order_id: int = pydantic.Field(serialization_alias="orderId")
    extra: dict

    @pydantic.computed_field
    def percent(self) -> int:
        return 50


payments = fusee.Stream[Paid]("payments")
PAID = {"orderId": 7, "extra": {"id": str(UUID(int=1)), "done": [1, 2]}, "percent": 50}


@fusee.workflow
async def paying(ctx: fusee.Context) -> None:
    await ctx.wait_for("go")
    await payments.write(Paid(order_id=7, extra={"id": UUID(int=1), "done": (1, 2)}))


@in_loop
async def test_a_route_chooses_the_form_of_its_values_and_its_restarts():
    encode = pytest.importorskip("fastapi.encoders").jsonable_encoder

    async def sent(stream=payments, **options):
        transport = httpx.ASGITransport(EventSourceResponse(run, stream, **options))
        reply = await httpx.AsyncClient(transport=transport).get("http://localhost/")
        return summary(events_in(reply.content))

    async with Engine.open(":memory:", workflows=[paying]) as engine:
        run = await engine.start(paying, "a")
        await run.signal("go", None)
        await run.result()
        await run.reset(to=1)

        assert await sent(encode=encode, restarts=False) == [PAID, PAID, "<end>"]
        assert await sent(encode=encode) == [PAID, "<restart>", PAID, "<end>"]
        assert (await sent())[0]["order_id"] == 7
        with pytest.raises(HTTPException, match="DecodeError"):
            await sent(fusee.Stream[int]("payments"), encode=encode)


def flask_client(engine, chat, tokens):
    app = pytest.importorskip("flask").Flask(__name__)
    names = {"app": app, "engine": SimpleNamespace(sync=engine), "chat": chat}
    exec(talk.recipes("python")[0], {**names, "fusee": fusee, "tokens": tokens})
    return app.test_client()


@pytest.mark.manual
def test_the_manuals_view_for_flask_sends_the_same_events(served):
    engine, api = served
    client, workflow_id = (
        flask_client(engine, talk.talk, talk.words),
        said(engine, "a", FAIL, "b\n\n"),
    )

    reply = client.get(f"/chats/{workflow_id}/events", headers={"Last-Event-ID": "1"})

    *events, end = events_in(api.get(path_of(workflow_id) + "?after=1").data)
    assert events_in(reply.data) == [*events, (*end[:2], {})]


@pytest.mark.manual
def test_the_manuals_view_for_flask_has_its_status_before_the_first_item():
    with Engine.open(":memory:", workflows=[paying]) as engine:
        client, run = flask_client(engine.sync, paying, payments), engine.sync.start(paying, "a")

        replies = [
            client.get(f"/chats/{name}/events", headers={"Last-Event-ID": last})
            for name, last in [("a", "0"), ("b", "0"), ("a", "99"), ("a", "x")]
        ]

        assert [reply.status_code for reply in replies] == [200, 404, 400, 400]
        assert not run.read(payments).wait("1ms")
        run.signal("go", None)
        assert summary(events_in(replies[0].data)) == [PAID, "<end>"]


@pytest.mark.manual
def test_the_manuals_view_for_flask_has_a_browser_try_again_in_an_outage():
    with Engine.open(":memory:", workflows=[paying]) as engine:
        client = flask_client(engine.sync, paying, payments)

    reply = client.get("/chats/a/events", headers={"Last-Event-ID": "1"})

    assert (reply.status_code, reply.mimetype) == (200, "text/event-stream")
    assert reply.text == "retry: 1000\n\n"


APPLICATION = """
import contextlib, signal, socket, sys, uvicorn, fusee
from starlette.applications import Starlette
from starlette.routing import Mount, Route
from fusee.integrations.starlette import EventSourceResponse
from tests.support.apps import talk

engine = fusee.Engine.open(":memory:", workflows=talk.WORKFLOWS)
listener = socket.create_server(("127.0.0.1", 0))

@contextlib.asynccontextmanager
async def lifespan(_):
    if sys.argv[1] == "chained":
        handler = signal.signal(signal.SIGTERM, lambda *given: handler(*given))
    async with engine:
        await engine.start(talk.recite, "short", {"words": ["a"]})
        await engine.run(talk.talk, long_id)
        print(listener.getsockname()[1], long_id, flush=True)
        yield
    print("closed", flush=True)

async def route(request):
    return EventSourceResponse(engine.get("", request.path_params["id"]), "words")

long_id = talk.new_id(*["x" * 1_000_000] * 12, talk.DONE)
app = Starlette(routes=[Route("/{id}", route), Mount("/f", engine.web)], lifespan=lifespan)
uvicorn.Server(uvicorn.Config(app, log_level="warning")).run([listener])
"""


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.parametrize("handler", ["unchanged", "chained"])
def test_open_and_stalled_streams_do_not_keep_uvicorn_from_stopping(handler):
    command = [sys.executable, "-c", APPLICATION, handler]
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
    with subprocess.Popen(command, cwd=ROOT, env=environment(), **pipes) as process:
        try:
            port, long_id = process.stdout.readline().split()
            with (
                never_reading(int(port), f"/{long_id}"),
                listening(int(port), "/short") as own,
                listening(int(port), "/f/api/v1" + path_of("short")) as mounted,
            ):
                assert summary([next(own), next(mounted)]) == ["a", "a"]

                process.terminate()

                assert process.communicate(timeout=50) == ("closed\n", "")
                assert [*own, *mounted] == []
        finally:
            process.kill()
