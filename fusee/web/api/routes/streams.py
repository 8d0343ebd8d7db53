"""The routes that read streams."""

import time
from typing import Annotated

import msgspec
from msgspec import Meta

from fusee.api.requests import OFFSET_MAX, ReadItemsRequest
from fusee.base.errors import WorkflowFinished
from fusee.web.api.route import RUN, ApiCall, ApiRoute, wait_s_of
from fusee.web.api.schemas import RunParameters, Wait, WaitParameters
from fusee.web.events import OpenResponses
from fusee.web.identity import Role
from fusee.web.stream_events import KEEP_ALIVE_S, ItemEvent, StreamEvents, event_of, read_page

_STREAM = RUN + "/streams/{name}"
_OPEN = OpenResponses()


class StreamParameters(RunParameters, frozen=True):
    """Selects a run and a part of its stream, and limits how long the response stays open."""

    after: Annotated[int, Meta(ge=0, le=OFFSET_MAX, description="The last offset you have.")] = 0
    restarts: Annotated[bool, Meta(description="False leaves out the restart events.")] = True
    all_restarts: Annotated[
        bool, Meta(description="No effect: each reset and retry is marked.")
    ] = False
    wait: Wait = "5m"


class LatestResponse(msgspec.Struct, frozen=True):
    """The newest item of a stream, or null if it has none yet."""

    item: ItemEvent | None


async def read_stream(call: ApiCall[StreamParameters, None]) -> StreamEvents:
    """Send the items of a stream as server-sent events.

    The data of an event is one line of JSON. An event `item` has an `ItemEvent`. An event `restart`
    has the same fields without `value`, and says that earlier items are void: those of its
    `position` with an offset above `void_after`, which is 0 if absent. If it has `code_void_after`,
    so are the items without a position above that offset. The last event is `end`, with the run's
    `status`. If a response ends without it, ask again with `Last-Event-ID`.
    """
    wanted = call.parameters
    request = ReadItemsRequest(call.workflow_id, wanted.run, call.name, wanted.after)
    wait_s = wait_s_of(wanted.wait)
    return StreamEvents(call.target, request, _OPEN, restarts=wanted.restarts, wait_s=wait_s)


async def get_latest_item(call: ApiCall[WaitParameters, None]) -> LatestResponse:
    """Return the newest item of a stream, and wait for the first if it has none.

    If the wait ends first, `item` is null; ask again.
    """
    request = ReadItemsRequest(call.workflow_id, call.parameters.run, call.name, is_latest=True)
    until_s = time.monotonic() + wait_s_of(call.parameters.wait)
    while True:
        wait_s = until_s - time.monotonic()
        page = await read_page(call.target, request, min(wait_s, KEEP_ALIVE_S))
        for event in map(event_of, page.entries):
            if isinstance(event, ItemEvent):
                return LatestResponse(event)
        if page.status:
            raise WorkflowFinished(
                f"run {call.workflow_id!r} has ended without writing to the stream {call.name!r}"
            )
        if wait_s <= 0:
            return LatestResponse(None)
        request = request.after_page(page)


ROUTES = (
    ApiRoute("GET", _STREAM, Role.READ, read_stream, None, StreamParameters),
    ApiRoute(
        *("GET", _STREAM + "/latest", Role.READ, get_latest_item, LatestResponse, WaitParameters),
        ends_with_client=True,
    ),
)
