"""Turn the records of a scenario into the JSON that is compared.

Every field of a record is kept unless this module names it, so a new field is compared too.
README.md lists what is left out, and why.
"""

from __future__ import annotations

from contextlib import suppress
from datetime import UTC, datetime, timedelta
from functools import cache
from typing import TYPE_CHECKING, Any

import msgspec
from msgspec.json import decode, encode

from conformance.scenario import ROOT, Json
from fusee.record import kinds
from fusee.record.schedules import SCHEDULE_ID_PREFIX
from fusee.values.failure.report import FailureReader

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from fusee.values.failure.recorded import FailureInfo

_OF_THE_PROCESS = (kinds.Parked, kinds.Resumed, kinds.StepWriter, kinds.BuildChanged)
_OF_THE_LANGUAGE = (kinds.ErrorSeen, kinds.MapLimited)
_LEFT_OUT = {
    *("at_us", "first_started_us", "started_us", "order"),
    *("python", "fusee", "format_level", "by", "pending"),
    *("request_id", "signal_id", "known", "entries"),
    *("cut", "source_records", "groups"),
    *("entries_before", "streams"),
}
_INSTANTS = {"due_us", "start_us", "deadline_us"}
_FIXED_US = 1_000_000_000_000_000
"""A scenario names only instants before this one, in 2001. They are compared as they are."""
_PAYLOADS = {"input", "payload", "details", "memo", "headers"}
_ADVICE = "the conflict policy 'use_existing'", "ctx.options(on_conflict='use_existing')"
"""How a host and Python word the advice of `AlreadyRunning`. Scenarios have Python's."""
_SEVERAL_FORMS = {"show time": datetime, "show duration": timedelta}
"""The steps whose input has several correct texts, such as PT90S and PT1M30S."""
_ENUMS: dict[str, Callable[[int], Any]] = {
    "op": kinds.OpKind,
    "outcome": kinds.Outcome,
    "status": kinds.Status,
    "action": kinds.Action,
    "stage": kinds.Stage,
    "close_policy": kinds.ClosePolicy,
}


class Journals:
    """The journals of the runs of one copy of a scenario."""

    def __init__(self, root: str) -> None:
        self.by_run: dict[str, list[Json]] = {}
        self.record_count = 0
        self._aliases = {root: ROOT}
        """Texts that differ between two copies, and what takes their place."""
        self._undelivered: dict[str, dict[int, Json]] = {}

    def add(self, workflow_id: str, ordinal: int, records: Iterable[kinds.Record]) -> str:
        """Append the records of a turn, and return the key of their run."""
        key = f"{self.aliased(workflow_id)}/{ordinal}"
        journal = self.by_run.setdefault(key, [])
        undelivered = self._undelivered.setdefault(key, {})
        length = len(journal)
        for record in records:
            if isinstance(record, kinds.Completed) and not record.delivered:
                delivered = msgspec.structs.replace(record, delivered=True)
                undelivered[record.position] = self._json_of(delivered)
            elif isinstance(record, kinds.Delivered) and record.position in undelivered:
                journal.append(undelivered.pop(record.position))
            elif not isinstance(record, _OF_THE_PROCESS + _OF_THE_LANGUAGE):
                if isinstance(record, kinds.Closed):
                    journal += [{**one, "delivered": False} for one in undelivered.values()]
                journal.append(self._json_of(record))
        self.record_count += len(journal) - length
        return key

    def aliased(self, value: Any) -> Any:
        """Return JSON without the texts that differ between two copies."""
        text = encode(value)
        for actual, alias in self._aliases.items():
            text = text.replace(actual.encode(), alias.encode())
        return decode(text)

    def _json_of(self, record: kinds.Record) -> Json:
        found: Json = {"record": type(record).__name__}
        for name, default in _fields_of(type(record)):
            value = getattr(record, name)
            if value not in (default, b""):
                found[name] = self._field(record, name, value)
        result: Json = self.aliased(found)
        return result

    def _field(self, record: Any, name: str, value: Any) -> Any:
        if name == "stage" and isinstance(record, kinds.Queued):
            return kinds.QueueStage(value).name.lower()
        if name == "parent" and value.workflow_id.startswith(SCHEDULE_ID_PREFIX):
            return value.workflow_id  # The position in a schedule's journal depends on timing.
        if isinstance(value, kinds.OpRef):  # The call's own record has its close policy.
            return [value.workflow_id, value.ordinal, value.position, value.depth]
        if name in _ENUMS:
            return _ENUMS[name](value).name.lower()
        if name in _INSTANTS:
            if isinstance(record, kinds.Configured):
                return "<time>"  # That of a child counts from its parent's call.
            return value if value < _FIXED_US else f"+{value - record.at_us}"
        if name == "failure" or (name == "payload" and _has_failed(record)):
            return _failure_of(FailureReader().read(value))
        if name in _PAYLOADS:
            return _payload_of(record, name, decode(value))
        if name == "value":
            return self._drawn(record)
        return value.decode() if name == "text" else msgspec.to_builtins(value)

    def _drawn(self, record: kinds.Drawn) -> str:
        """Name a drawn value, so that a payload which has it is the same in every copy."""
        kind = kinds.OpKind(record.op)
        number = int.from_bytes(record.value, "big")
        if kind is kinds.OpKind.NOW:
            drawn = number // 1000
        else:
            drawn = number >> 11 if kind is kinds.OpKind.RANDOM else decode(record.text())
        label = kind.name.lower()
        # Two times may be equal, so only the other values are told apart by their position.
        alias = "<now>" if kind is kinds.OpKind.NOW else f"<{label} {record.position}>"
        self._aliases[f"<{drawn}>"] = alias
        return alias


@cache
def _fields_of(kind: type[kinds.Record]) -> list[tuple[str, object]]:
    return [
        (one.name, one.default_factory() if callable(one.default_factory) else one.default)
        for one in msgspec.structs.fields(kind)
        if one.name not in _LEFT_OUT
    ]


def _payload_of(record: kinds.Record, field: str, decoded: Any) -> Any:
    if getattr(record, "op", None) == kinds.OpKind.COMPLETION:
        del decoded["secret"]
    elif isinstance(record, kinds.Scheduled) and record.name in _SEVERAL_FORMS:
        decoded["input"] = _one_form(decoded["input"], _SEVERAL_FORMS[record.name])
    elif field == "memo" and decoded.get("is_manual"):
        decoded["scheduled_at"] = "<time>"
    return decoded


def _one_form(text: object, kind: type[Any]) -> object:
    """Return Python's text for a time in UTC or for a duration, and anything else as it is."""
    with suppress(msgspec.ValidationError):
        value = msgspec.convert(text, kind)
        has_zone = isinstance(value, datetime) and value.tzinfo is not None
        return msgspec.to_builtins(value.astimezone(UTC) if has_zone else value)
    return text


def _has_failed(record: kinds.Record) -> bool:
    if isinstance(record, kinds.Completed):
        return record.outcome == kinds.Outcome.FAILURE
    return isinstance(record, kinds.Closed) and record.status != kinds.Status.COMPLETED


def _failure_of(failure: FailureInfo | None) -> Json | None:
    if failure is None:
        return None
    message = failure.message
    if failure.type == "AlreadyRunning":
        message = message.replace(*_ADVICE)
    found: Json = {"type": failure.type, "message": message}
    if failure.type == "StepCancelled":
        del found["message"]  # It says whether the function had begun, which a kill changes.
    elif failure.cause is not None:
        found["cause"] = _failure_of(failure.cause)
    return found
