"""What `fusee cluster status` says of a group that is to begin, or to grow."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.admin.status.group_view import HAS_LOG

if TYPE_CHECKING:
    from fusee.admin.status.group_view import GroupView, Learner

_CUT_OFF = "An init was cut off; the same command finishes it"


def on_founding(view: GroupView) -> list[str]:
    """Return how blank replicas become a group."""
    lines = [f"wanted too: {stray.text}" for stray in view.strays]
    begun = _CUT_OFF if view.group_id else ""
    seeds = ",".join(view.planned) or "ADDRESS for each replica"
    old = next((one.name for one in view.replicas if HAS_LOG in one.flags), None)
    command = f"fusee cluster init --seed {seeds}{f' --from {old}' if old else ''}"
    return [*lines, f"{begun or 'To make them a group, once all of them answer'}: {command}"]


def on_finishing(view: GroupView) -> str:
    """Return how those join whom an init has only reserved."""
    return f"{_CUT_OFF}: fusee cluster init --seed {','.join(one.address for one in view.replicas)}"


def on_newcomers(view: GroupView) -> list[str]:
    """Return how far those are who are to join, and what goes on with it."""
    lines = [_told(one) for one in view.newcomers]
    idle = [one for one in view.newcomers if not one.is_awaited]
    joining = [one.address for one in idle if one.slot >= len(view.replicas)]
    if joining:
        more = "" if len(joining) > 1 else ",ADDRESS"
        lines.append(f"To go on with it: fusee cluster grow --with {','.join(joining)}{more}")
    elif view.replicas and not view.newcomers and len(view.replicas) == 1:
        lines.append(
            "One replica: what its disk loses is lost. Start two more on empty directories, then:"
            " fusee cluster grow --with ADDRESS,ADDRESS"
        )
    lines += [
        f"To go on with it: fusee cluster replace {one.name} --with {one.address}"
        for one in idle
        if one.slot < len(view.replicas)
    ]
    return lines


def _told(one: Learner) -> str:
    who = f"{one.name} at {one.address} is to be a member"
    if not one.is_awaited:
        return f"{who} and learns, but nobody waits for it"
    if one.lag_ops is None:
        return f"{who}, and the group has not heard it yet"
    return f"{who}: {one.lag_ops:,} batches behind"
