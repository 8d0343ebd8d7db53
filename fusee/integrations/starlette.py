"""Return a run's stream from a route of Starlette or FastAPI."""

from collections.abc import Callable
from typing import Any, Literal, cast

from msgspec.structs import replace
from starlette.datastructures import Headers
from starlette.exceptions import HTTPException
from starlette.responses import Response
lazy from starlette.background import BackgroundTask
lazy from starlette.types import Receive, Scope, Send

from fusee.base.errors import FuseeError
from fusee.embed.run_handle import Run
from fusee.sdk.streams import StreamSource, stream_of
from fusee.web.errors import status_of
from fusee.web.events import MEDIA_TYPE, EventResponse, OpenResponses
from fusee.web.stream_events import StreamEvents

__all__ = ["EventSourceResponse"]
_OPEN = OpenResponses()


class EventSourceResponse(Response):
    """Sends a run's stream as server-sent events, which resume from the request's `Last-Event-ID`.

    The events are those of the HTTP API. An error before the first event, such as a missing run,
    is raised as an `HTTPException` with the status that the HTTP API would give.

    Args:
        run: The run, from `engine.get` or `engine.start`. Check first that the client may read it.
        stream: The stream's definition, or its name.
        after: The offset after which to begin, if the request has no `Last-Event-ID`.
        max_open: How many such responses the process sends at a time. The default is 500, or a
            quarter of the limit on open files if that is less.
        restarts: Which restart events to send, as in `Run.read`.
        encode: Takes an item's value, and returns the data to send as JSON, as FastAPI's
            `jsonable_encoder` does. By default an event has the JSON that Fusee stores.
        status_code: The status of a response with events. A browser's `EventSource` needs 200.
    """

    media_type = MEDIA_TYPE

    def __init__(
        self,
        run: Run[Any],
        stream: StreamSource[Any] | str,
        *,
        after: int | None = None,
        max_open: int | None = None,
        restarts: bool | Literal["all"] = True,
        encode: Callable[[Any], object] | None = None,
        status_code: int = 200,  # FastAPI reads this default for its OpenAPI document.
    ) -> None:
        if not isinstance(cast("object", run), Run):
            raise TypeError(f"{run!r} is no fusee.Run: pass engine.get(workflow, workflow_id)")
        self.status_code = status_code
        self.background: BackgroundTask | None = None
        self.raw_headers: list[tuple[bytes, bytes]] = []
        self._run, self._stream = run, stream_of(stream)
        self._after, self._max_open = after, max_open
        self._restarts: bool | Literal["all"] = restarts
        self._convert: Callable[[bytes], object] | None = None
        if encode is not None:
            decode = self._stream.decode
            self._convert = lambda payload: encode(decode(payload))

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Answer the request."""
        try:
            reader: Any = self._run.read(self._stream, after=self._after, restarts=self._restarts)
            request, follows = reader._request, reader._follows
            if follows:
                request = replace(request, ordinal=follows)
            events = StreamEvents(
                reader._client,
                request,
                _OPEN,
                self._max_open,
                restarts=bool(self._restarts),
                follows=bool(follows),
                convert=self._convert,
            )
            response = await events.response(Headers(scope=scope))
        except FuseeError as error:
            # Its text is for operators: it may say who has deleted the run, and why.
            raise HTTPException(status_of(error), type(error).__name__) from error
        except ValueError as error:
            raise HTTPException(400, str(error)) from error
        if isinstance(response, EventResponse):
            response.status_code = self.status_code
        response.raw_headers += self.raw_headers
        await response(scope, receive, send)
        if self.background is not None:
            await self.background()
