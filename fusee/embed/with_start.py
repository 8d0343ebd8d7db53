"""Add a signal or an update to a start request."""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from fusee.base.errors import PayloadTooLarge
from fusee.base.limits import PAYLOAD_BYTES_MAX

if TYPE_CHECKING:
    from fusee.api.requests import StartRequest
    from fusee.wire.calls import StartMessage


def with_message(request: StartRequest, message: StartMessage) -> StartRequest:
    """Return the request with a message. Raises `PayloadTooLarge` if one group cannot hold both."""
    size_bytes = len(request.input) + len(message.payload)
    if size_bytes > PAYLOAD_BYTES_MAX:
        where = f"the arguments of {request.workflow_id!r} and the value of {message.name!r}"
        text = (
            f"{where} have {size_bytes:,} bytes together, but the limit is {PAYLOAD_BYTES_MAX:,};"
            " start the run first, and send the message separately"
        )
        raise PayloadTooLarge(text, size_bytes, PAYLOAD_BYTES_MAX, where)
    return replace(request, message=message)
