"""The chat's routes. Each is safe to repeat, so the page retries while the server is away.

Whoever knows a chat's ID may use it. Before you serve other machines, check in each route that the
chat belongs to the user.
"""

from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Annotated
from uuid import UUID

from fastapi import Body, FastAPI, Request
from fastapi.middleware.trustedhost import TrustedHostMiddleware
from fastapi.responses import JSONResponse
from fastapi.staticfiles import StaticFiles

from fusee import Engine, EngineError, RunNotFound, WorkflowFinished
from fusee.integrations.starlette import EventSourceResponse

from .workflow import Decision, chat, decisions, events, questions

engine = Engine.open("chats", workflows=[chat])


@asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncGenerator[None]:
    """Open the engine, which continues every chat that the last process left unfinished."""
    async with engine:
        yield


app = FastAPI(title="Support chat", lifespan=lifespan)
app.add_middleware(TrustedHostMiddleware, allowed_hosts=["127.0.0.1", "localhost"])


@app.put("/chats/{chat_id}", status_code=204)
async def open_chat(chat_id: UUID) -> None:
    await engine.options(on_conflict="use_existing").start(chat, str(chat_id))


@app.get("/chats/{chat_id}/events")
async def read_chat(chat_id: UUID) -> EventSourceResponse:
    """Send the chat from its beginning, or from where the browser lost its connection."""
    return EventSourceResponse(engine.get(chat, str(chat_id)), events)


@app.put("/chats/{chat_id}/questions/{question_id}", status_code=204)
async def ask(
    chat_id: UUID,
    question_id: UUID,
    text: Annotated[str, Body(embed=True, min_length=1, max_length=4000)],
) -> None:
    await engine.get(chat, str(chat_id)).signal(questions, text, signal_id=str(question_id))


@app.put("/chats/{chat_id}/approvals/{approval_id}", status_code=204)
async def decide(
    chat_id: UUID, approval_id: UUID, is_approved: Annotated[bool, Body(embed=True)]
) -> None:
    """Approve or reject a tool call. The first decision counts."""
    decision = Decision(approval_id.hex, is_approved)
    await engine.get(chat, str(chat_id)).signal(decisions, decision, signal_id=decision.id)


@app.exception_handler(RunNotFound)
@app.exception_handler(WorkflowFinished)
async def not_found(request: Request, error: Exception) -> JSONResponse:
    return JSONResponse({"detail": "There is no such chat."}, 404)


@app.exception_handler(EngineError)
async def unavailable(request: Request, error: EngineError) -> JSONResponse:
    return JSONResponse({"detail": "Try again."}, 503)


app.mount("/fusee", engine.ui)
app.mount("/", StaticFiles(directory=Path(__file__).with_name("page"), html=True))
