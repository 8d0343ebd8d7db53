"""A summary: what a run is doing or why it failed, as far as lists show it.

A summary is a function of the run's stored records (RS-32). It needs neither the run's code nor the
key, so a server and a backup have the same summaries as the engine that runs the code.
"""

from collections.abc import Iterable, Sequence
from enum import StrEnum
from itertools import chain
from operator import attrgetter
from types import GenericAlias
from typing import Any, Literal, NamedTuple, cast

import msgspec

from fusee.record.group import Group, decode_records
from fusee.record.kinds import (
    Action,
    AttemptFailed,
    Closed,
    Completed,
    CompletionStarted,
    Configured,
    Controlled,
    Debounced,
    Encrypted,
    Finishing,
    OpKind,
    Outcome,
    Parked,
    Queued,
    Scheduled,
    Stage,
    StepDropped,
    StoredRecord,
)
from fusee.values.failure.brief import BriefError, brief_errors

NOTABLE = (AttemptFailed, Controlled, Finishing, Queued)
"""The records that can keep a run from being `ACTIVE` although a call of a step follows them."""
FAILED_STEPS_MAX = 16
"""How many different errors of steps a summary keeps, to find the one that fails its run."""
_CALLS_A_FUNCTION = (OpKind.STEP, OpKind.COMPLETION)
_FAILURE = Outcome.FAILURE
_records_of = attrgetter("records")
_OTHER_TAGS = sorted({*range(128)} - {kind.__struct_config__.tag for kind in NOTABLE})
_OtherRecord = msgspec.defstruct(
    "_OtherRecord", [("tag", cast("Any", Literal)[*_OTHER_TAGS])], array_like=True, gc=False
)
_check_tags = msgspec.msgpack.Decoder(GenericAlias(list, _OtherRecord)).decode
"""Raises if a turn has a `NOTABLE` record. It skips the fields, whose size makes no difference."""


class OpenState(StrEnum):
    """What an open run is doing. If several apply, the run has the first of them.

    Attributes:
        HELD: It cannot continue without help; `held` says why.
        PAUSED: An operator or a program has paused it.
        QUEUED: It waits for a slot of its queue.
        DELAYED: Its start has a delay that has not passed.
        RETRYING: One of its steps has failed, and has neither succeeded nor given up since.
        FINISHING: Its function has ended, and it waits for handlers, cleanup or steps.
        ACTIVE: It has called a step that has no outcome yet.
        WAITING: It waits for a time, a signal, a condition, a completion or another run.
    """

    HELD = "held"
    PAUSED = "paused"
    QUEUED = "queued"
    DELAYED = "delayed"
    RETRYING = "retrying"
    FINISHING = "finishing"
    ACTIVE = "active"
    WAITING = "waiting"


class Problem(NamedTuple):
    """A failing step and its error. A part that is missing or encrypted is empty."""

    step: str = ""
    attempt: int = 0
    error: BriefError = BriefError()


class Summary(msgspec.Struct, omit_defaults=True):
    """What the records of one run add up to, so far."""

    steps: dict[int, str] = {}
    """By position, the names of the steps and start functions that have no outcome."""
    retries: dict[int, tuple[Problem, int]] = {}
    """For those that have failed: the attempt that comes next, and when it is due."""
    failed: list[Problem] = []
    """The last steps that ended with an error, newest first."""
    has_just_failed: bool = False
    """Whether the code has called nothing since the first of `failed`."""
    start_us: int = 0
    """When the run's delay ends, or 0 if it has ended."""
    is_paused: bool = False
    needs_slot: bool = False
    is_finishing: bool = False
    failure: Problem | None = None
    """Set once the run has ended."""

    @property
    def state(self) -> OpenState:
        """The state of the open run, unless it is held, which only its engine knows."""
        if self.is_paused:
            return OpenState.PAUSED
        if self.start_us:
            return OpenState.DELAYED
        if self.needs_slot:
            return OpenState.QUEUED
        if self.retries:
            return OpenState.RETRYING
        if self.is_finishing:
            return OpenState.FINISHING
        return OpenState.ACTIVE if self.steps else OpenState.WAITING

    @property
    def problem(self) -> Problem:
        """What failed the run. For an open run, the retried step with the most attempts."""
        if self.failure is not None:
            return self.failure
        retried = (problem for problem, _ in self.retries.values())
        return max(retried, key=attrgetter("attempt"), default=Problem())

    def add(self, turns: Iterable[bytes | memoryview | msgspec.Raw]) -> None:
        """Add the next turns of the run."""
        steps = self.steps
        for record in chain.from_iterable(map(_records_in, turns)):
            # Nearly all records take one of the first two branches.
            if type(record) is Scheduled:
                self.start_us, self.has_just_failed = 0, False
                if record.op in _CALLS_A_FUNCTION:
                    steps[record.position] = record.name
            elif type(record) is Completed:
                name = steps.pop(record.position, None)
                self.retries.pop(record.position, None)
                if record.outcome == _FAILURE and name is not None:
                    self._add_failed(Problem(name, record.attempt, _error_of(record.payload)))
            else:
                self.apply(record)

    def apply(self, record: StoredRecord) -> None:
        """Add a record that is neither a plain call nor an outcome."""
        match record:
            case Encrypted():
                return
            case AttemptFailed(position, attempt) if position in self.steps:
                problem = Problem(self.steps[position], attempt + 1, _error_of(record.failure))
                self.retries[position] = problem, record.due_us
            case CompletionStarted() | StepDropped():
                self.steps.pop(record.position, None)
                self.retries.pop(record.position, None)
            case Queued():
                self.needs_slot = not record.has_slot
            case Debounced() if type(record) is Debounced:
                self.start_us = record.start_us
            case Configured():
                self.start_us = record.start_us
            case Controlled(Action.PAUSE | Action.RESUME as action):
                self.is_paused = action == Action.PAUSE
            case Controlled(Action.CANCEL | Action.TIME_OUT):
                self.start_us = 0
            case Finishing():
                self.is_finishing = record.stage != Stage.RUNNING
            case Parked() if not self.is_paused:
                self._forget_cancelled(record.due_us)
            case Closed():
                self.failure = self._problem_behind(brief_errors(record.payload))
            case _:
                pass
        if record.at_us >= self.start_us:
            self.start_us = 0

    def _add_failed(self, problem: Problem) -> None:
        # Of steps that fail together, the first is the cause: a task group cancels the others.
        if self.has_just_failed and any(one.error == problem.error for one in self.failed[:1]):
            return
        others = (one for one in self.failed if one.error != problem.error)
        self.failed = [problem, *others][:FAILED_STEPS_MAX]
        self.has_just_failed = True

    def _forget_cancelled(self, first_due_us: int) -> None:
        """Drop the steps that the code has cancelled without a record, as read-only ones are.

        Each step of a parked run waits for a retry, which is not due before the run's first timer.
        """
        for position in list(self.steps):
            _, due_us = self.retries.get(position, (None, 0))
            if not 0 < first_due_us <= due_us:
                del self.steps[position]
                self.retries.pop(position, None)

    def _problem_behind(self, errors: Sequence[BriefError]) -> Problem:
        """Return a run's error with the step that raised it or one of its causes, if any did."""
        if not errors:  # Encrypted errors cannot be compared.
            return self.failed[0]._replace(error=BriefError()) if self.failed else Problem()
        steps = (one for error in errors for one in self.failed if one.error == error)
        return next(steps, Problem())._replace(error=errors[0])


def _error_of(failure: bytes) -> BriefError:
    return next(iter(brief_errors(failure)), BriefError())


def _records_in(turn: bytes | memoryview | msgspec.Raw) -> list[StoredRecord]:
    try:
        return decode_records(turn)
    except msgspec.MsgspecError, UnicodeDecodeError:
        return []  # A damaged journal holds its run, and must not stop the store.


def only_calls_steps(groups: Sequence[Group]) -> bool:
    """Return whether new turns leave a run `ACTIVE`, if it was active or waiting before.

    It decodes the last turn, and only the tags of the others, so a chain of steps needs no summary
    and runs no Python code for each step (RS-33).
    """
    for record in reversed(_records_in(groups[-1].records)):
        if type(record) is Scheduled and record.op == OpKind.STEP:
            break
        if type(record) is not Encrypted:
            return False
    else:
        return False
    try:
        return all(map(_check_tags, map(_records_of, groups)))
    except msgspec.MsgspecError:
        return False
