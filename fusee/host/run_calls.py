"""Answer starts, and the long waits for results and for items, without the web layer."""

import os

lazy from msgspec import Raw

from fusee.api.requests import OFFSET_MAX, ReadItemsRequest, ResultRequest, StartRequest
from fusee.base.checksum import hash128
from fusee.base.limits import ORDINAL_MAX
from fusee.base.names import check_id, check_name
from fusee.engine.reports.describe import status_word
from fusee.host.codecs import Codecs
from fusee.host.messages.outgoing import Page, StreamEntry
from fusee.host.signatures import OWN_START
from fusee.record.kinds import Status
from fusee.telemetry.incoming import continuing_trace, trace_context_of
from fusee.values.codec.exact import may_have_tag
from fusee.web.api.route import GENERATED_KEY_PREFIX
from fusee.web.api.routes.runs import result_of
from fusee.web.api.routes.starts import StartResponse
from fusee.web.stream_events import read_page
from fusee.web.values import parse_json, payload_of, with_digits
lazy from fusee.engine.reports.page_types import ItemEntry
lazy from fusee.host.messages.incoming import AwaitResult, Read, Start
lazy from fusee.web.api.schemas import ResultResponse
lazy from fusee.web.target import WebTarget

_CODECS = Codecs(is_plain=False)


async def start_run(target: WebTarget, start: Start) -> StartResponse:
    """Do what `POST /runs` does for a start without options."""
    key = GENERATED_KEY_PREFIX + os.urandom(16).hex() if start.key is None else start.key
    headers = [(name.lower().encode(), text.encode()) for name, text in start.trace.items()]
    workflow_id = check_id(start.workflow_id, what="workflow ID")
    arguments = b'{"input":%b}' % (_payload_of(start.input) or b"null") if start.input else b""
    request = StartRequest(
        workflow_id,
        check_name(start.workflow, what="workflow's name"),
        check_name(start.version, what="workflow version") if start.version else "",
        arguments,
        hash128(check_id(key, what="the key of a start").encode()),
        "fail",
        "allow_failed_only",
        {},
        trace_context=trace_context_of(headers) if headers else {},
        is_id_given=not key.startswith(GENERATED_KEY_PREFIX),
    )
    OWN_START.set((start.workflow, arguments, start.fits))
    with continuing_trace(headers):
        began = await target.call(request)
    return StartResponse(start.workflow_id, began.ordinal, began.started_by_me, began.input_differs)


def _payload_of(value: Raw) -> bytes:
    """Return what the HTTP API makes of a value. It takes plain JSON from every client."""
    if may_have_tag(data := bytes(value)):
        return payload_of(with_digits(parse_json(data), data))
    return _CODECS.value.encode(_CODECS.checked(value))


async def await_result(target: WebTarget, wanted: AwaitResult) -> ResultResponse:
    """Do what `GET /runs/{id}/result` does, but wait without a time limit."""
    return result_of((await target.call(ResultRequest(*_run_of(wanted))))[1])


async def read_entries(target: WebTarget, wanted: Read, codecs: Codecs) -> Page:
    """Wait without a time limit until a stream has further entries, or has ended."""
    if not 0 <= wanted.after <= OFFSET_MAX:
        raise ValueError(f"an offset must be from 0 to {OFFSET_MAX}, not {wanted.after}")
    name = check_name(wanted.stream, what="stream name")
    request = ReadItemsRequest(*_run_of(wanted), name, wanted.after)
    while True:
        page = await read_page(target, request, None)
        if page.entries or page.status:
            entries = [_entry_of(entry, codecs) for entry in page.entries]
            status = status_word(Status(page.status)) if page.status else ""
            return Page(wanted.id, entries, page.ordinal, page.after, status)
        request = request.after_page(page)


def _run_of(wanted: AwaitResult | Read) -> tuple[str, int | None]:
    if wanted.ordinal is not None and not 1 <= wanted.ordinal <= ORDINAL_MAX:
        raise ValueError(f"a run's ordinal must be from 1 to {ORDINAL_MAX}, not {wanted.ordinal}")
    return check_id(wanted.workflow_id, what="workflow ID"), wanted.ordinal


def _entry_of(entry: ItemEntry, codecs: Codecs) -> StreamEntry:
    place = entry.offset, entry.position, entry.attempt, entry.ordinal
    if entry.value is not None:
        return StreamEntry(*place, codecs.item.decode(entry.value))
    return StreamEntry(
        *place, restart=True, void_after=entry.void_after, code_void_after=entry.code_void_after
    )
