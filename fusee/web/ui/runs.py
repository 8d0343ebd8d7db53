"""The page of one run."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, NamedTuple

from fusee.api.requests import EVERY_POSITION, JournalPageRequest
from fusee.web.ui.actions import ACTIONS, actions_for
from fusee.web.ui.page import Page
from fusee.web.ui.timeline import timeline_of

if TYPE_CHECKING:
    from fusee.engine.reports.describe import RunInfo
    from fusee.web.ui.page import PageCall

LISTED_OPERATIONS = 50
_MISMATCH = re.compile(
    r"the journal recorded (?P<recorded>.*?) here but the code (?P<called>.*)\n"
    r"  run .*, position (?P<position>\d+)(?:, at (?P<source>.*))?\n"
)
_HINT = re.compile(r"^  hint: (.*)", re.MULTILINE)


class Mismatch(NamedTuple):
    """What a held run's journal has at a position, and what its code did instead."""

    position: int
    recorded: str
    called: str
    source: str
    hint: str


async def run_page(call: PageCall) -> Page:
    """Return a run with one page of its journal, or with one operation and its longer values."""
    single = call.number("operation", EVERY_POSITION)
    first = single or call.number("from", EVERY_POSITION) or 0
    limit = 1 if single else LISTED_OPERATIONS
    page = await call.target.call(JournalPageRequest(*call.run(), first, limit))
    info = page.info
    done = ACTIONS.get(call.parameters.get("done", ""))
    values = {
        "page": page,
        "info": info,
        "timeline": timeline_of(page),
        "limit": limit,
        "last": min(page.first + limit - 1, info.journal_operations),
        "mismatch": mismatch_of(info),
        "actions": actions_for(info) if call.allows_actions else [],
        "done": done and done.done,
    }
    return Page("run.html", values)


def mismatch_of(info: RunInfo) -> Mismatch | None:
    """Return the two sides of a mismatch, from the text that `journal.texts` gives its hold."""
    text = info.held_text or ""
    found = _MISMATCH.match(text) if info.held == "nondeterminism" else None
    if found is None:
        return None
    hint = _HINT.search(text)
    called = found["called"].removeprefix("called ")
    source = found["source"] or ""
    return Mismatch(
        int(found["position"]), found["recorded"], called, source, hint[1] if hint else ""
    )
