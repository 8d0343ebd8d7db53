"""Tell an input that a deploy has changed from one that has moved to another position (J-13).

A loop over a set calls one step with the same inputs in each process, but in another order. The
names match the journal, so only the inputs show that the code gets the results of other calls.

Only the positions whose inputs differ take part. A loop that passed "v1" before a deploy and "v2"
after it has recorded both, and passes "v2" at every position of its next replay. That is no move.

A move between finished calls with equal outcomes is only a *reordering*: the code gets the same
results, and every call has been made once.

A deploy or the configuration may change an input on purpose (J-14). But then a second replay passes
the same input as the first, whereas a clock or a random value gives it yet another (J-28).
"""

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from enum import IntEnum
from itertools import chain
from typing import Final, NamedTuple

import msgspec

from fusee.base.checksum import hash128
from fusee.journal.changed_loops import ChangedLoops
from fusee.journal.history import History, build_at
from fusee.record.kinds import OpKind
from fusee.values.codec.changed_fields import differ_only_in_defaults
from fusee.values.codec.exact import differ_only_in_order
lazy from fusee.values.codec.signature import CallSignature

_KINDS: Final[dict[int, OpKind]] = {
    OpKind.STEP: OpKind.STEP,
    OpKind.CHILD: OpKind.CHILD,
    OpKind.SEND: OpKind.SEND,
    OpKind.MESSAGE: OpKind.SEND,  # A run can send one signal directly, and the next by its outbox.
}
JAVA_CAPTURES: Final = re.compile(rb'\{"input":\{"captured":"[0-9a-f]{1,16}"\}\}')
"""For a step without an input, the Java SDK of 0.4.0 recorded a digest of its lambda's captures."""


class Callee(NamedTuple):
    """What calls of one name have in common: a step, a child's workflow, or a signal to one run."""

    op: OpKind
    name: str


def callee_of(op: OpKind, name: str, target: str) -> Callee | None:
    """Return the callee of an operation, or None if the code does not choose its input."""
    kind = _KINDS.get(op)
    if kind is None:
        return None
    return Callee(kind, name.removesuffix(f" as {target}") if kind is OpKind.CHILD else name)


class Relation(IntEnum):
    """How the build that has recorded a call relates to the one that replays it."""

    SAME = 0
    UNKNOWN = 1
    OTHER = 2


class Recorder(NamedTuple):
    """The build that has recorded a call, as the build `current` sees it."""

    relation: Relation
    build: str | None
    current: str | None

    @property
    def is_other_build(self) -> bool:
        """Whether a deploy lies between the two. Other code may also be another version."""
        return self.relation is Relation.OTHER and self.build != self.current


class Change(NamedTuple):
    """A replayed call whose input differs from the recorded one, and has not moved there."""

    callee: Callee
    position: int
    recorder: Recorder
    digest: bytes
    """That of the input which the code has passed."""
    has_only_defaults: bool = False
    """Another build has only added or removed fields with defaults."""


class Move(NamedTuple):
    """An input that the journal has at one position, and that the code passes at another."""

    callee: Callee
    recorded_at: int
    passed_at: int
    recorder: Recorder


class _Positions:
    """Positions by callee and input. It keeps a digest of each input."""

    __slots__ = ("_by_size",)

    def __init__(self) -> None:
        self._by_size: dict[tuple[Callee, int], dict[bytes, list[int]]] = {}

    def add(self, callee: Callee, data: bytes, position: int) -> None:
        if data:  # A call without arguments has no input that could move.
            by_digest = self._by_size.setdefault((callee, len(data)), {})
            by_digest.setdefault(hash128(data), []).append(position)

    def take(self, callee: Callee, data: bytes) -> int | None:
        by_digest = self._by_size.get((callee, len(data)))
        positions = None if by_digest is None else by_digest.get(hash128(data))
        return positions.pop() if positions else None


class ChangedInputs:
    """The calls of one replay that passed another input than the recorded one.

    It has at most eight entries for each position, so the limit of a journal bounds it.
    """

    __slots__ = (
        "_build",
        "_builds",
        "_changes",
        "_judged",
        "_only_passed",
        "_only_recorded",
        "_other_version_at",
        "_outcomes",
        "_unclassified",
        "loops",
        "move",
        "reordering",
        "varying",
    )

    def __init__(self, history: History, build: str | None = None) -> None:
        """`history` must still have the outcomes of all calls that will be added."""
        finished = chain(
            history.deliveries, history.immediate.values(), history.undelivered.values()
        )
        self._outcomes = {one.position: (one.outcome, one.payload) for one in finished}
        self._build, self._builds = build, history.builds
        self._other_version_at = 0 if history.reset is None else history.reset.other_version_at
        self._only_recorded = _Positions()
        self._only_passed = _Positions()
        self._changes: dict[int, Change] = {}
        self._judged: dict[int, Change] = {}
        self._unclassified: list[tuple[int, bytes, bytes]] = []
        """The position and both inputs of each change by another build in the present turn."""
        self.move: Move | None = None
        """The first move between two recorded positions that is more than a reordering."""
        self.reordering: Move | None = None
        """The first of the reorderings that a deploy explains least."""
        self.varying: Change | None = None
        """The first change that only one of two replays has made, or each in another way."""
        self.loops = ChangedLoops()

    def changes(self) -> Iterable[Change]:
        """Return the changes that the log should mention, in the order of their calls."""
        return self._changes.values()

    def judged(self) -> Mapping[int, Change]:
        """Return by position those of the changes that may hold the run (J-28, J-29)."""
        return self._judged

    def allow_varying(self, position: int) -> None:
        """Have a change only logged, because nothing but its call gets the varying value."""
        self._judged.pop(position, None)

    def compare(self, earlier: Sequence[Change]) -> None:
        """Set `varying` if an earlier replay has judged other changes than this one."""
        later = self._judged.values()
        digests = [{one.position: one.digest for one in each} for each in (earlier, later)]
        differing = (
            change
            for change in chain(earlier, later)
            if digests[0].get(change.position) != digests[1].get(change.position)
        )
        self.varying = next(differing, None)

    def add(
        self, callee: Callee, position: int, recorded: bytes, passed: bytes, *, is_expected: bool
    ) -> None:
        """Note a replayed call whose input differs from the recorded one."""
        if differ_only_in_order(recorded, passed):
            return  # Rust, for example, writes the keys of a hash map in a random order.
        if not is_expected:
            change = Change(callee, position, self._recorder(position), _digest(passed))
            self._changes[position] = self._judged[position] = change
            if change.recorder.relation is Relation.OTHER:
                self._unclassified.append((position, recorded, passed))
        if (recorded_at := self._only_recorded.take(callee, passed)) is not None:
            self._add_move(callee, recorded_at, position)
        else:
            self._only_passed.add(callee, passed, position)
        if (passed_at := self._only_passed.take(callee, recorded)) is not None:
            self._add_move(callee, position, passed_at)
        else:
            self._only_recorded.add(callee, recorded, position)

    def _recorder(self, position: int) -> Recorder:
        build = build_at(self._builds, position)
        if build is None or self._build is None:
            return Recorder(Relation.UNKNOWN, build, self._build)
        is_same = build == self._build and position >= self._other_version_at
        return Recorder(Relation.SAME if is_same else Relation.OTHER, build, self._build)

    def _add_move(self, callee: Callee, recorded_at: int, passed_at: int) -> None:
        recorder = max(self._recorder(recorded_at), self._recorder(passed_at), key=_relation)
        move = Move(callee, recorded_at, passed_at, recorder)
        self._changes.pop(passed_at, None)
        self._judged.pop(passed_at, None)
        outcome = self._outcomes.get(recorded_at)
        if outcome is None or outcome != self._outcomes.get(passed_at):
            self.move = self.move or move
        elif self.reordering is None or recorder.relation < self.reordering.recorder.relation:
            self.reordering = move

    def end_turn(self, signature_at: Callable[[int], CallSignature | None]) -> None:
        """Compare the fields of the turn's changed inputs, while their calls are still pending."""
        unclassified, self._unclassified = self._unclassified, []
        for position, recorded, passed in unclassified:
            change = self._changes.get(position)
            if change and differ_only_in_defaults(recorded, passed, signature_at(position)):
                self._changes[position] = change._replace(has_only_defaults=True)

    def end_replay(self) -> None:
        """Release the recorded outcomes. Only new calls are checked from now on."""
        self._outcomes.clear()

    def repetition(self, callee: Callee, position: int, passed: bytes) -> Move | None:
        """Return the move if a new call has a recorded input that the replay has left out."""
        recorded_at = self._only_recorded.take(callee, passed)
        if recorded_at is None:
            return None
        return Move(callee, recorded_at, position, self._recorder(recorded_at))


def _digest(data: bytes) -> bytes:
    """Return a digest that does not depend on the order of keys."""
    try:
        return hash128(msgspec.json.encode(msgspec.json.decode(data), order="sorted"))
    except ValueError, RecursionError:
        return hash128(data)


def _relation(recorder: Recorder) -> Relation:
    return recorder.relation
