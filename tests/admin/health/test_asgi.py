"""The health endpoints, mounted in a user's ASGI application."""

from __future__ import annotations

import asyncio
import socket
from typing import Any

import pytest

from fusee import Engine
from fusee.admin.health.asgi import HealthApp
from fusee.admin.health.checks import EngineStage, Vitals
from tests.support.aio import in_loop
from tests.support.groups.probes import ask, until_code


async def called(app: HealthApp, **scope: Any) -> list[Any]:
    sent: list[Any] = []

    async def send(message: Any) -> None:
        sent.append(message)

    async def receive() -> Any:
        raise AssertionError("nothing of a request's body is read")

    whole = {"type": "http", "method": "GET", "path": "/health/livez", "query_string": b""}
    await app(whole | scope, receive, send)
    return sent


@pytest.fixture
def app() -> HealthApp:
    return HealthApp(
        lambda: Vitals(stage=EngineStage.OPEN, leads=True, has_quorum=True, lag_ms=0.0)
    )


@in_loop
async def test_get_head_options_and_nothing_else_is_answered(app):
    start, body = await called(app)
    assert (start["status"], body["body"]) == (200, b"[+]loop ok\n[+]engine ok\n")

    assert await called(app, method="HEAD") == [start, body | {"body": b""}]
    assert await called(app, method="OPTIONS") == [start, body]
    assert (await called(app, method="POST"))[0]["status"] == 405
    assert await called(app, type="websocket") == [{"type": "websocket.close"}]


@in_loop
async def test_it_answers_wherever_a_framework_mounts_it():
    starlette = pytest.importorskip("starlette.applications", reason="a tool of development")
    uvicorn = pytest.importorskip("uvicorn", reason="a tool of development")
    engine = Engine.open(":memory:", workflows=[])
    web = starlette.Starlette()
    web.mount("/health", engine.health)
    server = uvicorn.Server(uvicorn.Config(web, log_config=None, lifespan="off"))
    listener = socket.create_server(("127.0.0.1", 0))
    serving = asyncio.ensure_future(server.serve([listener]))
    address = "{}:{}".format(*listener.getsockname())
    try:
        assert "[-]startup failed" in await until_code(address, "/health/readyz", 503)
        async with engine:
            assert (await ask(address, "/health/readyz"))[0] == 200
            assert (await ask(address, "/health/backup?exclude=backup"))[0] == 200
        assert (await ask(address, "/health/readyz"))[0] == 503
        assert (await ask(address, "/health/livez"))[0] == 200
    finally:
        server.should_exit = True
        await serving
