"""What `ctx.continue_as_new(...)` returns, for the workflow to return in its turn.

Nothing is raised, so no `except` of the code can eat it. What can go wrong instead is that the
code forgets to return it, and that is told twice: by an error in the log as soon as the value is
dropped, and by the end of the run, which fails if it ends with anything else.

The call fixes what the next run knows, so from then on no wait is given a signal (CN-6).
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from typing import TYPE_CHECKING, Any

from fusee.base.errors import CodeError, PendingAtContinue
from fusee.engine.program import RunOutcome
from fusee.journal.texts import Called
from fusee.loop.asyncgens import CLOSING
from fusee.record.failure.recorded import repr_of
from fusee.record.kinds import OpKind, Status

if TYPE_CHECKING:
    from fusee.journal.machine import Machine
    from fusee.record.kinds import Started


class Continuation:
    """The next run, with its arguments as they were at the call (CN-9)."""

    __slots__ = ("_say", "site", "start")

    def __init__(self, start: Callable[[], Started], site: str, say: Callable[[str], None]) -> None:
        self.start = start
        """Returns the record that begins the next run, when this one ends."""
        self.site = site
        """Where the code has made it."""
        self._say: Callable[[str], None] | None = say

    def __del__(self) -> None:
        if self._say is not None:
            self._say(_not_returned(self.site))

    def was_returned(self) -> None:
        """It has reached its end, and may be forgotten."""
        self._say = None


def _not_returned(site: str) -> str:
    where = f" at {site}" if site else ""
    return (
        f"ctx.continue_as_new(...){where} does nothing unless the workflow returns it: write"
        " `return ctx.continue_as_new(...)`"
    )


def check_nothing_pending(pending: Iterable[Any]) -> None:
    """Raise `PendingAtContinue` for steps with effects that the code could await (CN-5).

    For the others the end of the run waits: the code may have no handle of them.
    """
    steps = (op for op in pending if op.kind is OpKind.STEP and not op.read_only)
    names = [f"'{op.name}'" for op in steps if not (op.cancel_requested or CLOSING in op.variables)]
    if names:
        raise PendingAtContinue(
            f"the run cannot continue as a new one while steps of it are under way:"
            f" {', '.join(names)}; await or cancel them first",
            [name.strip("'") for name in names],
        )


class Unseen:
    """The signals that waits were given and that the code has not looked at (CN-8)."""

    __slots__ = ("_say", "numbers", "site")

    def __init__(self, say: Callable[[str], None]) -> None:
        self._say = say
        self.numbers: set[int] = set()
        self.site: str | None = None
        """Where the code has fixed the arguments of the next run, once it has."""

    def look(self, number: int, name: str, *, takes: bool) -> None:
        """The code takes the value of a wait, or only asks whether it is done."""
        if number not in self.numbers:
            return
        if self.site is not None:
            if not takes:
                return  # Who cleans up asks so; the answer can reach no next run.
            self._say(
                f"signal '{name}' is taken from its wait after ctx.continue_as_new(...) at"
                f" {self.site}: it is neither in the arguments nor left to the next run"
            )
        self.numbers.remove(number)


def hold_if_stuck(site: str, pending: Collection[Any], machine: Machine) -> RunOutcome | None:
    """Return the hold of code that only a signal could move, though it gets none (CN-7)."""
    if machine.history is not None and machine.history.deliveries:
        return None  # It did go on.
    if not pending or any(op.kind is not OpKind.WAIT or op.due_us for op in pending):
        return None
    names = ", ".join(dict.fromkeys(f"'{op.name}'" for op in pending))
    what = (
        f"only for signals ({names}), but they are left to the next run since it has called"
        f" ctx.continue_as_new(...) at {site}\n  hint: write `return ctx.continue_as_new(...)`;"
        " wait for signals before it, and cancel the tasks that read them if you wait for their end"
    )
    return RunOutcome(Status.FAILED, b"", Called("waits", what), hold="continuing")


def ending_of(value: Any, site: str, unseen: Unseen) -> RunOutcome:
    """Return how a run ends whose code has made a continuation, at `site`."""
    if not isinstance(value, Continuation):
        raise CodeError(f"the workflow returned {repr_of(value):.100}, but {_not_returned(site)}")
    value.was_returned()
    called = Called("returned", "")
    return RunOutcome(Status.CONTINUED, b"", called, next_start=value.start, unseen=unseen.numbers)
