"""The table that says which fields of records hold user data, and are therefore encrypted.

Every `bytes` field of a record must be listed in `ENCRYPTED` or in `CLEAR`; a test checks that. A
field that is in neither is encrypted, so a forgotten entry does not expose data. A `str` field is
encrypted only if it is listed.

The table is part of the stored format (EN-2): a released field never moves between the two sets.
"""

from collections.abc import Container
from typing import get_args

import msgspec

from fusee.record.kinds import AnyRecord

ENCRYPTED = frozenset(
    {
        "AttemptFailed.failure",
        "ChildScheduled.input",
        "ChildScheduled.memo",
        "Closed.payload",
        "Closed.reason",
        "Completed.payload",
        "Configured.memo",
        "Controlled.reason",
        "Continues.known",  # Digests of signal values, from which short values could be guessed.
        "Debounced.headers",
        "Debounced.input",
        "Drawn.value",
        "ErrorSeen.classes",
        "Heartbeat.details",
        "ItemsWritten.values",
        "MessageScheduled.input",
        "MessageScheduled.reason",
        "Reset.reason",
        "Resumed.reason",
        "NextStart.headers",
        "NextStart.input",
        "NextStart.memo",
        "OutputRead.key",
        "OutputRead.payload",
        "Scheduled.input",
        "SignalReceived.payload",
        "SignalReceived.reason",
        "SignalsKnown.known",
        "Started.input",
        "StartedWithHeaders.headers",
        "StartedWithHeaders.input",
        "StatusText.text",
        "TurnWritten.checksum",  # Short values could be guessed from it.
        "UpdateRefused.failure",
        "UpdateRequested.payload",
        "ValueRead.payload",
    }
)
CLEAR = frozenset(
    {
        "AuditPage.entries",  # Each has its reason encrypted.
        "CallStored.call",  # Its client has encrypted it as a whole.
        "Controlled.request_id",
        "Debounced.request_id",
        "NextStart.request_id",
        "Reset.request_id",
        "Resumed.request_id",
        "Started.request_id",
        "StartedWithHeaders.request_id",
        "UpdatesKnown.entries",
    }
)
"""Fields that the run store, or a replica without the key, must be able to read."""


def data_fields(
    kind: type[msgspec.Struct], encrypted: Container[str], clear: Container[str]
) -> tuple[str, ...]:
    """Return the fields of a class that hold user data according to a table, in their order."""
    return tuple(
        field.name
        for field in msgspec.structs.fields(kind)
        if (entry := f"{kind.__name__}.{field.name}") in encrypted
        or (holds_bytes(field.type) and entry not in clear)
    )


def holds_bytes(annotation: object) -> bool:
    """Return whether an annotation is `bytes` or contains it, as `bytes | None` does."""
    if isinstance(annotation, type) and issubclass(annotation, msgspec.Struct):
        return any(holds_bytes(field.type) for field in msgspec.structs.fields(annotation))
    return annotation is bytes or any(map(holds_bytes, get_args(annotation)))


def encrypted_fields() -> dict[type, tuple[str, ...]]:
    """Return the names of the encrypted fields of every kind of record."""
    return {kind: data_fields(kind, ENCRYPTED, CLEAR) for kind in get_args(AnyRecord)}
