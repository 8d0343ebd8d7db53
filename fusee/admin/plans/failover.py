"""Moving the lead: what may be asked of whom, and what has come of it. Pure.

A failover is known by the view that it ends. That view can end only once, so whoever asked for
it, and however often, finds the same outcome: the first later view that a quorum is in (AD-6).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from fusee.admin.status.candidates import candidates_of
from fusee.admin.status.group_view import ReplicaRole
from fusee.wire.admin_messages import ReplicaCondition

if TYPE_CHECKING:
    from fusee.admin.status.candidates import Candidate
    from fusee.admin.status.group_view import GroupView, PrimaryInfo, ReplicaView


class FailoverRefused(Exception):
    """The lead stays where it is; the text says why, and what to do."""


class FailoverPlan(msgspec.Struct, frozen=True):
    """A planned handover."""

    primary: ReplicaView
    view: int
    """The view that ends."""
    to: ReplicaView
    head_op: int
    """What was ordered by then; a quorum has it before this is done."""


def plan_move(view: GroupView, to: str | None) -> FailoverPlan:
    """Return who hands over to whom. Raises `FailoverRefused` with the reason of every
    candidate."""
    leader = view.primary
    if leader is None:
        raise FailoverRefused(
            f"{view.reasons[0].text}: there is nobody to hand over the lead. A quorum elects a"
            " primary by itself"
        )
    candidates = candidates_of(view)
    told = "".join(f"\n  {line}" for line in lines_of(candidates))
    primary = view.replicas[leader.slot]
    if to == primary.name:
        raise FailoverRefused(f"{to} leads already, view {leader.view}")
    eligible = [one for one in candidates if one.is_eligible]
    chosen = next((one for one in eligible if to in (None, one.replica.name)), None)
    if chosen is None:
        who = f"{to} cannot lead" if to is not None else "nobody else can lead"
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


def who_suspects(view: GroupView) -> list[ReplicaView]:
    """Return who is asked to leave the view of a primary that does not answer.

    Raises `FailoverRefused` where a primary answers, or no quorum is there to elect another one.
    """
    if view.primary is not None:
        raise FailoverRefused(f"{view.primary.replica} leads and answers: leave out --unplanned")
    if view.answering < view.quorum:
        raise FailoverRefused(
            f"{view.reasons[0].text}. Only a quorum can choose a primary without losing what was"
            " acknowledged, so nothing here forces one: bring replicas back. If they are gone for"
            " good, see: fusee cluster recover --help"
        )
    return [
        one
        for one in view.replicas
        if one.status == ReplicaCondition.NORMAL and one.role is ReplicaRole.NONE
    ]


def outcome_of(view: GroupView, ended_view: int, head_op: int) -> PrimaryInfo | None:
    """Return who leads after a view, once a quorum has everything in the new one; None before."""
    leader = view.primary
    if leader is None or leader.view <= ended_view or (view.confirmed_op or 0) < head_op:
        return None
    return leader
