"""Decode a long journal in pieces, between which the run may get more records (BG-4)."""

from collections.abc import Sequence

import msgspec

from fusee.base.limits import KIB
from fusee.journal.history import DamagedJournal, History, add_turns, finish_history
from fusee.record.encryption.turns import TurnCodec, UnreadableTurn
from fusee.record.group import encode_journal
lazy from fusee.record.kinds import AnyRecord

PIECE_TURNS_MAX = 16
PIECE_BYTES_MAX = 128 * KIB
"""A piece that would be larger has only one turn."""
_JOURNAL_ERRORS = (DamagedJournal, UnreadableTurn, msgspec.MsgspecError, UnicodeDecodeError)


class JournalDecoder:
    """Builds the history of one run. Drop it when a group is removed from that run."""

    __slots__ = (
        "_codec",
        "_count",
        "_error",
        "_goal",
        "_groups",
        "_head",
        "_history",
        "_is_strict",
        "_piece",
        "turns",
    )

    def __init__(
        self,
        codec: TurnCodec,
        head: bytes,
        groups: Sequence[bytes | memoryview],
        turns_max: int,
        *,
        is_report: bool,
    ) -> None:
        """`groups` is the run's own list. A piece has at most `turns_max` turns.

        For a report, the decoder accepts values that cannot be decrypted.
        """
        self.turns: list[list[AnyRecord]] = []
        """The records of the groups that are decoded."""
        self._is_strict = not is_report
        self._codec, self._head, self._groups = codec, head, groups
        self._piece = min(turns_max, PIECE_TURNS_MAX)
        self._count = 0
        self._goal = len(groups)
        """The pieces end here, so that a stream of signals cannot keep them going."""
        self._history: History | None = None
        self._error: Exception | None = None

    @property
    def is_done(self) -> bool:
        """Whether no piece is left."""
        return self._count >= self._goal or self._error is not None

    def advance(self) -> bool:
        """Decode the next piece, and return whether another is left."""
        turns = self._groups[self._count : self._count + self._piece]
        self._add(turns if sum(map(len, turns)) <= PIECE_BYTES_MAX else turns[:1])
        return not self.is_done

    def current(self) -> History | None:
        """Return the history of all groups that the run has now; None if it cannot be read."""
        self._add(self._groups[self._count :])
        return self._history if self._error is None else None

    def finish(self) -> History:
        """Return that history, or raise the error that a piece has met."""
        history = self.current()
        if self._error is not None:
            raise self._error
        history = finish_history(history)
        history.is_long = True
        return history

    def _add(self, turns: Sequence[bytes | memoryview]) -> None:
        if turns and self._error is None:
            self._count += len(turns)
            try:
                journal = encode_journal(turns)
                records = self._codec.decode_journal(self._head, journal, strict=self._is_strict)
                self.turns += records
                self._history = add_turns(self._history, records)
            except _JOURNAL_ERRORS as error:
                self._error = error
