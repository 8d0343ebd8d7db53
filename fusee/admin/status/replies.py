"""The result of asking one replica for its status."""

from collections import Counter
from collections.abc import Sequence
from enum import StrEnum

import msgspec

from fusee.wire.admin_messages import StatusReply


class PollFailure(StrEnum):
    """Why a replica did not answer. The values are in the JSON of `cluster status`."""

    CONNECTION_REFUSED = "connection_refused"
    NO_ANSWER = "no_answer"
    NO_ROUTE = "no_route"
    HUNG_UP = "hung_up"
    NOT_AUTHORISED = "not_authorised"
    NOT_UNDERSTOOD = "not_understood"


class Reply(msgspec.Struct, frozen=True):
    """A replica that answered."""

    address: str
    """The address that was polled, which may differ from the one in the member table."""
    report: StatusReply
    took_us: int
    at_us: int
    """When the reply arrived, in microseconds since the Unix epoch by the command's clock."""


class NoReply(msgspec.Struct, frozen=True):
    """An address from which no answer came."""

    address: str
    trouble: PollFailure
    text: str
    took_ms: int
    is_expired: bool = False
    """Whether the replica's certificate was refused for its dates."""


PollResult = Reply | NoReply


def group_of(asked: Sequence[PollResult], seeds: Sequence[str] = ()) -> bytes:
    """Return the ID of the group that most seeds belong to; the first seed breaks a tie.

    Return empty bytes if no seed belongs to a group. Only seeds count, not the members that they
    list: a stale address may lead to another group, which lists its own members in turn (AD-8).
    """
    founded = {
        one.address: one.report.group_id
        for one in asked
        if isinstance(one, Reply) and one.report.members
    }
    groups = [founded[seed] for seed in seeds if seed in founded]
    return Counter(groups).most_common(1)[0][0] if groups else b""
