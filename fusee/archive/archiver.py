"""Keep the archive of a running engine up to date, in rounds on a background thread.

A round uploads the buffered batches as segments, and now and then moves the head over them (AR-10).
It also starts and publishes bases, and expires old ones. A failed round, a restart and a failover
all lead to the same next round, which learns the archive's end from the store.

Only the primary writes. The other replicas read the head now and then, to learn how much of their
log they must keep. The engine never waits for a round, except briefly when it closes (AR-1).
"""

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from threading import Event
from typing import NamedTuple, Protocol

from msgspec.structs import replace

from fusee.archive.base_upload import BaseUpload
from fusee.archive.errors import ArchiveError, ArchiveForked, ArchiveUnavailable
from fusee.archive.head import Base, Head, Position
from fusee.archive.layout import Archive
from fusee.archive.objects import open_objects
from fusee.base.clock_corrections import NO_CORRECTIONS, ClockCorrections
from fusee.base.durations import LATEST_US
from fusee.base.limits import ARCHIVE_SEGMENT_BYTES, KIB, MIB, SHARD_COUNT
from fusee.base.logging import logger
lazy from fusee.archive.buffer import BatchBuffer
lazy from fusee.archive.client_settings import StoreAddress
lazy from fusee.archive.marker import ArchiveMarker
lazy from fusee.base.measurements import ArchiveMeasurements
lazy from fusee.io.host.environment import Environment
lazy from fusee.log.archive_hold import ArchiveHold
lazy from fusee.store.location import DatabaseLocation

LOGGER = logger("fusee.backup")
IDLE_ROUND_S = 15.0
"""The pause between two rounds that have nothing to upload, and between two reads of the head."""
LIST_S = 60.0
"""How often a writer checks that the store still has the segments after the stored head."""
HEAD_LAG_S_MAX = 300.0
"""How long the stored head may lag. Each write of it leaves a version in a versioned bucket."""
HEAD_LAG_BYTES_MAX = 256 * MIB
"""By how much log it may lag. The other replicas keep that log on their disks."""
_BATCH_BYTES_MIN = 4 * KIB
"""What a batch takes in the log at least."""
BASE_RETRY_S_MAX = 300.0
LOG_AGAIN_S = 300.0
"""How often a lasting failure is logged."""


@dataclass(frozen=True, slots=True)
class ArchivePolicy:
    """How often to upload, and how long to keep it. See `BackupConfig` for the fields."""

    interval_s: float
    base_interval_s: float
    retention_s: float


class EngineView(NamedTuple):
    """The state of the engine at one moment, for the archiver's thread."""

    leads: bool
    committed_op: int
    format_level: int
    now_us: int
    corrections: ClockCorrections = NO_CORRECTIONS
    trusted_us: int = LATEST_US
    """The group time that has really passed, as far as retention is concerned (TM-3)."""

    @property
    def real_s(self) -> float:
        """The real time, for a metric."""
        return self.corrections.real_us(self.now_us) / 1e6


class ArchiveSource(Protocol):
    """What the archiver needs from its engine. It uses all of this from its own threads."""

    @property
    def view(self) -> EngineView:
        """The engine's latest published state."""
        ...

    def store(self) -> DatabaseLocation:
        """Return the location of the current run store."""
        ...

    def request_batches(self) -> None:
        """Ask the engine to fill the buffer, which has room again or begins at another op."""
        ...


class Archiver:
    """Writes the archive of one group. Other threads may read its public attributes."""

    def __init__(
        self,
        address: StoreAddress,
        group_id: bytes,
        policy: ArchivePolicy,
        source: ArchiveSource,
        buffer: BatchBuffer,
        hold: ArchiveHold,
        measurements: ArchiveMeasurements,
        environment: Environment,
        marker: ArchiveMarker | None = None,
    ) -> None:
        self.head: Head | None = None
        """The newest head that was read or written, with the later segments if this is a writer."""
        self.upload: BaseUpload | None = None
        """The base that is being uploaded, or that waits to be published."""
        self.loss_us: int | None = None
        """When this archiver last found that the store had lost history."""
        self.has_ended = Event()
        self._address = address
        self._group_id = group_id
        self._policy = policy
        self._source = source
        self._buffer = buffer
        self._hold = hold
        self._marker = marker
        self._measurements = measurements
        self._pause = environment.pacer.pause
        self._start_job = environment.start_long_job
        self._monotonic_ns = environment.clock.monotonic_ns
        self._archive: Archive | None = None
        self._is_checked = False
        """Whether the store has passed the test of conditional writes."""
        self._has_reported_loss = False
        """Whether the loss of the history was logged since a head was last seen."""
        self._knows_end = False
        """Whether the last round has succeeded as a writer, so that `head` has all segments."""
        self._broken_segment = 0
        """If the segments break off after `head`, the last number that was used; otherwise 0."""
        self._stored_segment = self._lag_bytes = 0
        """The last segment that the stored head names, and the log that was uploaded since."""
        self._head_due_s = 0.0
        """From when on a stored head that lags is replaced."""
        self._is_ahead = False
        """Whether the last round found the archive ahead of this engine's log."""
        self._errors: dict[str, tuple[str, int]] = {}
        """The last error of a round ("log") and of a base ("base"), each with its time."""
        self._log_due_s: dict[str, float] = {}
        self._wanted_base = 0, 0
        """An operator wants a base that was begun at this time or later, and includes this op."""
        self._base_due_s = self._base_retry_s = self._idle_due_s = self._list_due_s = 0.0
        self._swept: tuple[Base, ...] = ()
        """The bases of the head when unreferenced objects were last deleted."""
        self._is_sweeping = self._is_closing = self._is_aborted = False
        self._wakeup = Event()

    # ------------------------------------------------------------ called by the engine

    @property
    def error(self) -> tuple[str, int]:
        """The latest error that has not been overcome, and its time; or ("", 0)."""
        return max(self._errors.values(), key=lambda error: error[1], default=("", 0))

    @property
    def waits_for_base(self) -> bool:
        """Whether no segment can be uploaded until the current upload of a base is complete."""
        head = self.head
        return self.upload is not None and (head is None or self._is_cut_off(head))

    def start(self) -> None:
        """Start the thread."""
        self._start_job(self._run, "fusee-backup")

    def wake(self) -> None:
        """Begin the next round now."""
        self._wakeup.set()

    def request_base(self, since_us: int, op: int) -> None:
        """Upload a base, unless one that includes `op` was begun at `since_us` or later."""
        if since_us > self._wanted_base[0]:
            self._wanted_base, self._base_due_s = (since_us, op), 0.0
            self.wake()

    def refresh_head(self) -> None:
        """Store the head now if it lags, or else read it, so that the log may be trimmed."""
        self._head_due_s = 0.0
        self.wake()

    def finish(self) -> None:
        """Upload what is buffered, and then set `has_ended`. A failure is not retried."""
        self._is_closing = True
        self.wake()

    def abort(self) -> None:
        """Stop after the current request, and release the run store at once."""
        self._is_aborted = True
        self.wake()
        if (upload := self.upload) is not None:
            upload.abort()

    # ------------------------------------------------------------ the thread

    def _run(self) -> None:
        is_woken = True
        while not self._is_aborted:
            self._wakeup.clear()
            began_s, is_last = self._now_s(), self._is_closing
            if is_last and not self._has_work():
                break
            if is_woken or self._has_work() or began_s >= self._idle_due_s:
                try:
                    self._round()
                except Exception as error:  # Not even a bug may end this thread silently.
                    self._record("log", error)
                else:
                    self._record("log", None)
            if is_last and (self._errors or not self._has_work()):
                break
            pause_s = min(self._policy.interval_s, IDLE_ROUND_S) - (self._now_s() - began_s)
            if "log" in self._errors:
                pause_s = max(pause_s, min(self._policy.interval_s, 1.0))
            is_woken = self._wakeup.wait(0.02 if is_last else max(pause_s, 0.0))
        self.abort()
        self.has_ended.set()

    def _has_work(self) -> bool:
        view = self._source.view
        if self.head is None:
            return view.leads
        if self._is_closing:
            # A primary that closes has already handed over, but its successor may be closing too.
            is_behind = view.leads and view.committed_op > self.head.end.op
            return is_behind or self._buffer.first() is not None or self._head_lags()
        return view.leads and (
            view.committed_op != self.head.end.op
            or bool(self._errors or self._broken_segment)
            or self._wants_newer(self.head.bases[-1])
            or self.upload is not None
        )

    def _round(self) -> None:
        if self._archive is None or "log" in self._errors:  # The credentials may have changed.
            self._archive = Archive(open_objects(self._address, for_writing=True), self._group_id)
        archive = self._archive
        is_writer = self._source.view.leads or self._is_closing
        knows_end, self._knows_end = self._knows_end and is_writer, False
        head = self.head
        if head is None or not knows_end or self._now_s() >= self._idle_due_s:
            head = self._read_head(archive, is_writer, knows_end)
        if not is_writer:
            self._drop_upload()
            return
        view, was_ahead = self._source.view, self._is_ahead
        self._is_ahead = head is not None and view.leads and head.end.op > view.committed_op
        if head is not None and self._is_ahead:
            if was_ahead:  # The first time, the engine's view may merely be a moment old.
                raise self._forked(archive, head.end)
            return
        if not self._is_checked:
            archive.check_conditional_writes()
            self._is_checked = True
        if head is not None and not self._broken_segment:
            head = self._upload_segments(archive, head)
        had_head = head is not None  # A first base may find the head of another history.
        head = self._publish_base(archive, head)
        self._start_base(archive, head)
        if head is not None and not self._is_closing:
            self._expire(archive, head)
        if self._head_lags() and (self._is_closing or self._now_s() >= self._head_due_s):
            self._update(archive)
        self._knows_end = had_head

    def _read_head(self, archive: Archive, is_writer: bool, knows_end: bool) -> Head | None:
        self._idle_due_s = self._now_s() + IDLE_ROUND_S
        known, stored = self.head, archive.read_head()
        if (known and known.created_us) != (stored and stored.created_us):
            self._drop_upload()  # Its chunks and its segment number belong to the other history.
            if known is not None and stored is None:
                self._report_lost_history(archive, f"It reached {known.real(known.end)}")
            elif known is not None:
                self._report_loss(
                    f"the backup at {archive.url}, which reached {known.real(known.end)}, was"
                    " replaced by another backup of this group. The primary continues that one"
                )
            known, knows_end, self._broken_segment = None, False, 0
        if stored is None and self._marker is not None and self._marker.is_set:
            self._report_lost_history(archive, "This replica saw it before its restart")
        head = stored
        if stored is not None and is_writer:
            head = self._find_end(archive, known, stored, knows_end)
        self._stored_segment = 0 if stored is None else stored.segment
        return self._note(head)

    def _find_end(
        self, archive: Archive, known: Head | None, stored: Head, knows_end: bool
    ) -> Head:
        """Return the stored head with the segments that continue it, and note a break (AR-11)."""
        used = max(self._broken_segment, 0 if known is None else known.segment)
        if used <= stored.segment and (knows_end or not stored.may_lag):
            self._set_broken(0)
            return stored
        is_recent = knows_end and self._now_s() < self._list_due_s
        is_unchanged = is_recent and stored.segment == self._stored_segment
        if known is not None and is_unchanged and known.bases == stored.bases:
            return stored.with_log(known.segment, known.end)
        self._list_due_s = self._now_s() + LIST_S
        numbers = set(archive.segment_numbers(stored.segment))
        head, last = stored, max([used, *numbers])
        if known is not None and _continues(known, stored, numbers):
            head = stored.with_log(known.segment, known.end)
        head, damage = archive.with_intact_segments(head, last)
        if damage is not None and not self._broken_segment:
            self._report_loss(
                f"the backup breaks off after {head.real(head.end)}: {damage}. The primary uploads"
                " a new base, and no point in between can be restored"
            )
        self._set_broken(0 if damage is None else last)
        return head

    def _set_broken(self, segment: int) -> None:
        if segment != self._broken_segment:
            self._broken_segment = segment
            self._drop_upload()  # It names another segment as the first one after its batch.

    def _head_lags(self) -> bool:
        return self.head is not None and self.head.segment > self._stored_segment

    def _report_lost_history(self, archive: Archive, detail: str) -> None:
        if not self._has_reported_loss:
            self._has_reported_loss = True
            self._report_loss(
                f"the history of the backup at {archive.url} is gone. {detail}. The primary begins"
                " a new backup, and no earlier point can be restored without the old head"
            )

    def _report_loss(self, text: str) -> None:
        self.loss_us = self._source.view.now_us
        LOGGER.error(
            "%s. Find out what removed the objects, such as a lifecycle rule or a lost mount;"
            " `fusee backup status` shows what the backup covers now",
            text,
        )

    def _note(self, head: Head | None) -> Head | None:
        """Release the batches that a head includes, from the buffer and from the log."""
        if head is not None:
            self._buffer.seek(head.end.op)
            self._hold.op = head.end.op
            self._source.request_batches()
            self._has_reported_loss = False
            if self._marker is not None and not self._is_aborted:
                self._marker.set()
        self.head = head
        return head

    def _update(
        self,
        archive: Archive,
        change: Callable[[Head], Head] = lambda head: head,
        reached: Head | None = None,
    ) -> Head:
        """Store the head with a change, and with the segments of `reached` or else of `head`."""

        def changed(head: Head | None) -> Head:
            if head is None:
                raise ArchiveError(f"the head of {archive.url} was deleted during an upload")
            known = reached or self.head or head
            # Do not list for the one segment that was written a moment ago.
            needs_list = known.segment > head.segment + (reached is not None)
            numbers = set(archive.segment_numbers(head.segment)) if needs_list else {known.segment}
            if not _continues(known, head, numbers):
                raise ArchiveError(f"{archive.url} no longer has all that was uploaded to it")
            level = max(head.format_level, self._source.view.format_level)
            corrections = self._corrections_for(head)
            head = change(head.with_log(known.segment, known.end))
            return replace(head, format_level=level, corrections=corrections)

        return self._note_stored(archive.update_head(changed))

    def _corrections_for(self, head: Head) -> ClockCorrections:
        """Return the newer corrections. A replica that has never led knows none."""
        own = self._source.view.corrections
        return own if own.offset_us > head.corrections.offset_us else head.corrections

    def _note_stored(self, head: Head) -> Head:
        self._stored_segment, self._lag_bytes = head.segment, 0
        if head.segment >= self._broken_segment:
            self._set_broken(0)
        self._head_due_s = self._now_s() + HEAD_LAG_S_MAX
        self._note(head)
        return head

    # ------------------------------------------------------------ segments

    def _upload_segments(self, archive: Archive, head: Head) -> Head:
        """Upload one segment, and more while the buffer holds full ones."""
        while not self._is_aborted and (batches := self._buffer.next_segment()):
            if batches[0].prev != head.end.hash:
                raise self._forked(archive, head.end)
            if head.may_lag and head.format_level < self._source.view.format_level:
                head = self._update(archive)  # A reader must learn the level before the batches.
                continue
            if self._corrections_for(head) != head.corrections:
                head = self._update(archive)  # Or `--to-time` would misread their times (TM-9).
                continue
            number = head.segment + 1
            if archive.write_segment(number, batches):
                self._measurements.uploaded_bytes += sum(len(batch.data) for batch in batches)
            else:
                # An earlier attempt or another primary wrote it (AR-2).
                batches = archive.read_segment(number, head.end)
                self.wake()
            end = Position.of(batches[-1]) if batches else head.end
            head = head.with_log(number, end)
            self._lag_bytes += sum(max(len(batch.data), _BATCH_BYTES_MIN) for batch in batches)
            if head.may_lag and self._lag_bytes < HEAD_LAG_BYTES_MAX:
                self._note(head)
            else:
                head = self._update(archive, reached=head)
            self._measurements.last_success_s = self._source.view.real_s
            if self.upload is not None and self.upload.outcome is not None:
                break
            if self._buffer.size_bytes < ARCHIVE_SEGMENT_BYTES:
                break
        return head

    def _forked(self, archive: Archive, end: Position) -> ArchiveForked:
        return ArchiveForked(
            f"{archive.url} ends with {end}, which is not in this engine's log. Either this"
            " replica is no longer the primary, or its directory is a copy of another one. Give a"
            " copy its own identity with `fusee cluster new-id`. If `fusee cluster decide` has"
            " dropped that batch, give every replica another backup.url"
        )

    # ------------------------------------------------------------ bases

    def _is_cut_off(self, head: Head) -> bool:
        """Whether only a base can continue the archive: the log or the store has lost batches."""
        return bool(self._broken_segment) or self._buffer.lost_op == head.end.op + 1

    def _wants_newer(self, base: Base) -> bool:
        """Whether an operator has asked for a later base. A recent one may lack committed ops."""
        wanted_us, wanted_op = self._wanted_base
        return base.begun_us < wanted_us or base.at.op < wanted_op

    def _start_base(self, archive: Archive, head: Head | None) -> None:
        view = self._source.view
        if self.upload is not None or not view.leads or self._now_s() < self._base_due_s:
            return
        wanted_us, wanted_op = self._wanted_base
        if head is None:
            # Do not collide with segments whose head was deleted.
            op_min, segment = wanted_op, archive.last_segment_number() + 1
            if segment > 1:
                self._report_lost_history(archive, "Only segments without their head are left")
        else:
            newest = head.bases[-1]
            is_old = view.now_us - newest.begun_us >= self._policy.base_interval_s * 1e6
            is_due = (is_old and head.end.op > newest.at.op) or self._wants_newer(newest)
            is_cut_off = self._is_cut_off(head)
            if not is_cut_off and (self._is_closing or not is_due):
                return
            op_min = max(head.end.op + (is_cut_off and not self._broken_segment), wanted_op)
            segment = max(head.segment, self._broken_segment) + 1
        begun_us = max(view.now_us, wanted_us)
        upload = BaseUpload(
            archive,
            self._source.store,
            op_min=op_min,
            segment=segment,
            begun_us=begun_us,
            pause=self._pause,
        )
        self._start_job(partial(upload.run, self.wake), "fusee-backup-base")
        self.upload = upload
        if self._is_aborted:
            upload.abort()

    def _publish_base(self, archive: Archive, head: Head | None) -> Head | None:
        """Add a completed base to the head, once the segments have reached it or never will."""
        base = None if self.upload is None else self.upload.outcome
        if isinstance(base, Base):
            if not (head is None or base.at.op <= head.end.op or self._is_cut_off(head)):
                return head
            if not archive.has_chunks(base):
                self._archive = None  # A client keeps reading the old target of a symbolic link.
                base = ArchiveError(f"{archive.url} has lost a part of a base during its upload")
        if isinstance(base, Exception):
            self.upload = None
            self._base_retry_s = min(max(1.0, 2 * self._base_retry_s), BASE_RETRY_S_MAX)
            self._base_due_s = self._now_s() + self._base_retry_s
            self._record("base", base)
            return head
        if base is None:
            return head
        if head is None:
            level = self._source.view.format_level
            first = Head(
                self._group_id,
                SHARD_COUNT,
                level,
                (base,),
                base.at,
                base.segment - 1,
                base.begun_us,
                corrections=self._source.view.corrections,
            )
            head = self._note_stored(archive.update_head(lambda found: found or first))
        else:
            add = _with_base_after_break if self._broken_segment else _with_base
            head = self._update(archive, partial(add, base))
            if base.at == head.end and (gap_after := head.bases[-1].gap_after) is not None:
                LOGGER.diagnose(
                    "backup-gap",
                    "the backup has a gap between %s and %s, because the log or the store no longer"
                    " had those batches. It continues with a new base; no point in the gap can be"
                    " restored",
                    gap_after,
                    base.at,
                )
        self.upload, self._base_retry_s = None, 0.0
        self._measurements.uploaded_bytes += base.size_bytes
        self._measurements.last_success_s = self._source.view.real_s
        self._record("base", None)
        return head

    def _drop_upload(self) -> None:
        """Abandon a base that this replica can no longer publish."""
        upload, self.upload = self.upload, None
        if upload is not None:
            upload.abort()
        self._errors = {name: error for name, error in self._errors.items() if name == "log"}

    # ------------------------------------------------------------ expiry

    def _expire(self, archive: Archive, head: Head) -> None:
        """Remove old bases from the head first, and only then delete their objects (AR-6)."""
        view = self._source.view
        real_us = view.corrections.real_us(min(view.now_us, view.trusted_us))
        oldest_us = view.corrections.last_group_us(real_us - int(self._policy.retention_s * 1e6))
        if head.without_expired(oldest_us) != head:
            head = self._update(archive, lambda found: found.without_expired(oldest_us))
        if head.bases[0].segment > 1 and head.bases[0].begun_us == head.created_us > oldest_us:
            return  # The earlier objects belong to a lost head, which an operator may bring back.
        if head.bases != self._swept and not self._is_sweeping:
            self._swept, self._is_sweeping = head.bases, True
            try:
                self._start_job(partial(self._sweep, archive, head), "fusee-backup-expiry")
            except RuntimeError:
                self._is_sweeping = False
                raise

    def _sweep(self, archive: Archive, head: Head) -> None:
        """Runs in its own thread. What it fails to delete is deleted after the next base."""
        try:
            archive.delete_unreferenced(head, lambda: self._is_closing or self._is_aborted)
        except ArchiveUnavailable as error:
            self._measurements.failures[error.operation] += 1
            LOGGER.diagnose("backup-not-pruned", "expired backups could not be deleted: %s", error)
        finally:
            self._is_sweeping = False

    # ------------------------------------------------------------ failures

    def _record(self, activity: str, error: Exception | None) -> None:
        """Count, log and publish the outcome of an attempt."""
        others = {name: known for name, known in self._errors.items() if name != activity}
        if error is None:
            if self._log_due_s.pop(activity, None) is not None and not others:
                LOGGER.info("the backup works again")
            self._errors = others
            return
        is_expected = isinstance(error, ArchiveError)
        text = str(error) if is_expected else repr(error)
        self._errors = {**others, activity: (text, self._source.view.now_us)}
        operation = error.operation if isinstance(error, ArchiveUnavailable) else "other"
        self._measurements.failures[operation] += 1
        if self._now_s() >= self._log_due_s.get(activity, 0.0) and not self._is_aborted:
            self._log_due_s[activity] = self._now_s() + LOG_AGAIN_S
            LOGGER.error(
                "the backup has failed and will be retried; commits continue: %s",
                text,
                exc_info=None if is_expected else error,
            )

    def _now_s(self) -> float:
        return self._monotonic_ns() / 1e9


def _continues(known: Head, stored: Head, numbers: set[int]) -> bool:
    """Whether a writer's head continues a stored one, after which the store lists `numbers`."""
    later = range(stored.segment + 1, known.segment + 1)
    return known.bases[-1] in stored.bases and numbers.issuperset(later)


def _with_base_after_break(base: Base, found: Head) -> Head:
    """Add a base and skip the segments before its own, unless another writer has got further."""
    if found.segment >= base.segment - 1 or found.end.op > base.at.op:
        return found
    bases = (*found.bases, replace(base, gap_after=found.end))
    return replace(found, bases=bases, end=base.at, segment=base.segment - 1)


def _with_base(base: Base, found: Head) -> Head:
    """Add a base, unless it is there already or another writer has added a later one."""
    is_known = any(other.name == base.name for other in found.bases)
    return found if is_known or base.at.op < found.bases[-1].at.op else found.with_base(base)
