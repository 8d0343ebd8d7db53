"""Pass the zones of times to and from a program that has the feature `zones`.

    stored      {"$fusee":["exact","2027-03-27T09:00:00+01:00",{"zone":"Europe/Berlin"}]}
    program     {"$zone":["2027-03-27T09:00:00+01:00",{"zone":"Europe/Berlin"}]}

The stored form is that of Python's datetimes, so every reader knows it. The program needs another
one, because its calls pass through the HTTP API, which escapes and removes Python's tags.
"""

import re
from typing import Any, cast

from msgspec.structs import replace

from fusee.api import requests
from fusee.api.requests import Request
from fusee.web.target import WebTarget

_TIME_AND_DETAILS = rb'("\d{4}-\d\d-\d\dT[^"\\]+",\{[^{}]*\})\]\}'
# Within the tag `dict`, the same text is the application's own data.
_STORED = re.compile(
    rb'\{"\$fusee":\["exact",(?<!\["dict",\{"\$fusee":\["exact",)' + _TIME_AND_DETAILS
)
_OF_PROGRAM = re.compile(rb'\{"\$zone":\[' + _TIME_AND_DETAILS)


def for_program(payload: bytes) -> bytes:
    """Return a payload with the program's tag for each time that has details."""
    return _STORED.sub(rb'{"$zone":[\1]}', payload) if b"$" in payload else payload


def for_storage(value: bytes) -> bytes:
    """Return a value of the program's with Python's tag for each time that has details."""
    return _OF_PROGRAM.sub(rb'{"$fusee":["exact",\1]}', value) if b"$" in value else value


class ZoneTarget:
    """Wraps the target of the program's calls, and converts the zones of their values."""

    def __init__(self, inner: WebTarget) -> None:
        self._inner = inner
        self.group, self.info = inner.group, inner.info
        self.server_url, self.server_trouble = inner.server_url, inner.server_trouble

    @property
    def format_level(self) -> int:
        """See `Caller.format_level`."""
        return self._inner.format_level

    async def call[R](self, request: Request[R]) -> R:
        """See `Caller.call`."""
        answer = await self._inner.call(_request_for_storage(request))
        return cast("R", _answer_for_program(request, answer))


def _request_for_storage(request: Any) -> Any:
    match request:
        case requests.StartRequest(message=message):
            message = message and replace(message, payload=for_storage(message.payload))
            return replace(request, input=for_storage(request.input), message=message)
        case (
            requests.SignalRequest()
            | requests.QueryRequest()
            | requests.UpdateRequest()
            | requests.CompleteRequest()
        ):
            return replace(request, payload=for_storage(request.payload))
        case _:
            return request


def _answer_for_program(request: Any, answer: Any) -> Any:
    match request:
        case requests.QueryRequest():
            return for_program(answer)
        case requests.UpdateRequest() | requests.UpdateResultRequest():
            return replace(answer, payload=for_program(answer.payload))
        case requests.ResultRequest():
            ordinal, closed = answer
            return ordinal, replace(closed, payload=for_program(closed.payload))
        case _:
            return answer
