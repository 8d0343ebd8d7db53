"""Plan a failover, and recognise when it is complete. Does no I/O.

A failover is identified by the view that it ends. A view ends only once, so repeated and concurrent
requests all see the same outcome: the first later view that has a quorum (AD-6).
"""

import msgspec

from fusee.admin.status.candidates import Candidate, candidates_of
from fusee.admin.status.group_view import (
    GroupView,
    PrimaryInfo,
    ReasonCode,
    ReplicaRole,
    ReplicaView,
)
from fusee.admin.status.problems import remedy_of
from fusee.wire.admin_messages import ReplicaCondition


class FailoverRefused(Exception):
    """The primary was not changed. The message says why, and what to do."""


class FailoverPlan(msgspec.Struct, frozen=True):
    """A planned handover."""

    primary: ReplicaView
    view: int
    """The view that ends."""
    to: ReplicaView
    head_op: int
    """The primary's last durable op at planning time. A quorum must hold it at the end."""


def plan_failover(view: GroupView, to: str | None) -> FailoverPlan:
    """Choose the primary's successor. Raises `FailoverRefused` with each candidate's state."""
    leader = view.primary
    if leader is None and any(one.is_seen_by_peers for one in view.replicas):
        raise FailoverRefused(f"{view.reasons[0].text}. {remedy_of(view.reasons[0])}")
    if leader is None:
        raise FailoverRefused(
            f"{view.reasons[0].text}: there is no primary that could hand over. A quorum of"
            " replicas elects one automatically"
        )
    candidates = candidates_of(view)
    told = "".join(f"\n  {line}" for line in lines_of(candidates))
    primary = view.replicas[leader.slot]
    if to == primary.name:
        raise FailoverRefused(f"{to} is already the primary, in view {leader.view}")
    eligible = [one for one in candidates if one.is_eligible]
    chosen = next((one for one in eligible if to in (None, one.replica.name)), None)
    if chosen is None:
        who = (
            f"{to} cannot become primary"
            if to is not None
            else "no other replica can become primary"
        )
        advice = (
            f"\nTry: fusee cluster failover --to {eligible[0].replica.name}" if eligible else ""
        )
        raise FailoverRefused(f"{who}{told}\nnothing was changed{advice}")
    return FailoverPlan(primary, leader.view, chosen.replica, primary.durable_op or 0)


def lines_of(candidates: tuple[Candidate, ...]) -> list[str]:
    """Return a line for each candidate, with its reason."""
    width = max((len(one.replica.name) for one in candidates), default=0)
    return [
        f"{one.replica.name:<{width}}  {one.text}"
        f"  ({'eligible' if one.is_eligible else 'not eligible'})"
        for one in candidates
    ]


def view_change_targets(view: GroupView) -> list[ReplicaView]:
    """Return the replicas that must leave the view of a primary that does not answer.

    Raises `FailoverRefused` if a primary answers, or if there is no quorum to elect another.
    """
    if view.primary is not None:
        raise FailoverRefused(
            f"{view.primary.replica} is the primary and answers: leave out --unplanned"
        )
    first = view.reasons[0]
    # A quorum may replace a primary that only the operator cannot reach.
    has_other_remedy = first.remedy and (first.replica is None or view.answering < view.quorum)
    if first.code is ReasonCode.CERTIFICATE_EXPIRED or has_other_remedy:
        raise FailoverRefused(f"{first.text}. {remedy_of(first)}")
    if view.answering < view.quorum:
        raise FailoverRefused(
            f"{view.reasons[0].text}. Only a quorum can elect a primary without losing"
            " acknowledged data, so bring replicas back. If they are permanently lost, see: fusee"
            " cluster recover --help"
        )
    return [
        one
        for one in view.replicas
        if one.status == ReplicaCondition.NORMAL and one.role is ReplicaRole.NONE
    ]


def outcome_of(view: GroupView, ended_view: int, head_op: int) -> PrimaryInfo | None:
    """Return the primary of a view after `ended_view` once a quorum holds `head_op`, else None."""
    leader = view.primary
    if leader is None or leader.view <= ended_view or (view.confirmed_op or 0) < head_op:
        return None
    return leader
