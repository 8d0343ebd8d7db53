"""The advice that `fusee cluster status` prints while a group is being created or grown."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.admin.status.group_view import HAS_LOG

if TYPE_CHECKING:
    from fusee.admin.status.group_view import GroupView, Learner

_INTERRUPTED_INIT = "An init was interrupted; repeat it to finish"


def init_advice(view: GroupView) -> list[str]:
    """Return advice on how to turn blank replicas into a group."""
    lines = [f"also needed: {foreign.text}" for foreign in view.foreign_replicas]
    begun = _INTERRUPTED_INIT if view.group_id else ""
    seeds = ",".join(view.planned) or "ADDRESS for each replica"
    old = next((one.name for one in view.replicas if HAS_LOG in one.flags), None)
    command = f"fusee cluster init --seed {seeds}{f' --from {old}' if old else ''}"
    return [*lines, f"{begun or 'To create the group, once all replicas answer'}: {command}"]


def interrupted_init_advice(view: GroupView) -> str:
    """Return advice for replicas that an interrupted init has only reserved."""
    return (
        f"{_INTERRUPTED_INIT}: fusee cluster init --seed"
        f" {','.join(one.address for one in view.replicas)}"
    )


def learner_advice(view: GroupView) -> list[str]:
    """Return each learner's progress, and the command that resumes adding it."""
    lines = [_learner_line(one) for one in view.joining_replicas]
    idle = [one for one in view.joining_replicas if not one.is_awaited]
    joining = [one.address for one in idle if one.slot >= len(view.replicas)]
    if joining:
        more = "" if len(joining) > 1 else ",ADDRESS"
        lines.append(f"To resume: fusee cluster grow --with {','.join(joining)}{more}")
    elif view.replicas and not view.joining_replicas and len(view.replicas) == 1:
        lines.append(
            "The group has one replica, so losing its disk loses data. Start two more on empty"
            " directories, then: fusee cluster grow --with ADDRESS,ADDRESS"
        )
    lines += [
        f"To resume: fusee cluster replace {one.name} --with {one.address}"
        for one in idle
        if one.slot < len(view.replicas)
    ]
    return lines


def _learner_line(one: Learner) -> str:
    who = f"{one.name} at {one.address} is joining"
    if not one.is_awaited:
        return f"{who}, but no grow or replace command is waiting for it"
    if one.lag_ops is None:
        return f"{who}, but the primary has not heard from it yet"
    return f"{who}: {one.lag_ops:,} batches behind"
