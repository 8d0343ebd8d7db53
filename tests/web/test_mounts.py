"""`engine.web` serves the UI and the API at one mount point, and `engine.ui` never the API."""

from __future__ import annotations

import httpx
import pytest
from starlette.applications import Starlette
from starlette.authentication import AuthCredentials, AuthenticationBackend, SimpleUser
from starlette.middleware import Middleware
from starlette.middleware.authentication import AuthenticationMiddleware
from starlette.routing import Mount

from fusee import Engine, WebConfig
from tests.support.aio import in_loop
from tests.support.web import TEA, WORKFLOWS
from tests.support.web_token import authorization

START = {"id": "a", "workflow": "cart", "input": {"first": TEA}}


def client_of(app):
    return httpx.AsyncClient(
        transport=httpx.ASGITransport(app), base_url="http://localhost", headers=authorization()
    )


@pytest.mark.parametrize("root", ["/fusee", "/api", "/api/v1", ""])
@pytest.mark.parametrize(
    ("name", "statuses"), [("web", [200, 200]), ("ui", [200, 404]), ("api", [404, 200])]
)
@in_loop
async def test_each_application_serves_its_own_part(name, statuses, root):
    async with Engine.open(":memory:", workflows=WORKFLOWS) as engine:
        client = client_of(Starlette(routes=[Mount(root, getattr(engine, name))]))

        replies = await client.get(f"{root}/"), await client.post(f"{root}/api/v1/runs", json=START)

        assert [reply.status_code for reply in replies] == statuses
        assert await engine.count() == int(name != "ui")


class SignedIn(AuthenticationBackend):
    async def authenticate(self, connection):
        name = connection.cookies.get("user")
        return name and (AuthCredentials(), SimpleUser(name))


@in_loop
async def test_the_user_of_the_mounting_application_gets_a_name_and_roles():
    web = WebConfig(trust_application=True, roles={"anna": ["call", "operate"], "*": ["read"]})
    async with Engine.open(":memory:", workflows=WORKFLOWS, web=web) as engine:
        middleware = [Middleware(AuthenticationMiddleware, SignedIn())]
        client = client_of(Starlette(routes=[Mount("/f", engine.web)], middleware=middleware))
        anna = {"Cookie": "user=anna"}

        await client.post("/f/api/v1/runs", json=START, headers=anna)
        refused = await client.post("/f/api/v1/runs/a/pause")
        await client.post("/f/api/v1/runs/a/pause", headers=anna)

        assert (refused.status_code, (await client.get("/f/", headers=anna)).status_code) == (
            403,
            403,
        )
        assert "<td>anna</td>" in (await client.get("/f/run?id=a")).text
