"""Read the members of a JSON object without decoding their values."""

import re
from collections.abc import Iterable
from contextlib import suppress
from typing import Final

import msgspec

from fusee.base.limits import KIB

EDGE_BYTES: Final = 2 * KIB
read_members = msgspec.json.Decoder(dict[str, msgspec.Raw]).decode


def edge_members(data: bytes, keys: Iterable[str]) -> dict[str, msgspec.Raw]:
    """Return the members within `EDGE_BYTES` of either end of a compact object with these keys.

    The object is cut before a key. A cut inside a nested value gives no valid JSON.
    """
    head, tail = data[:EDGE_BYTES], data[-EDGE_BYTES:]
    members: dict[str, msgspec.Raw] = {}
    for key in keys:
        mark = f',"{key}":'.encode()
        if mark not in head and mark not in tail:
            continue
        cuts = re.compile(re.escape(mark)).finditer
        parts = [head[: cut.start()] + b"}" for cut in cuts(head)]
        parts += [b"{" + tail[cut.start() + 1 :] for cut in cuts(tail)]
        for part in parts:
            with suppress(msgspec.MsgspecError):
                members |= read_members(part)
    return members
