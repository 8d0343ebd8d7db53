"""The part of the fold that knows search attributes: what a run is found by after some groups."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.record.attributes import attributes_text, changed, read_attributes
from fusee.record.group import DESCRIBES, decode_records
from fusee.record.kinds import Described

if TYPE_CHECKING:
    from collections.abc import Iterable

    from fusee.record.group import Group


def described(search: str, groups: Iterable[Group]) -> str:
    """Return the attributes of a run after groups, as the text that its row has."""
    changes = [
        record.changes
        for group in groups
        if group.marks & DESCRIBES
        for record in decode_records(group.records)
        if isinstance(record, Described)
    ]
    if not changes:
        return search
    attributes = read_attributes(search)
    for change in changes:
        attributes = changed(attributes, change)
    return attributes_text(attributes)
