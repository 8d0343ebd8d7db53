"""The audit trail: who has deleted or dismissed a run, or changed a schedule or a setting.

The settings are limits, queues and corrections of the time.

These actions have no open run that could record them, so their entries are kept in hidden runs
(CT-15). Every list of runs must skip those, and so one run holds a whole page of entries.

    full page, full page, ..., newest page      each action replaces the newest page

The newest page names the others. When there are too many, the oldest is deleted.
"""

from collections.abc import Iterable, Sequence
from itertools import groupby
from operator import attrgetter

from msgspec.structs import replace

from fusee.base.checksum import hash128
from fusee.base.clock_corrections import NO_CORRECTIONS, ClockCorrections
from fusee.base.durations import instant
from fusee.base.errors import KeyMissing, RunNotFound
from fusee.base.limits import KIB
from fusee.engine.encryption.policy import is_confidential
from fusee.engine.reports.control_info import EVENTS_MAX, ControlEvent
from fusee.engine.runs.hidden_runs import record_in
from fusee.engine.runs.run_table import (
    DELETIONS_ID,
    DISMISSALS_ID,
    SCHEDULE_CHANGES_ID,
    SETTING_CHANGES_ID,
    RunTable,
)
from fusee.record.encryption.cipher import BadCiphertext, Cipher, decrypt, key_id_of
from fusee.record.encryption.turns import Unreadable
from fusee.record.group import encode_records
from fusee.record.kinds import Actor, AuditEntry, AuditKind, AuditPage
lazy from fusee.engine.core import Core
lazy from fusee.engine.reports.describe import RunInfo
lazy from fusee.engine.runs.run_state import FinishedRun, RunState

PAGE_BYTES = 8 * KIB
"""A page with this many bytes of entries is full."""
FULL_PAGES_MAX = 64
TRAIL_IDS: dict[AuditKind, str] = {
    "run": DELETIONS_ID,
    "schedule": SCHEDULE_CHANGES_ID,
    "limit": SETTING_CHANGES_ID,
    "queue": SETTING_CHANGES_ID,
    "clock": SETTING_CHANGES_ID,
    "dismissal": DISMISSALS_ID,
}
"""The trails are separate, so that a bulk deletion does not displace the changes of a limit."""
_CONTEXT = b"fusee audit"
_NO_PAGE = AuditPage(0, (), ())


def _digest(text: str) -> bytes:
    return hash128(text.encode())[:8]


def subject_of(kind: AuditKind, name: str) -> bytes:
    """Return the digest by which entries name their subject. A deleted run's ID is not kept."""
    return _digest(f"{kind} {name}")


def new_entry(
    core: Core, subject: bytes, action: str, detail: str, actor: Actor, request_id: str
) -> AuditEntry:
    """Return the entry of an action. If a needed key is missing, it has no reason (EN-4)."""
    reason, cipher = actor.reason.encode(), core.table.codec.cipher
    is_encrypted = bool(reason) and is_confidential(core)
    if is_encrypted:
        reason = b"" if cipher is None else cipher.encrypt(reason, _CONTEXT + subject)
    request = _digest(request_id)
    return AuditEntry(
        core.log.now_us(), subject, request, action, detail, actor.by, reason, is_encrypted
    )


def append_entry(core: Core, kind: AuditKind, entry: AuditEntry) -> None:
    """Add an entry to its trail. Raises `RunStoreDamaged`."""
    hidden, trail_id = core.hidden, TRAIL_IDS[kind]
    newest = hidden.latest(trail_id, AuditPage) or _NO_PAGE
    if len(encode_records(newest.entries)) < PAGE_BYTES:
        hidden.replace(trail_id, AuditPage(entry.at_us, (*newest.entries, entry), newest.older))
    else:
        older = (*newest.older, hidden.last_ordinal(trail_id))
        page = AuditPage(entry.at_us, (entry,), older[-FULL_PAGES_MAX:])
        hidden.append(trail_id, [page], deleted=older[:-FULL_PAGES_MAX])


def _page_in(run: RunState | FinishedRun | None) -> AuditPage:
    return record_in(run, AuditPage) or _NO_PAGE


def find_entries(
    table: RunTable, kind: AuditKind, subjects: Iterable[bytes]
) -> dict[bytes, list[AuditEntry]]:
    """Return the newest entries of each subject, oldest first. Raises `RunStoreDamaged`."""
    newest = _page_in(table.latest(TRAIL_IDS[kind]))
    pages = [*(_page_in(table.find(TRAIL_IDS[kind], ordinal)) for ordinal in newest.older), newest]
    found: dict[bytes, dict[bytes, AuditEntry]] = {subject: {} for subject in subjects}
    for page in pages:
        for entry in page.entries:
            if entry.subject in found:  # Of a repeated request, the first attempt counts.
                first = found[entry.subject].setdefault(entry.request, entry)
                if entry.detail and not first.detail:  # A trigger's run is known only later.
                    found[entry.subject][entry.request] = replace(first, detail=entry.detail)
    return {subject: _shown([*entries.values()]) for subject, entries in found.items()}


def _shown(entries: Sequence[AuditEntry]) -> list[AuditEntry]:
    """Keep the newest entries. An application puts its schedules at each start, so earlier puts
    without a reason are dropped first."""
    puts = [one.request for one in entries if one.action == "put" and not one.reason]
    dropped = set(puts[:-1][: max(0, len(entries) - EVENTS_MAX)])
    return [one for one in entries if one.request not in dropped][-EVENTS_MAX:]


def events_of(
    entries: Sequence[AuditEntry],
    cipher: Cipher | None,
    corrections: ClockCorrections = NO_CORRECTIONS,
) -> list[ControlEvent]:
    """Describe entries. A reason that `cipher` cannot decrypt becomes a placeholder."""
    return [
        ControlEvent(
            one.action,
            instant(corrections.real_us(one.at_us)),
            _reason(one, cipher),
            one.by,
            "",
            one.detail,
        )
        for one in entries
    ]


def _reason(entry: AuditEntry, cipher: Cipher | None) -> str:
    reason = entry.reason
    if reason and entry.is_encrypted:
        try:
            reason = decrypt(cipher, reason, _CONTEXT + entry.subject)
        except (KeyMissing, BadCiphertext) as error:
            return Unreadable(key_id_of(reason), is_damaged=isinstance(error, BadCiphertext)).text
    return reason.decode(errors="replace")


def with_dismissals(info: RunInfo, events: Sequence[ControlEvent]) -> RunInfo:
    """Add a run's dismissals to its events. Of a request that was repeated, the first counts."""
    firsts = [next(same) for _, same in groupby(events, attrgetter("action", "by", "reason"))]
    return replace(info, control_events=[*info.control_events, *firsts][-EVENTS_MAX:])


def deletion_text(event: ControlEvent) -> str:
    """Return who has deleted something, when and why, for an error about it."""
    why = f", with the reason {event.reason!r}" if event.reason else ""
    return f"{event.by or 'an unnamed client'!r} deleted it at {event.at:%Y-%m-%d %H:%M:%SZ}{why}"


def with_deletion(error: RunNotFound, run: str, events: Sequence[ControlEvent]) -> RunNotFound:
    """Return the error for a run that is gone, with its deletion if the trail has that."""
    if not events:
        return error
    return RunNotFound(f"run {run} is gone: {deletion_text(events[-1])}", error.gone)
