"""The shop's HTTP API. The same code runs alone, as a replica of a group, or as a server's worker.

Every replica accepts every request. After a 503 or a lost connection, a client repeats its request
at any replica. The client chooses the ID of its order, so a repetition never places a second one.
"""

import logging
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager, suppress
from typing import Annotated

from fastapi import Depends, FastAPI, HTTPException, Path, Request
from fastapi.responses import JSONResponse
from pydantic import BaseModel

from fusee import AlreadyFinished, Engine, EngineError, RunNotFound, WorkflowFinished

from .chain import measure_chain
from .workflows import WORKFLOWS, Order, Receipt, approval, checkout


@asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncGenerator[dict[str, Engine]]:
    """Keep an engine open while the server runs. fusee.toml supplies its directory and group."""
    logging.basicConfig(level=logging.INFO, format="%(levelname)s %(name)s: %(message)s")
    async with Engine.open(
        workflows=[*WORKFLOWS, measure_chain],
        diagnostics={"start-input-differs": "warn"},  # The first order under an ID stands.
    ) as engine:
        yield {"engine": engine}


async def get_engine(request: Request) -> Engine:
    engine: Engine = request.state.engine
    return engine


app = FastAPI(title="Shop", lifespan=lifespan)
ShopEngine = Annotated[Engine, Depends(get_engine)]
OrderId = Annotated[str, Path(pattern=r"^[A-Za-z0-9_-]{1,64}$")]


class Decision(BaseModel):
    approved: bool


class OrderState(BaseModel):
    status: str
    version: str
    receipt: Receipt | None


@app.put("/orders/{order_id}", status_code=202)
async def place_order(order_id: OrderId, order: Order, engine: ShopEngine) -> dict[str, str]:
    """Start the checkout. The response means that the order is on disk, in a group on a quorum."""
    once = engine.options(request_id=order_id, on_conflict="use_existing", reuse="reject")
    with suppress(AlreadyFinished):
        await once.start(checkout, order_id, order)
    return {"id": order_id}


@app.get("/orders/{order_id}")
async def get_order(order_id: OrderId, engine: ShopEngine) -> OrderState:
    """Return the state of an order, with its receipt once the checkout has completed."""
    run = engine.get(checkout, order_id)
    info = await run.describe()
    receipt = await run.result() if info.status == "completed" else None
    return OrderState(status=info.status, version=info.version, receipt=receipt)


@app.put("/orders/{order_id}/approval", status_code=204)
async def decide(order_id: OrderId, decision: Decision, engine: ShopEngine) -> None:
    """Approve or reject a large order. The first decision counts."""
    try:
        run = engine.get(checkout, order_id)
        await run.signal(approval, decision.approved, signal_id="decision")
    except WorkflowFinished:
        raise HTTPException(409, "The order has already ended.") from None


@app.exception_handler(RunNotFound)
async def not_found(request: Request, error: RunNotFound) -> JSONResponse:
    return JSONResponse({"detail": "There is no such order."}, 404)


@app.exception_handler(EngineError)
async def unavailable(request: Request, error: EngineError) -> JSONResponse:
    """The engine has no quorum, is overloaded or is closing."""
    return JSONResponse({"detail": str(error)}, 503, {"Retry-After": "1"})
