"""What the controller knows about a Helm release at one moment. Does no I/O."""

from __future__ import annotations

from datetime import datetime
from typing import Any

import msgspec

lazy from fusee.admin.status.group_view import GroupView

SETTLED_AFTER_S = 10
"""A pod must be ready for this long before the next one restarts."""
CRASHES_MAX = 2
_STUCK_AFTER_S = 10


class Pod(msgspec.Struct, frozen=True, kw_only=True):
    """The pod of one replica."""

    name: str
    uid: str = ""
    is_current: bool = True
    """It was created from the StatefulSet's present template."""
    is_scheduled: bool = True
    is_ready: bool = True
    is_settled: bool = True
    is_stopping: bool = False
    keeps_crashing: bool = False
    trouble: str = ""
    """Why it is not settled, as words that follow its name."""


class State(msgspec.Struct, frozen=True, kw_only=True):
    """The objects of a release, and its group."""

    name: str
    size: int
    """The wanted number of replicas."""
    scale: int
    """The StatefulSet's number of replicas."""
    pods: tuple[Pod, ...]
    view: GroupView | None
    """None if no replica answers."""
    answering: frozenset[str]
    empty: frozenset[str] = frozenset()
    """The replicas that have started on an empty volume, and have not joined yet."""
    has_had_group: bool = True
    leaving: tuple[str, ...] = ()
    """The replicas that a controller has begun to remove, and whose claims it has not deleted."""

    def names(self, count: int) -> tuple[str, ...]:
        """Return the names of the first replicas."""
        return tuple(f"{self.name}-{ordinal}" for ordinal in range(count))


def pod_of(document: Any, revision: str, now_s: float) -> Pod:
    """Read a pod as the API returns it. `revision` is the hash of the present template."""
    metadata, status = document["metadata"], document["status"]
    conditions = {one["type"]: one for one in status.get("conditions", ())}
    container: Any = {}
    for one in status.get("containerStatuses", ()):
        if one["name"] == "fusee":
            container = one
    waiting = container.get("state", {}).get("waiting", {})
    has_exited = (
        "terminated" in container.get("state", {}) or waiting.get("reason") == "CrashLoopBackOff"
    )
    deadline = metadata.get("deletionTimestamp")
    is_scheduled = bool(document["spec"].get("nodeName"))
    is_ready = not deadline and conditions.get("Ready", {}).get("status") == "True"

    def age_s(timestamp: str) -> float:
        return now_s - datetime.fromisoformat(timestamp).timestamp()

    if deadline and age_s(deadline) > _STUCK_AFTER_S:
        trouble = 'does not stop; see "A lost node" in docs/run/kubernetes.md'
    elif deadline:
        trouble = "is stopping"
    elif not is_scheduled:
        trouble = f"has no node: {conditions.get('PodScheduled', {}).get('message', 'it is new')}"
    elif waiting:
        trouble = f"is not running: {waiting.get('message') or waiting.get('reason')}"
    elif not is_ready:
        trouble = "is not ready"
    elif age_s(conditions["Ready"]["lastTransitionTime"]) < SETTLED_AFTER_S:
        trouble = "has just become ready"
    else:
        trouble = ""
    return Pod(
        name=metadata["name"],
        uid=metadata["uid"],
        is_current=metadata["labels"].get("controller-revision-hash") == revision,
        is_scheduled=is_scheduled,
        is_ready=is_ready,
        is_settled=not trouble,
        is_stopping=bool(deadline),
        keeps_crashing=has_exited and container["restartCount"] >= CRASHES_MAX,
        trouble=trouble,
    )
