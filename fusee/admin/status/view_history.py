"""Merge the view histories of the replicas into the history of the group. Does no I/O."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

import msgspec

lazy from fusee.wire.admin_messages import ViewBegun

_FOLLOWED = "others"
"""The cause of a view on a replica that only followed the others."""
_STARTED = "started"
"""The cause of the first view of a process, which may have begun long before that process."""


class ViewHistoryEntry(msgspec.Struct, frozen=True):
    """One view change. `before` is None for the oldest known view."""

    at_us: int
    view: int
    primary: int
    before: ViewBegun | None
    cause: str
    took_ms: int
    by: str
    """The operator who requested the change; empty if none did, or if that is not recorded."""
    name: str = ""
    """The primary's name, or empty if no replica has recorded it."""


def changes_of(told: Mapping[int, Iterable[ViewBegun]]) -> tuple[ViewHistoryEntry, ...]:
    """Return the views of a group, newest first. `told` maps each slot to its history.

    A view's start time and duration come from its primary, if it has reported. The cause comes from
    the earliest replica that did not merely follow the others.
    """
    by_view: dict[int, dict[int, ViewBegun]] = {}
    for slot, views in told.items():
        for begun in views:
            by_view.setdefault(begun.view, {})[slot] = begun
    found: list[ViewHistoryEntry] = []
    before: ViewBegun | None = None
    for view in sorted(by_view):
        tellers = by_view[view]
        first = min(tellers.values(), key=lambda begun: begun.at_us)
        began = tellers.get(first.primary, first)
        # A replica that was started and joined the view later is not the reason for it.
        ignored = {_FOLLOWED} if _STARTED in (first.cause, began.cause) else {_FOLLOWED, _STARTED}
        movers = [begun for begun in tellers.values() if begun.cause not in ignored]
        if not movers:
            movers = [begun for begun in tellers.values() if _started_before(begun, first.at_us)]
        mover = min(movers, key=lambda begun: begun.at_us) if movers else began
        # Every replica sees which command has ended an epoch, but not all know its operator.
        operators = (one.by for one in (mover, *tellers.values()) if one.cause == mover.cause)
        began = msgspec.structs.replace(began, name=max(one.name for one in tellers.values()))
        found.append(
            ViewHistoryEntry(
                began.at_us,
                view,
                began.primary,
                before,
                mover.cause,
                began.took_ms,
                next(filter(None, operators), ""),
                began.name,
            )
        )
        before = began
    return tuple(reversed(found))


def _started_before(begun: ViewBegun, at_us: int) -> bool:
    """Whether this is the first view of a process that was already running at `at_us`."""
    return begun.cause == _STARTED and begun.at_us - begun.took_ms * 1000 <= at_us
