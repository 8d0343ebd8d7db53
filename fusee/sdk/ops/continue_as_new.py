"""The workflow's side of `ctx.continue_as_new(...)`.

The call returns a `Continuation`, which the workflow must return. It raises nothing, so that no
`except` clause can swallow it. If the code forgets to return it, an error is logged when the value
is dropped, and the run fails when it returns anything else.

The call fixes the arguments of the next run, so no wait receives a signal afterwards (CN-6).
"""

from collections.abc import Callable, Collection, Iterable
from contextvars import ContextVar
from typing import Any, Literal

from fusee.base.errors import CodeError, PendingAtContinue
from fusee.base.run_rules import RunRules
from fusee.engine.program import Requeue, RunOutcome, detailed
from fusee.engine.reports.list_types import NO_CODE
from fusee.journal.texts import CodeAction
from fusee.loop.asyncgens import CLOSING
from fusee.record.kinds import OpKind, Started, Status
from fusee.values.failure.recorded import repr_of
lazy from fusee.journal.machine import Machine

IN_HANDLER: ContextVar[Literal["update", "signal"]] = ContextVar("fusee_in_handler")
"""Set in the task of a handler, and in the tasks that it creates."""


class Continuation:
    """The next run, with its arguments as they were at the time of the call (CN-9)."""

    __slots__ = ("_log_error", "requeue", "site", "start")

    def __init__(
        self, start: Callable[[], Started] | str, site: str, log_error: Callable[[str], None]
    ) -> None:
        self.start = start
        """Returns the record that starts the next run. The engine calls it when this run ends.

        It is the next run's version instead if only that code can encode the arguments, and this
        worker lacks it (SV-19).
        """
        self.site = site
        """The place of the call in the user's code."""
        self.requeue: Requeue | None = None
        """Django's tasks set this, so that one that waits has no slot."""
        self._log_error: Callable[[str], None] | None = log_error

    def __del__(self) -> None:
        if self._log_error is not None:
            self._log_error(_not_returned(self.site))

    def was_returned(self) -> None:
        """Note that the workflow has returned it, so that dropping it logs no error."""
        self._log_error = None


def _not_returned(site: str) -> str:
    where = f" at {site}" if site else ""
    return (
        f"ctx.continue_as_new(...){where} does nothing unless the workflow returns it: write"
        " `return ctx.continue_as_new(...)`"
    )


def check_not_in_handler(rules: RunRules) -> None:
    """Raise `CodeError` in a handler, whose result cannot end the run (UP-9).

    The journal of an older run may have a handler that passed the value on to the main task. There,
    `Activation.withdraw_continuation` undoes the call only if the handler returns the value.
    """
    kind = IN_HANDLER.get(None)
    if kind == "signal" or (kind and rules.refuses_continuing_in_updates):
        raise in_handler_error()


def in_handler_error() -> CodeError:
    """Return the error that fails an update whose handler tries to continue the run."""
    return CodeError(
        "a signal or update handler cannot call ctx.continue_as_new(...): set a variable there, and"
        " let the workflow's function wait for it and `return ctx.continue_as_new(...)`"
    )


def check_nothing_pending(pending: Iterable[Any]) -> None:
    """Raise `PendingAtContinue` for pending steps with effects that the code can await (CN-5).

    The code may have no handle for other steps with effects, so the end of the run waits for those.
    """
    steps = (op for op in pending if op.kind is OpKind.STEP and not op.read_only)
    steps = (op for op in steps if IN_HANDLER not in op.variables)  # Handlers are drained (UP-4).
    names = [f"'{op.name}'" for op in steps if not (op.cancel_requested or CLOSING in op.variables)]
    if names:
        raise PendingAtContinue(
            f"the run cannot continue as a new one while steps of it are under way:"
            f" {', '.join(names)}; await or cancel them first",
            [name.strip("'") for name in names],
        )


class UnseenSignals:
    """The signals that were delivered to a wait, but that the code has not read yet (CN-8)."""

    __slots__ = ("_log_error", "numbers", "sites")

    def __init__(self, log_error: Callable[[str], None]) -> None:
        self._log_error = log_error
        self.numbers: set[int] = set()
        self.sites: list[str] = []
        """The place of each call of `continue_as_new` that has not been withdrawn (UP-9)."""

    def note_read(self, number: int, name: str, *, takes: bool) -> None:
        """Note that the code takes the value of a wait, or only asks whether the wait is done."""
        if number not in self.numbers:
            return
        if self.sites:
            if not takes:
                return  # Cleanup code asks this, and the answer cannot affect the next run.
            self._log_error(
                f"signal '{name}' is taken from its wait after ctx.continue_as_new(...) at"
                f" {self.sites[-1]}: it is neither in the arguments nor left to the next run"
            )
        self.numbers.remove(number)


def hold_if_stuck(site: str, pending: Collection[Any], machine: Machine) -> RunOutcome | None:
    """Return a hold if the code waits only for signals, which now go to the next run (CN-7)."""
    if machine.history is not None and machine.history.deliveries:
        return None  # The journal has further outcomes, so the run was not stuck here.
    if not pending or any(op.kind is not OpKind.WAIT or op.due_us for op in pending):
        return None
    names = ", ".join(dict.fromkeys(f"'{op.name}'" for op in pending))
    what = (
        f"only for signals ({names}), but they are left to the next run since it has called"
        f" ctx.continue_as_new(...) at {site}\n  hint: write `return ctx.continue_as_new(...)`;"
        " wait for signals before it, and cancel the tasks that read them if you wait for their end"
    )
    return RunOutcome(Status.FAILED, b"", CodeAction("waits", what), hold="continuing")


def continuation_outcome(value: Any, site: str, unseen: UnseenSignals) -> RunOutcome:
    """Return the outcome of a run that called `continue_as_new` at `site` and returned `value`."""
    if not isinstance(value, Continuation):
        raise CodeError(f"the workflow returned {repr_of(value):.100}, but {_not_returned(site)}")
    value.was_returned()
    if isinstance(value.start, str):
        what = (
            f"as version {value.start!r} at {site}, with arguments that only that version can"
            " take; it goes on when a worker that has both versions gets it"
        )
        hold = detailed(NO_CODE, value.start)
        return RunOutcome(Status.FAILED, b"", CodeAction("continues", what), hold=hold)
    called = CodeAction("returned", "")
    return RunOutcome(Status.CONTINUED, b"", called, "", value.start, unseen.numbers, value.requeue)
