"""The description of one route, and what its handler receives."""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any

import msgspec

from fusee.api.requests import NewestRequest
from fusee.base.durations import seconds
from fusee.base.limits import WEB_WAIT_S_MAX
from fusee.base.names import check_id, check_name
from fusee.values.codec.exact import plain_payload
from fusee.web.api.schemas import NoParameters
from fusee.web.values import payload_of, with_digits
lazy from fusee.web.bulk_jobs import BulkJobs
lazy from fusee.web.identity import Identity, Role
lazy from fusee.web.stream_events import StreamEvents
lazy from fusee.web.target import WebTarget

IDEMPOTENCY_HEADER = "Idempotency-Key"
RUN = "/runs/{id}"
WAIT_S_MIN = 0.01

GENERATED_KEY_PREFIX = "generated-"
"""Begins an idempotency key that the server or an SDK has made, and not the caller (DB-25)."""


@dataclass(frozen=True)
class ApiCall[P, B]:
    """A request whose query parameters and body have been checked."""

    target: WebTarget
    path: Mapping[str, str]
    """The values of the path's variables."""
    parameters: P
    body: B
    key: str
    """The client's idempotency key, or a new one."""
    identity: Identity
    """The client, which has the route's role. A handler may require a further one."""
    bulk_jobs: BulkJobs
    headers: Sequence[tuple[bytes, bytes]]
    """The request's headers, as ASGI has them."""
    data: bytes
    parsed: Any
    """The JSON of `data`, from which `body` was made."""

    @property
    def workflow_id(self) -> str:
        """The workflow ID in the path. Raises `ValueError`."""
        return check_id(self.path["id"], what="workflow ID")

    @property
    def name(self) -> str:
        """The name in the path. Raises `ValueError`."""
        return check_name(self.path["name"], what="name in the path")

    @cached_property
    def sent(self) -> Any:
        """The JSON of the body, in which numbers have their digits. Take users' values from it."""
        return with_digits(self.parsed, self.data)

    @property
    def payload(self) -> bytes:
        """The payload of a body that is a value of the user's."""
        return payload_of(self.sent)


@dataclass(frozen=True)
class ApiRoute:
    """One route. The handler's name is its operation ID, and its docstring the description."""

    method: str
    path: str
    role: Role | None
    """The role that a client needs. None if the path holds a credential of its own."""
    handler: Callable[[ApiCall[Any, Any]], Awaitable[msgspec.Struct | StreamEvents]]
    response: type[msgspec.Struct] | None
    """None if the handler returns `StreamEvents`."""
    parameters: type[msgspec.Struct] = NoParameters
    body: Any = None
    """A struct type, `Any` for a value of the user's, or None if the route takes no body."""
    takes_key: bool = False
    ends_with_client: bool = False
    """Whether the handler is cancelled when its client disconnects."""

    @property
    def variables(self) -> list[str]:
        """The names of the path's variables."""
        return re.findall(r"\{(\w+)\}", self.path)


async def ordinal_of(call: ApiCall[Any, Any]) -> int:
    """Return the parameter `run`, or else the ordinal of the newest run of the ID in the path."""
    given: int | None = call.parameters.run
    if given is not None:
        return given
    return await call.target.call(NewestRequest(call.workflow_id))


def json_of(payload: bytes) -> msgspec.Raw:
    """Return a payload as plain JSON for a response."""
    return msgspec.Raw(plain_payload(payload) or b"null")


def wait_s_of(text: str) -> float:
    """Return the seconds of the parameter `wait`. Raises `ValueError`."""
    wait_s = seconds(float(text) if text.replace(".", "", 1).isdecimal() else text)
    if wait_s > WEB_WAIT_S_MAX:
        raise ValueError(f"wait={text} is over {WEB_WAIT_S_MAX:g} s; ask again when a wait ends")
    return max(wait_s, WAIT_S_MIN)
