"""The fields of a run's description that concern its parent and its children."""

from collections.abc import Iterator, Sequence
from typing import TypedDict

import msgspec

from fusee.base.limits import TREE_RUNS_MAX
from fusee.journal.links import Links
from fusee.record.kinds import (
    AnyRecord,
    ChildrenInherited,
    ChildReopened,
    ChildScheduled,
    ChildStarted,
    ClosePolicy,
)
lazy from fusee.journal.history import History


class ChildInfo(msgspec.Struct, frozen=True):
    """A child of a run. `ordinal` is that of the child's first run, if it has continued as new."""

    id: str
    ordinal: int
    close_policy: str | None
    """terminate, cancel or abandon. None if the run only waits for it, and did not start it."""


class LinkFields(TypedDict, total=False):
    """Keyword arguments of `RunInfo`."""

    parent: str
    parent_ordinal: int
    children: list[ChildInfo]
    child_count: int
    open_children: int


def link_fields(ordinal: int, history: History, turns: Sequence[Sequence[AnyRecord]]) -> LinkFields:
    """Return what the records of a run say about its parent and its children."""
    fields = LinkFields()
    parent = history.started.parent
    if parent is not None:
        fields["parent"], fields["parent_ordinal"] = parent.workflow_id, parent.ordinal
    if history.has_links:
        children: dict[tuple[str, int], ChildInfo] = {}
        for child in children_in(history, turns):
            children.setdefault((child.id, child.ordinal), child)
        fields["children"] = list(children.values())[:TREE_RUNS_MAX]
        fields["child_count"] = len(children)
        if history.closed is None:
            links = Links(ordinal)
            for records in turns:
                links.add(records)
            fields["open_children"] = len({link.workflow_id for link in links.children.values()})
    return fields


def children_in(history: History, turns: Sequence[Sequence[AnyRecord]]) -> Iterator[ChildInfo]:
    """Yield the children that these turns have started, attached, inherited or taken back."""
    for record in (record for records in turns for record in records):
        if isinstance(record, ChildrenInherited):
            for link in record.children:
                yield ChildInfo(link.workflow_id, link.ordinal, _policy_name(link.close_policy))
        elif isinstance(record, ChildReopened):
            link = record.link
            yield ChildInfo(link.workflow_id, link.ordinal, _policy_name(link.close_policy))
        elif isinstance(record, ChildStarted):
            call = history.scheduled[record.position]
            assert isinstance(call, ChildScheduled), "only a child is started"
            policy = _policy_name(call.close_policy) if record.is_new else None
            yield ChildInfo(call.target, record.ordinal, policy)


def _policy_name(policy: int) -> str:
    return ClosePolicy(policy).name.lower()
