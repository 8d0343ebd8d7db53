"""The streams on the page of a run."""

from itertools import groupby
from typing import NamedTuple

import msgspec

from fusee.api.requests import ReadItemsRequest
from fusee.base.limits import KIB
from fusee.engine.reports.describe import RunInfo, text_of
from fusee.record.encryption.turns import Unreadable
lazy from fusee.engine.reports.page_types import ItemEntry
lazy from fusee.web.ui.page import PageCall

SHOWN_STREAMS_MAX = 4
SHOWN_CHARS_MAX = 20_000
_CHECKPOINTS = "fusee.langgraph"
"""The stream with a graph's checkpoints, which people cannot read."""
_PAGES_MAX = 8
_READ_BYTES_MAX = 128 * KIB
_LASTS = (0, 1_000, 50, 1)
"""How many of the last entries to read, until they fit into the two bounds above. 0 means all."""


class Part(NamedTuple):
    """The joined texts of one step, or its other values, with a line for each."""

    position: int | None
    """0 for workflow code, and None for a placeholder of encrypted values."""
    is_text: bool
    text: str


class StreamView(NamedTuple):
    """The end of a stream, without the items of abandoned attempts."""

    name: str
    parts: list[Part]
    is_whole: bool
    restarts: int


async def streams_of(call: PageCall, info: RunInfo) -> tuple[list[StreamView], list[str]]:
    """Return some streams of a run, first that of the parameter `stream`, and the other names."""
    page = await call.target.call(ReadItemsRequest(info.id, info.ordinal, None, last=1))
    wanted = call.parameters.get("stream")
    names = page.streams if page.ordinal == info.ordinal else []
    names = sorted(names, key=lambda name: (name != wanted, name))
    shown = [name for name in names if name == wanted or name != _CHECKPOINTS][:SHOWN_STREAMS_MAX]
    views = [await _view_of(call, info, name) for name in shown]
    return views, [name for name in names if name not in shown]


async def _view_of(call: PageCall, info: RunInfo, name: str) -> StreamView:
    entries: list[ItemEntry] = []
    last = 0
    for last in _LASTS:
        request = ReadItemsRequest(info.id, info.ordinal, name, last=last)
        entries, is_at_end, unreadable = await _read(call, request)
        if unreadable:
            return StreamView(name, [Part(None, False, unreadable)], True, 0)
        if is_at_end:
            break
    restarted = {entry.position: entry.offset for entry in entries if entry.value is None}
    kept = [
        (entry.position, text_of(entry.value))
        for entry in entries
        if entry.value is not None and entry.offset > restarted.get(entry.position, 0)
    ]
    parts = _parts_of(kept)
    shown = _end_of(parts)
    restarts = sum(entry.value is None for entry in entries)
    return StreamView(name, shown, not last and shown == parts, restarts)


async def _read(call: PageCall, request: ReadItemsRequest) -> tuple[list[ItemEntry], bool, str]:
    """Return entries of one run, whether they reach its end, and any placeholder for values."""
    entries: list[ItemEntry] = []
    for _ in range(_PAGES_MAX):
        page = await call.target.call(request)
        if page.ordinal != request.ordinal:
            return entries, True, ""
        if page.unreadable:
            return [], True, Unreadable(page.unreadable, is_damaged=page.is_damaged).text
        entries += page.entries
        if not page.has_more:
            return entries, True, ""
        if sum(len(entry.value or b"") for entry in entries) > _READ_BYTES_MAX:
            break
        request = request.after_page(page)
    return entries, False, ""


def _parts_of(items: list[tuple[int, str]]) -> list[Part]:
    """Steps that write at the same time each keep their own part, in the order of first items."""
    order: dict[int, int] = {}
    places = [order.setdefault(at, index) if at else index for index, (at, _) in enumerate(items)]
    ordered = [item for _, item in sorted(zip(places, items, strict=True), key=lambda one: one[0])]
    parts: list[Part] = []
    for (position, is_text), group in groupby(ordered, lambda one: (one[0], one[1][0] == '"')):
        values = [msgspec.json.decode(value) if is_text else value for _, value in group]
        parts.append(Part(position, is_text, ("" if is_text else "\n").join(values)))
    return parts


def _end_of(parts: list[Part]) -> list[Part]:
    shown: list[Part] = []
    room = SHOWN_CHARS_MAX
    for part in reversed(parts):
        if room > 0:
            shown.append(part._replace(text=part.text[-room:]))
        room -= len(part.text) + 20  # Many short parts must not make a long page either.
    return shown[::-1]
