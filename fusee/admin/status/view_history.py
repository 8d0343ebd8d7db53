"""The history of a group's views, put together from what each replica remembers. Pure."""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from fusee.wire.admin_messages import ViewBegun

_FOLLOWED = "others"
"""The cause of a view on a replica that only followed the others."""
_STARTED = "started"
"""The cause of the first view of a process, which may have begun long before that process."""


class ViewHistoryEntry(msgspec.Struct, frozen=True):
    """A view that took the place of another. `before` is None for the oldest one known."""

    at_us: int
    view: int
    primary: int
    before: ViewBegun | None
    cause: str
    took_ms: int
    by: str
    """Who had asked for it; empty where nobody had, or nobody remembers."""


def changes_of(told: Mapping[int, Iterable[ViewBegun]]) -> tuple[ViewHistoryEntry, ...]:
    """Return the views of a group, the newest first; `told` is by slot.

    When a view began, and how long that took, is its primary's word where there is one. Why it
    began is the word of whoever did not only follow the others, the first of them.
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
        found.append(
            ViewHistoryEntry(
                began.at_us, view, began.primary, before, mover.cause, began.took_ms, mover.by
            )
        )
        before = began
    return tuple(reversed(found))


def _started_before(begun: ViewBegun, at_us: int) -> bool:
    """Whether this is the first view of a process that was already running at `at_us`."""
    return begun.cause == _STARTED and begun.at_us - begun.took_ms * 1000 <= at_us
