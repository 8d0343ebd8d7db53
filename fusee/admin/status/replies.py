"""What became of asking one replica how it stands."""

from __future__ import annotations

from collections import Counter
from enum import StrEnum
from typing import TYPE_CHECKING

import msgspec

from fusee.wire.admin_messages import StatusReply

if TYPE_CHECKING:
    from collections.abc import Sequence


class PollFailure(StrEnum):
    """Why a replica was not heard. The values are in the JSON of `cluster status`."""

    CONNECTION_REFUSED = "connection_refused"
    NO_ANSWER = "no_answer"
    NO_ROUTE = "no_route"
    HUNG_UP = "hung_up"
    NOT_AUTHORISED = "not_authorised"
    NOT_UNDERSTOOD = "not_understood"


class Reply(msgspec.Struct, frozen=True):
    """A replica that answered."""

    address: str
    """Where it was asked, which its own table may call otherwise."""
    standing: StatusReply
    took_us: int
    at_us: int
    """When, microseconds since 1970 by the clock of whoever asked."""


class NoReply(msgspec.Struct, frozen=True):
    """An address from which no answer came."""

    address: str
    trouble: PollFailure
    text: str
    took_ms: int


Asked = Reply | NoReply


def group_of(asked: Sequence[Asked], seeds: Sequence[str] = ()) -> bytes:
    """Return the group that is meant: that of most seeds, or of the first where they differ.

    Nothing where no seed is of one. Whoever the seeds name counts for nothing (AD-8): an address
    may lead into another group by now, which names its own members in turn.
    """
    founded = {
        one.address: one.standing.group_id
        for one in asked
        if isinstance(one, Reply) and one.standing.members
    }
    groups = [founded[seed] for seed in seeds if seed in founded]
    return Counter(groups).most_common(1)[0][0] if groups else b""
