"""Select the log that a new view begins with, from the members' DoViewChange messages.

A mistake here loses committed data, so the selection is one pure function. It keeps every batch
that may have been committed. It drops a batch only when f + 1 members prove that they never
acknowledged it (a nack), because a quorum of acks and f + 1 nacks cannot both exist. Damaged is not
the same as missing: a member that cannot read a batch, or is uncertain whether it had one, does not
nack it.

Rules: docs/internals/replication.md, "Choosing the log of a view". Sources: Liskov and
Cowling (2012) 4.2; Alagappan et al., Protocol-Aware Recovery (FAST '18) 3.4; TigerBeetle's
nack quorum.
"""

from collections.abc import Mapping
from enum import StrEnum

import msgspec

from fusee.log.superblock import BatchId
from fusee.vr.messages import NOTHING, BodyState, DoViewChange


class SelectedLog(msgspec.Struct, frozen=True):
    """The selected log. `links` identifies its batches above the new primary's commit position.

    With `is_far`, the reports do not identify all batches between that position and `commit`.
    `links` then starts above `commit`, and the new primary must fetch the committed batches below
    it.
    """

    links: tuple[BatchId, ...]
    commit: BatchId
    """The highest position that any member knows to be committed."""
    is_far: bool = False


class UndecidedBatch(msgspec.Struct, frozen=True):
    """The reports so far do not show whether `op` must be kept or may be dropped."""

    op: int
    hash: bytes = b""
    """The hash of the batch, or empty if no report gives it."""


class ReportedState(StrEnum):
    """The state of an undecided batch on one member, according to that member's report."""

    DAMAGED = "damaged"
    IN_DOUBT = "in doubt"
    """The member is uncertain whether it ever had the batch."""
    ABSENT = "never had it"


class Diverged(Exception):
    """Two different batches exist for one op of one log. The replica must stop (B-3)."""

    def __init__(self, op: int, text: str) -> None:
        super().__init__(f"op {op}: {text}. The group has diverged; stop it and keep the logs.")
        self.op = op


def choose(
    own: BatchId,
    reports: Mapping[int, DoViewChange],
    quorum: int,
    start: BatchId = NOTHING,
    given_up: UndecidedBatch | None = None,
) -> SelectedLog | UndecidedBatch:
    """Select the log above `own`, the new primary's commit position, or return the undecided op.

    `reports` are those for one view, by slot. There must be at least `quorum` (f + 1) of them,
    including the new primary's. `start` is the committed batch that ended the previous epoch.
    `given_up` is a batch that an operator has abandoned: if the selection is undecided at exactly
    that batch, the log ends before it (V-14).

    Raises `Diverged` if the reports contradict each other.
    """
    assert len(reports) >= quorum
    log_view = max(change.log_view for change in reports.values())
    view = _Reports(reports, log_view)
    commit = max((start, *(change.commit for change in reports.values())), key=lambda one: one.op)
    hashes = view.canonical(start)
    links: list[BatchId] = []
    is_far = any(op not in hashes for op in range(own.op + 1, commit.op))
    for op in range((commit.op if is_far else own.op) + 1, max(view.top, commit.op) + 1):
        known = hashes.get(op)
        if known is None:
            assert op > commit.op, "the hash of a committed op must be known"
            if not view.may_be_held(op):
                break
            if view.nacks_of_unknown(op) >= quorum or given_up == UndecidedBatch(op):
                break
            return UndecidedBatch(op)
        if op > commit.op:
            haves, nacks = view.count(op, known)
            if not haves and (nacks >= quorum or given_up == UndecidedBatch(op, known)):
                break
            if not haves:
                return UndecidedBatch(op, known)
        links.append(BatchId(op, known))
    return SelectedLog(tuple(links), commit, is_far)


def reported_state(change: DoViewChange, op: int) -> ReportedState:
    """Return the state of the undecided `op` according to one member's report."""
    if _abstains(change, op):
        return ReportedState.IN_DOUBT
    is_held = any(held.op == op for held in change.suffix)
    return ReportedState.DAMAGED if is_held else ReportedState.ABSENT


class _Reports:
    """The reports of one view change, indexed for questions about single ops."""

    def __init__(self, reports: Mapping[int, DoViewChange], log_view: int) -> None:
        self._reports = reports
        self._held = {
            slot: {held.op: held for held in change.suffix} for slot, change in reports.items()
        }
        self._inside = {
            slot: change for slot, change in reports.items() if change.log_view == log_view
        }
        """The reports with the newest log view. Only their logs are followed."""
        self._start_op = max(change.vouch.op for change in self._inside.values())

    @property
    def top(self) -> int:
        """The last op that a log of the newest log view may hold."""
        return max(max(change.head_op, change.unknown_op_max) for change in self._inside.values())

    def canonical(self, start: BatchId) -> dict[int, bytes]:
        """Return the hashes of the newest log by op, as far as the reports prove them.

        They come from the logs of the newest log view, from what any member knows to be committed,
        and from the `prev` link of a known batch, whichever member holds it.
        """
        hashes = {start.op: start.hash}
        for change in self._reports.values():
            _note(hashes, change.commit.op, change.commit.hash)
            for held in change.suffix:
                if held.op <= change.commit.op:
                    _note(hashes, held.op, held.hash)
        for slot, change in self._inside.items():
            _note(hashes, change.vouch.op, change.vouch.hash)
            for op, held in self._held[slot].items():
                _note(hashes, op, held.hash)
        # Visit only the ops in the reports. The range below them grows with the age of the group.
        for op in sorted({op for known in self._held.values() for op in known}, reverse=True):
            if op not in hashes:
                continue
            prev = self._prev(op, hashes[op])
            if prev:
                _note(hashes, op - 1, prev)
        return hashes

    def _prev(self, op: int, of: bytes) -> bytes:
        for known in self._held.values():
            held = known.get(op)
            if held is not None and held.hash == of and held.prev:
                return held.prev
        return b""

    def may_be_held(self, op: int) -> bool:
        """Return whether a member of the newest log view has `op` or is uncertain about it."""
        return any(
            change.head_op >= op or _abstains(change, op) for change in self._inside.values()
        )

    def nacks_of_unknown(self, op: int) -> int:
        """Count the members that certainly never acknowledged an op whose hash is unknown.

        A member of an older log view may have acknowledged the op if it is not above the start of
        the newest log. Above that start, only members of the newest log view were asked to
        acknowledge it.
        """
        count = 0
        for slot, change in self._reports.items():
            if _abstains(change, op) or (slot in self._inside and change.head_op >= op):
                continue
            if slot in self._inside or op > self._start_op or change.head_op < op:
                count += 1
        return count

    def count(self, op: int, known: bytes) -> tuple[int, int]:
        """Return how many members can read a batch, and how many prove that they never acked it."""
        haves = nacks = 0
        for slot, change in self._reports.items():
            held = self._held[slot].get(op)
            if held is not None and held.hash == known:
                haves += held.place is not BodyState.DAMAGED
                nacks += held.place is BodyState.MEMORY
            elif not _abstains(change, op):
                nacks += 1
        return haves, nacks


def _abstains(change: DoViewChange, op: int) -> bool:
    return 0 < change.unknown_op <= op <= change.unknown_op_max


def _note(hashes: dict[int, bytes], op: int, found: bytes) -> None:
    if hashes.setdefault(op, found) != found:
        raise Diverged(op, "two members hold different batches under one log view")
