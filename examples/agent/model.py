"""A local stand-in for a language model. Replace the body of `complete` with a call to a real one.

Like a real model it keeps no state, so it needs the whole conversation in every call. It reads a
server log page by page, and opens a ticket for each error that it finds.
"""

from __future__ import annotations

import logging

import fusee
from examples.agent.messages import Message, ToolCall

log = logging.getLogger(__name__)


@fusee.step(retry=fusee.Retry(5), timeout="2m")
async def complete(history: list[Message]) -> Message:
    """Return the next message of the assistant."""
    log.debug("the model reads %d messages", len(history))
    called = [call.tool for message in history for call in message.calls]
    pages, tickets = called.count("read_log"), called.count("open_ticket")
    last = history[-1].content
    if last == "end of log":
        return Message("assistant", f"I read {pages - 1} pages and opened {tickets} tickets.")
    if errors := [line for line in last.splitlines() if " ERROR " in line]:
        calls = tuple(ToolCall("open_ticket", {"title": line}) for line in errors)
        return Message("assistant", "This page has errors.", calls)
    next_page = ToolCall("read_log", {"page": str(pages + 1)})
    return Message("assistant", "I will read the next page.", (next_page,))
