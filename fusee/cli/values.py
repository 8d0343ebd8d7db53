"""JSON values as people type them on the command line."""

from __future__ import annotations

import sys
from typing import Any

import click
import msgspec

from fusee.base.limits import PAYLOAD_BYTES_MAX
from fusee.record.payload import codec_for


def payload_of(value: str | None) -> bytes:
    """Return the payload of a JSON text: the same bytes as the value sent from Python."""
    if value is None:
        return b""
    text = sys.stdin.read(PAYLOAD_BYTES_MAX + 1) if value == "-" else value
    if len(text) > PAYLOAD_BYTES_MAX:
        raise click.BadParameter(
            f"it is over the limit of {PAYLOAD_BYTES_MAX} bytes; send a reference to the data",
            param_hint="JSON",
        )
    try:
        parsed = msgspec.json.decode(text)
    except (msgspec.DecodeError, UnicodeError) as error:
        raise click.BadParameter(
            f"{text[:60]!r} is not JSON ({error}); a text is written '\"like this\"'",
            param_hint="JSON",
        ) from None
    return codec_for(Any, where="the value").encode(parsed)
