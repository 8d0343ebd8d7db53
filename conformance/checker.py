"""Check an SDK against scenarios, from their start and from each of their kill points.

Each scenario runs once for each of its kill points. The checker then writes a second log, in which
each of those copies ends at another point, and a new process must take all of them to their end.
"""

from __future__ import annotations

from itertools import takewhile
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Any

from msgspec.json import encode

from conformance.modes import Standalone
from conformance.process import Difference
from conformance.runner import Copy, drive, root_of
from fusee.record.schedules import SCHEDULE_ID_PREFIX

if TYPE_CHECKING:
    from collections.abc import Sequence

    from conformance.log import Entry
    from conformance.modes import Mode
    from conformance.scenario import Json, Scenario


class CheckedCopy(Copy):
    """A copy that raises `Difference` at the first record or answer that is not expected."""

    def __init__(self, scenario: Scenario, root: str = "") -> None:
        super().__init__(scenario, root)
        self.history: list[tuple[Entry, int]] = []
        """Its entries of the log, each with the number of records before it."""
        self._calls = scenario.calls
        self._checked: dict[str, int] = {}
        self._cut: int | None = None

    def cut(self, record_count: int) -> tuple[CheckedCopy, list[Entry]]:
        """Return the copy that goes on after a kill, and the entries that the kill leaves.

        A crash keeps a turn whole. It also keeps a batch whole that has turns of several runs of
        this copy, because the log does not say which of those have caused the others.
        """
        kept = [entry for entry, before in self.history if before < record_count]
        batch = [entry for entry, _ in self.history if entry.batch is kept[-1].batch]
        if len({(entry.group.workflow_id, entry.group.ordinal) for entry in batch}) > 1:
            kept = [entry for entry, _ in self.history if entry.batch.op <= kept[-1].batch.op]
        following = CheckedCopy(self.scenario, self.root)
        following.tokens = self.tokens
        later = self.history[len(kept) :]
        following._resume(later[0][1] if later else self.journals.record_count)
        return following, kept

    def _resume(self, record_count: int) -> None:
        """Skip the calls whose effects the cut log has."""
        self._cut = record_count
        for call in list(takewhile(lambda call: call["after"] < record_count, self._calls)):
            self.workflows = call.get("deploy", self.workflows)
            self._calls = self._calls[1:]

    def take(self, entry: Entry) -> str | None:
        self.history.append((entry, self.journals.record_count))
        if (key := super().take(entry)) is None:
            return None
        actual, expected = self.journals.by_run[key], self.scenario.journals.get(key, [])
        for index in range(self._checked.get(key, 0), len(actual)):
            wanted = expected[index] if index < len(expected) else None
            self._compare(f"record {index + 1} of {key}", wanted, actual[index])
        self._checked[key] = len(actual)
        return key

    def next_call(self) -> Json | None:
        record_count = self.journals.record_count
        if not self._calls:
            self.is_done = record_count == self.scenario.record_count
            return None
        call = self._calls[0]
        is_running = sorted(step.name for step in self.running) == call.get("running", [])
        return call if record_count >= call["after"] and is_running else None

    def answered(self, call: Json, answer: Any) -> None:
        number = len(self.scenario.calls) - len(self._calls) + 1
        self._compare(f"the answer to call {number}, {call['call']}", call.get("answer"), answer)
        self._calls = self._calls[1:]

    def awaited(self) -> str:
        call = self._calls[0] if self._calls else {"after": self.scenario.record_count}
        return (
            f"expected {call['after']} records and the running steps {call.get('running', [])}, but"
            f" found {self.journals.record_count} and {[step.name for step in self.running]}"
        )

    def difference(self, text: str) -> Difference:
        where = "" if self._cut is None else f"after a kill at record {self._cut}, "
        return super().difference(where + text)

    def _compare(self, what: str, expected: object, actual: object) -> None:
        wanted, found = encode(expected).decode(), encode(actual).decode()
        if wanted != found:  # As values, 1 would equal 1.0 and True.
            raise self.difference(f"{what} differs\n  expected {wanted}\n  found    {found}")


def check(command: Sequence[str], scenarios: Sequence[Scenario]) -> int:
    """Check the interpreter that `command` starts, and return the number of kill points.

    Raises `Difference`.
    """
    # On a busy machine, one round of calls to all copies can outlast a run's grace period.
    batches = ([one for one in scenarios if one.has_grace is flag] for flag in (False, True))
    return sum(_check_batch(command, batch) for batch in batches if batch)


def _check_batch(command: Sequence[str], scenarios: Sequence[Scenario]) -> int:
    points = [(CheckedCopy(one), kill) for one in scenarios for kill in one.kills or [0]]
    with TemporaryDirectory(prefix="fusee-conformance-") as name:
        whole = Standalone(command, Path(name, "whole"))
        drive(whole, [copy for copy, _ in points])
        cuts = [copy.cut(kill) for copy, kill in points if kill]
        if cuts:
            roots = {copy.root for copy, _ in points}
            kept = {id(entry) for _, entries in cuts for entry in entries}
            cut = Standalone(command, Path(name, "cut"))
            entries = [entry for entry in whole.log.entries if _is_kept(entry, kept, roots)]
            whole.log.copy(cut.log.directory, entries)
            drive(cut, [copy for copy, _ in cuts])
    return len(cuts)


def check_in(mode: type[Mode], command: Sequence[str], scenarios: Sequence[Scenario]) -> int:
    """Check each scenario that suits a server or a group once, and return their number.

    Raises `Difference`.
    """
    copies = [CheckedCopy(one) for one in scenarios if mode.suits(one)]
    if copies:
        with TemporaryDirectory(prefix="fusee-conformance-") as name:
            try:
                drive(mode(command, Path(name, mode.name)), copies)
            except Difference as error:
                raise Difference(f"with a {mode.name}, {error}") from None
    return len(copies)


def _is_kept(entry: Entry, kept: set[int], roots: set[str]) -> bool:
    """Return whether an entry precedes the cut of its copy, or is the engine's own."""
    owner = entry.group.workflow_id.removeprefix(SCHEDULE_ID_PREFIX)
    return id(entry) in kept or root_of(owner) not in roots
