"""The shop behind a web server: a Starlette application that is a replica or a worker.

    POST /orders              takes an order; a successful answer means that it is durable
    POST /orders/ID/review    {"agrees": true}
    GET  /orders/ID           the order's result, once it has finished
    POST /pings/ID            a workflow without steps, which costs one commit

Every replica accepts every request, and a backup forwards it to the primary. After a 503, retry on
any replica with the same ID: the order is placed only once.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import asynccontextmanager, suppress
from typing import TYPE_CHECKING, Any, TypedDict

import msgspec
from starlette.applications import Starlette
from starlette.responses import JSONResponse
from starlette.routing import Route

from examples.checkout.orders import Order
from examples.checkout.shop import checkout, review
from fusee import AlreadyFinished, Context, Engine, EngineError, WorkflowFailed, workflow
from fusee import WorkflowFinished as ReviewedTooLate

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator

    from starlette.requests import Request

    from fusee import Cluster


class State(TypedDict):
    """The contents of `request.state`."""

    engine: Engine


@workflow
async def ping(ctx: Context) -> None:
    """Do nothing. Starting this workflow costs one commit."""


WORKFLOWS: list[Any] = [checkout, ping]


async def order(request: Request) -> JSONResponse:
    """Start the checkout of an order. The answer waits until a quorum has it on disk."""
    try:
        placed = msgspec.json.decode(await request.body(), type=Order)
    except msgspec.MsgspecError as error:
        return JSONResponse({"error": str(error)}, 400)
    engine: Engine = request.state.engine
    try:
        shop = engine.options(request_id=placed.id, on_conflict="use_existing", reuse="reject")
        await shop.start(checkout, placed.id, placed)
    except AlreadyFinished:
        return JSONResponse({"order": placed.id}, 200)
    return JSONResponse({"order": placed.id}, 202)


async def give_review(request: Request) -> JSONResponse:
    """Send a review to an order. A repeated request has no further effect."""
    engine: Engine = request.state.engine
    name = request.path_params["id"]
    agrees = bool((await request.json())["agrees"])
    try:
        await engine.get(checkout, name).signal(review, agrees, signal_id=f"review-{name}")
    except ReviewedTooLate:
        return JSONResponse({"taken": False})
    return JSONResponse({"taken": True})


async def outcome(request: Request) -> JSONResponse:
    """Wait until an order has finished, and return its receipt."""
    engine: Engine = request.state.engine
    try:
        receipt = await engine.get(checkout, request.path_params["id"]).result()
    except WorkflowFailed as error:
        return JSONResponse({"error": f"{error}: {error.__cause__}"}, 500)
    return JSONResponse(msgspec.to_builtins(receipt))


async def commit(request: Request) -> JSONResponse:
    """Start the `ping` workflow, and answer once the start is committed."""
    engine: Engine = request.state.engine
    name = request.path_params["id"]
    once = engine.options(request_id=name, on_conflict="use_existing", reuse="reject")
    with suppress(AlreadyFinished):  # An earlier attempt of this request started it.
        await once.start(ping, name)
    return JSONResponse({"committed": name})


async def ask_again(request: Request, error: Exception) -> JSONResponse:
    """Answer 503 if the group has no quorum or no primary, or if the engine is stopping."""
    return JSONResponse({"error": f"{type(error).__name__}: {error}"}, 503)


OpenEngine = Callable[[str, list[Any], "Cluster"], Engine]
"""Opens a replica's engine, given its directory, its workflows and its group."""


def open_engine(directory: str, workflows: list[Any], cluster: Cluster) -> Engine:
    """Return an engine that ends its process when its disk fails."""
    return Engine.open(directory, workflows=workflows, cluster=cluster, on_stop="exit")


def make_app(directory: str, cluster: Cluster, opens: OpenEngine = open_engine) -> Starlette:
    """Return the application of one replica."""
    return app_around(lambda: opens(directory, WORKFLOWS, cluster))


def app_around(opens: Callable[[], Engine]) -> Starlette:
    """Return the application. Its engine lives as long as the web server."""

    @asynccontextmanager
    async def lifespan(app: Starlette) -> AsyncGenerator[State]:
        async with opens() as engine:
            yield {"engine": engine}

    return Starlette(
        routes=[
            Route("/orders", order, methods=["POST"]),
            Route("/orders/{id}/review", give_review, methods=["POST"]),
            Route("/orders/{id}", outcome),
            Route("/pings/{id}", commit, methods=["POST"]),
        ],
        lifespan=lifespan,
        exception_handlers={EngineError: ask_again},
    )
