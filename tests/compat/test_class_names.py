"""Journals name the classes of Fusee's results when a user's value or error holds one.

The names and bytes here are those of earlier releases. They may be added to, but never changed.
"""

from __future__ import annotations

from typing import Any

import pytest

from fusee import JournalEntry, LimitInfo, RunInfo, RunStatus, Snapshot
from fusee.engine.reports.control_info import ControlEvent
from fusee.engine.reports.describe import PendingOperation, RunListRow, UnreadSignal
from fusee.engine.reports.link_info import ChildInfo
from fusee.engine.reports.list_types import RunCount
from fusee.engine.reports.tree import Branch, RunTree
from fusee.values.codec.payload import codec_for, register_classes
from fusee.values.codec.plan import PlanError
from fusee.values.failure.encode import decode_failure, encode_failure
from fusee.values.failure.recorded import FailureInfo, find_object, name_of_class

PINNED = {
    "fusee.engine.control_info:ControlEvent": ControlEvent,
    "fusee.engine.describe:JournalEntry": JournalEntry,
    "fusee.engine.describe:PendingOperation": PendingOperation,
    "fusee.engine.describe:RunInfo": RunInfo,
    "fusee.engine.describe:RunListRow": RunListRow,
    "fusee.engine.describe:RunStatus": RunStatus,
    "fusee.engine.describe:UnreadSignal": UnreadSignal,
    "fusee.engine.link_info:ChildInfo": ChildInfo,
    "fusee.engine.list_types:RunCount": RunCount,
    "fusee.engine.permits:LimitInfo": LimitInfo,
    "fusee.engine.tree:Branch": Branch,
    "fusee.engine.tree:RunTree": RunTree,
    "fusee.record.codec.plan:PlanError": PlanError,
    "fusee.record.failure.recorded:FailureInfo": FailureInfo,
    "fusee.record.failure.snapshot:Snapshot": Snapshot,
}


@pytest.mark.parametrize("name", PINNED)
def test_a_class_is_recorded_and_found_under_its_permanent_name(name):
    assert name_of_class(PINNED[name]) == name
    assert find_object(name) is PINNED[name]


def test_a_status_in_a_value_without_annotation_keeps_its_bytes():
    stored = b'{"$fusee":["object","fusee.engine.describe:RunStatus","failed"]}'
    register_classes(RunStatus, where="a test")
    codec = codec_for(Any, where="a test")

    assert codec.encode(RunStatus.FAILED) == stored
    assert codec.decode(stored) is RunStatus.FAILED


def test_a_status_in_an_error_keeps_its_name():
    stored = encode_failure(ValueError(RunStatus.FAILED))

    assert b"fusee.engine.describe:RunStatus" in stored
    assert decode_failure(stored).args[0] is RunStatus.FAILED
