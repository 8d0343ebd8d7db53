"""One conversation in each agent framework, for any engine.

In each turn the model calls one tool, which returns a page of text. The model then answers with the
number of pages. Neither waits, and the model does not read the history, so that the time is that of
the framework and the engine alone.

A module's `conversation(engine)` returns the function that holds a conversation of some turns.
"""

from __future__ import annotations

import os
from collections.abc import Awaitable, Callable
from functools import cache
from random import Random
from typing import Literal

os.environ.update(  # No model is called. The frameworks read these when they are imported.
    OPENAI_API_KEY="dummy",
    OPENAI_BASE_URL="http://127.0.0.1:9/v1",
    OPENAI_AGENTS_DISABLE_TRACING="1",
    PYDANTIC_AI_NO_BANNER="1",
)

FRAMEWORKS = {"pydantic_ai": "Pydantic AI", "openai_agents": "OpenAI Agents SDK"}
PAGE_BYTES = 500
INSTRUCTIONS = "Read as many pages as the user asks for, and say how many you have read."

EngineName = Literal["none", "fusee", "dbos"]
Conversation = Callable[[int], Awaitable[str]]


@cache
def _page(number: int) -> str:
    return Random(number).randbytes(PAGE_BYTES // 2).hex()


async def read_page(number: int) -> str:
    """Return one page of the document."""
    return _page(number)


def tool_for(engine: EngineName) -> Callable[[int], Awaitable[str]]:
    """Return the tool. DBOS records a call only if the application makes the function a step."""
    if engine != "dbos":
        return read_page
    from dbos import DBOS

    return DBOS.step()(read_page)
