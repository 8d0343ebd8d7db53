"""The messages for code that contradicts its journal.

The first line names both operations and is the line that users search for. Details and one hint
follow.
"""

from datetime import UTC, datetime
from typing import Literal

import msgspec

from fusee.base.clock_corrections import NO_CORRECTIONS, ClockCorrections
from fusee.base.errors import NonDeterminism
from fusee.base.exits import NO_TEXT, on_error
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.base.language import worded
from fusee.record.kinds import CANCEL_POSITION, OP_TRAITS, Completed, Immediate, OpKind, Scheduled
from fusee.values.failure.recorded import repr_of
lazy from fusee.journal.changed_inputs import Move, Recorder
lazy from fusee.journal.history import History

Verb = Literal["called", "cancelled", "continues", "has made", "is", "raised", "returned", "waits"]
_GUARD = 'guard the change with ctx.patched("...") or register the old code under its version'
MOVE_CAUSES = (
    "a loop over a set or a map, whose order differs in each process; the clock, a random number"
    " or a global in workflow code; or a deploy that has reordered the calls"
)


class MovedInput(NonDeterminism):
    """The code passes an input that the journal has at another position (J-13)."""


class RunFacts(msgspec.Struct, frozen=True, gc=False):
    """The identity of a run, for messages, and its format level."""

    workflow_id: str
    ordinal: int
    workflow: str
    version: str
    python: str = ""
    fusee: str = ""
    format_level: int = NEWEST_LEVEL
    """See `Started.format_level`."""
    corrections: ClockCorrections = NO_CORRECTIONS
    """Messages show real times by these corrections (TM-4)."""
    build: str | None = None
    """The build of the loaded code, or None if it is unknown."""

    @property
    def label(self) -> str:
        """The run's key, workflow and version."""
        return f"{self.workflow_id}/{self.ordinal} ({self.workflow}@{self.version})"


class CodeAction(msgspec.Struct, frozen=True):
    """What the code did instead of what the journal holds. `source` is "file:line in function"."""

    verb: Verb
    what: str
    source: str = ""

    @classmethod
    def operation(cls, op: OpKind, name: str, source: str) -> CodeAction:
        """Describe a call of an operation."""
        return cls("called", operation_text(op, name), source)

    @classmethod
    def raised(cls, error: BaseException, source: str) -> CodeAction:
        """Describe an exception, even one whose `repr` fails."""
        return cls("raised", repr_of(error), source)

    def at(self, source: str) -> CodeAction:
        """Return a copy with this source location."""
        return CodeAction(self.verb, self.what, source)


def operation_text(op: int, name: str) -> str:
    """Return an operation's name for messages, such as `step 'charge'` or `now()`."""
    word = OP_TRAITS[op].label
    return f"{word} '{name}'" if name else word


def mismatch_at_call(
    facts: RunFacts, history: History, position: int, called: CodeAction
) -> NonDeterminism:
    """Return the error for code that called another operation than the one at `position`."""
    recorded = history.scheduled.get(position)
    if recorded is None:
        completed = history.deliveries[0]
        if completed.position == CANCEL_POSITION:
            return _error(facts, position, "the run's cancellation", completed, called, hint="")
        at = history.scheduled[completed.position]
        what = f"the outcome of {operation_text(at.op, at.name)}"
        return _error(facts, position, what, at, called, hint="")
    what = operation_text(recorded.op, recorded.name)
    hint = _patch_hint(history, position) or _hint(history, position, called)
    return _error(facts, position, what, recorded, called, hint)


def mismatch_at_rest(
    facts: RunFacts, history: History, position: int, called: CodeAction
) -> NonDeterminism:
    """Return the error for code that waits, returned or raised where the journal has more calls."""
    recorded = history.scheduled[position]
    what = operation_text(recorded.op, recorded.name)
    hint = _patch_hint(history, position) or f"an operation was removed or moved; {_GUARD}"
    if called.verb == "has made":
        hint = "correct that first: the rest of the turn was not compared with the journal"
    return _error(facts, position, what, recorded, called, hint)


def mismatch_at_cancel(
    facts: RunFacts, recorded: Scheduled | Immediate, position: int, called: CodeAction
) -> NonDeterminism:
    """Return the error for code that cancelled an operation whose outcome was delivered before."""
    what = f"the outcome of {operation_text(recorded.op, recorded.name)}"
    return _error(facts, position, what, recorded, called, hint="")


def without_handler(facts: RunFacts, recorded: Scheduled) -> NonDeterminism:
    """Return the error for code that has no handler for a recorded update or signal."""
    what = operation_text(recorded.op, recorded.name)
    called = CodeAction("is", "without a handler for it")
    hint = "a handler was removed, renamed or registered later; keep it while such runs are open"
    return _error(facts, recorded.position, what, recorded, called, hint)


def undone_update(
    facts: RunFacts, recorded: Scheduled | Immediate, error: BaseException
) -> NonDeterminism:
    """Return the error for a handler that fails where its caller has got a result."""
    what = f"the success of {operation_text(recorded.op, recorded.name)}"
    hint = "put a new check into the update's validator, which a replay skips, or under ctx.patched"
    return _error(facts, recorded.position, what, recorded, CodeAction.raised(error, ""), hint)


def woken_from_outside(facts: RunFacts, position: int, source: str) -> NonDeterminism:
    """Return the error for code that something outside its journal woke between two turns."""
    return NonDeterminism(
        "the code was woken by something that its journal does not know\n"
        f"  run {facts.label}, position {position}{f', at {source}' if source else ''}\n"
        "  held: a replay would wait there for ever\n"
        "  hint: a step's function, or the application, has set an event of the workflow, filled a "
        "queue or ended a future; let the step return the value, or send the run a signal",
        position,
        source=source,
    )


def missing_patch(facts: RunFacts, position: int, patch_id: str, source: str) -> NonDeterminism:
    """Return the error for a run that needs the old branch of a patch that the code has retired."""
    return NonDeterminism(
        f"the journal has no marker of patch {patch_id!r} here but the code has retired it\n"
        f"  run {facts.label}, position {position}{f', at {source}' if source else ''}\n"
        "  held: the run waits for code that matches; nothing was run\n"
        f"  hint: the run needs the old branch; restore it under ctx.patched({patch_id!r})",
        position,
        source=source,
    )


def moved_input(facts: RunFacts, move: Move, source: str, *, is_new: bool) -> MovedInput:
    """Return the error for a moved input. `is_new` says that the call is beyond the journal."""
    position, what = max(move.recorded_at, move.passed_at), operation_text(*move.callee)
    harm = "repeat that call under a new key" if is_new else "get the result of another call"
    causes, accept = f"usual causes: {MOVE_CAUSES}", "use `fusee runs retry ID --accept-inputs`"
    if move.recorder.is_other_build:
        causes = (
            f"deploy: {deploy_text(move.recorder)}. The new code may have reordered or skipped"
            " calls, or may pass a new value that equals the old value of another call"
        )
        accept += f", or for all runs add {facts.build!r} to the setting `accept_inputs_for`"
    return MovedInput(
        f"{move_text(move)}\n"
        f"  run {facts.label}, position {position}{f', at {source}' if source else ''}\n"
        f"  held: the code would {harm}\n"
        f"  {causes}\n"
        "  hint: deploy code that makes the recorded calls in their recorded order; if the"
        f" difference is intended, {accept}",
        position,
        what,
        what,
        source,
    )


def changed_loop_text(op: OpKind, name: str, position: int, source: str) -> str:
    """Describe a loop that goes on although its call at a position has done other work."""
    return (
        f"continues a loop{f' at {source}' if source else ''}, but the code now gives its"
        f" {operation_text(op, name)} at position {position} another part of the work than the"
        " recorded one, so the loop may skip or repeat items. The usual causes are a changed size"
        " of a page, a changed list, and the order of a set. Deploy code that makes the recorded"
        " calls. If the difference is harmless, use `fusee runs retry ID --accept-inputs`, or name"
        " this build in the setting `accept_inputs_for`"
    )


def deploy_text(recorder: Recorder) -> str:
    """Name the other code that has recorded a call, and the code that replays it."""
    if recorder.build == recorder.current:
        return "a reset has copied the call from another version of the workflow"
    return f"build {recorder.build!r} has recorded the call, and this is build {recorder.current!r}"


def move_text(move: Move) -> str:
    """Return the first line of each message about a move."""
    return (
        f"the journal recorded an input of {operation_text(*move.callee)} at position"
        f" {move.recorded_at} but the code passes it at position {move.passed_at}"
    )


def _patch_hint(history: History, position: int) -> str:
    """Return a hint if the run took the new branch of an application's patch at `position`."""
    for marked, patch_id in history.patches:
        if marked == position and not patch_id.startswith(("fusee.", "fusee-")):
            return (
                f"the run took the new branch of patch {patch_id!r} here; keep that branch, and"
                " guard a further change with another patch ID"
            )
    return ""


@on_error("")
def _hint(history: History, position: int, called: CodeAction) -> str:
    for later in range(position + 1, history.position_last + 1):
        record = history.scheduled[later]
        if operation_text(record.op, record.name) == called.what:
            if later == position + 1 and record.at_us == history.scheduled[position].at_us:
                return "two names swapped within one turn: " + worded(
                    "is a set of strings iterated?",
                    "does the order of a loop vary?",
                )
            return (
                f"{called.what} is recorded later, at position {later}: an operation was removed "
                f"or moved; {_GUARD}"
            )
    recorded = history.scheduled[position]
    if recorded.op == OpKind.STEP and called.what.startswith(OP_TRAITS[OpKind.STEP].label):
        renamed = worded(
            f"was a function renamed? then keep the name: ctx.step({recorded.name!r}, ...)",
            f"was the step renamed? then keep the name {recorded.name!r}",
        )
        return f"{renamed}; if a step was added, {_GUARD}"
    return (
        f"the journal never recorded {called.what} after this place: an operation was added; "
        f"{_GUARD}"
    )


def _error(
    facts: RunFacts,
    position: int,
    recorded: str,
    record: Scheduled | Immediate | Completed,
    called: CodeAction,
    hint: str,
) -> NonDeterminism:
    text = _text(facts, position, recorded, record.at_us, called, hint)
    return NonDeterminism(text, position, recorded, called.what, called.source)


@on_error(NO_TEXT)
def _text(
    facts: RunFacts, position: int, recorded: str, at_us: int, called: CodeAction, hint: str
) -> str:
    real_us = facts.corrections.real_us(at_us)
    at = datetime.fromtimestamp(real_us / 1e6, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    what = "it" if called.verb == "cancelled" else called.what.partition("\n")[0]
    where = f", at {called.source}" if called.source else ""
    python = worded(f"python {facts.python}, ", "")
    lines = [
        f"the journal recorded {recorded} here but the code {called.verb} {what}".rstrip(),
        f"  run {facts.label}, position {position}{where}",
        f"  recorded: {recorded}   ({python}fusee {facts.fusee}, {at})",
        f"  called:   {called.what or called.verb}",
        "  held: the run waits for code that matches; nothing was run",
    ]
    if hint:
        lines.append(f"  hint: {hint}")
    return "\n".join(lines)
