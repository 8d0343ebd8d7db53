"""The agent's tools: one reads a generated server log, and one opens a ticket."""

from __future__ import annotations

import logging
import sqlite3
from contextlib import closing
from random import Random

import fusee
from examples.agent.messages import Message, ToolCall

log = logging.getLogger(__name__)

PAGES = 200
LINES_PER_PAGE = 16
PAGES_PER_ERROR = 20


@fusee.step(retry=fusee.Retry(3))
def run_tool(call: ToolCall, tickets_file: str) -> Message:
    """Carry out one tool call of the model."""
    match call.tool, call.arguments:
        case "read_log", {"page": page}:
            return Message("tool", read_log(int(page)))
        case "open_ticket", {"title": title}:
            return Message("tool", open_ticket(title, tickets_file))
        case _:
            return Message("tool", f"there is no tool {call.tool!r} with these arguments")


def read_log(page: int) -> str:
    """Return about 1 KB of the log."""
    if page > PAGES:
        return "end of log"
    random = Random(page)
    lines = [
        f"page {page} INFO request {random.randbytes(12).hex()} took {random.randint(2, 90)} ms"
        for _ in range(LINES_PER_PAGE)
    ]
    if page % PAGES_PER_ERROR == 0:
        lines[-1] = f"page {page} ERROR disk {random.randint(1, 9)} timed out"
    return "\n".join(lines)


def open_ticket(title: str, tickets_file: str) -> str:
    """Open a ticket. After a kill this may run again with the same key, and finds its ticket."""
    key = fusee.current_step().key
    with closing(sqlite3.connect(tickets_file)) as tickets, tickets:
        tickets.execute("CREATE TABLE IF NOT EXISTS tickets (key TEXT UNIQUE, title TEXT)")
        is_new = tickets.execute(
            "INSERT OR IGNORE INTO tickets VALUES (?, ?)", (key, title)
        ).rowcount
        (number,) = tickets.execute("SELECT rowid FROM tickets WHERE key = ?", (key,)).fetchone()
    log.info("ticket %d %s: %s", number, "opened" if is_new else "was open already", title)
    return f"ticket {number}"
