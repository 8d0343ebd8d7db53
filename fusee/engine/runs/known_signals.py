"""Recognize a repetition of a signal that an earlier run of a chain has read (SG-3).

A run begins with digests of those signals. If both it and its predecessor share their signals, it
begins only with what that run has added, and records the whole when it stops sharing (CN-10).
"""

from collections.abc import Container

from fusee.base.checksum import hash128
from fusee.base.limits import SIGNALS_KNOWN_MAX
from fusee.engine.runs.run_state import FinishedRun, RunState, records_of
from fusee.record.encryption.turns import Unreadable
from fusee.record.kinds import SignalsKnown
from fusee.values.codec.exact import plain_payload
lazy from fusee.engine.core import Core
lazy from fusee.engine.runs.run_table import RunTable
lazy from fusee.engine.runs.signals import Signals

_MARK_BYTES = 8
_KNOWN_BYTES = 2 * _MARK_BYTES


def newly_known(core: Core, signals: Signals, unseen: Container[int]) -> bytes:
    """Return the digests of the signals that a run has read.

    Only a worker needs those from other runs. Elsewhere they are atomic with their sender.
    """
    return known_after(
        *(
            _mark(signal.signal_id.encode()) + _mark(_named(signal.name, signal.payload))
            for signal in sorted(signals.read, key=lambda signal: signal.number)
            if signal.number not in unseen and (core.remote is not None or not signal.sender)
        )
    )


def known_after(*parts: bytes) -> bytes:
    """Join digests, oldest first, and keep the newest."""
    unreadable = next((part for part in parts if type(part) is Unreadable), None)
    return unreadable or b"".join(parts)[-SIGNALS_KNOWN_MAX * _KNOWN_BYTES :]


def known_signals(table: RunTable, run: RunState | FinishedRun) -> bytes:
    """Return the digests of what the earlier runs of a chain have read. May raise `IndexMiss`."""
    continues = run.continues
    if continues is None or not continues.has_part_of_known:
        return b"" if continues is None else continues.known
    signals = run.signals if isinstance(run, RunState) else None
    if signals is not None and signals.known is not None:
        return signals.known
    records = (record for records in records_of(run) for record in records)
    known = next((record.known for record in records if type(record) is SignalsKnown), None)
    if known is None:
        needed = continues.needed_runs(run.ordinal)[1:] if run.closed_status is None else ()
        earlier = [table.find(run.workflow_id, ordinal) for ordinal in needed]
        parts = (one.continues.known for one in earlier if one and one.continues)
        known = known_after(*parts, continues.known)
    if signals is not None:
        signals.known = known
    return known


def was_read_before(known: bytes, signal_id: str, name: str, payload: bytes) -> bool | None:
    """Return None if no digest has this signal ID, else whether that signal was equal."""
    if not known:
        return None
    mark = _mark(signal_id.encode())
    place = known.find(mark)
    while place % _KNOWN_BYTES and place >= 0:
        place = known.find(mark, place + 1)
    if place < 0:
        return None
    # A run below format level 3 has recorded the value without its details.
    payloads = payload, plain_payload(payload)
    marks = [_mark(data) for one in payloads for data in (one, _named(name, one))]
    return known[place + _MARK_BYTES : place + _KNOWN_BYTES] in marks


def _named(name: str, payload: bytes) -> bytes:
    return name.encode() + b"\0" + payload


def _mark(data: bytes) -> bytes:
    return hash128(data)[:_MARK_BYTES]
