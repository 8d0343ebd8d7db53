"""Run scenarios on the Python SDK, and store what it does as their expected behaviour."""

from __future__ import annotations

from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Any

from conformance.modes import Standalone
from conformance.process import PYTHON
from conformance.runner import Copy, drive
from conformance.scenario import STOPPING

if TYPE_CHECKING:
    from collections.abc import Sequence

    from conformance.log import Entry
    from conformance.scenario import Json, Scenario


class Recording(Copy):
    """A copy that makes each call when the engine is at rest, and notes how far its runs are."""

    def __init__(self, scenario: Scenario) -> None:
        super().__init__(scenario)
        self.calls: list[Json] = []
        self._turn_ends: list[int] = []

    def take(self, entry: Entry) -> str | None:
        key = super().take(entry)
        self._turn_ends.append(self.journals.record_count)
        return key

    def choose_call(self) -> Json | None:
        """Return the next call, or None after the last."""
        planned = self.scenario.calls
        return planned[len(self.calls)] if len(self.calls) < len(planned) else None

    def next_call(self) -> Json | None:
        if (planned := self.choose_call()) is None:
            self.is_done = True
            return None
        if self.scenario.has_step_workers and not self._are_workers_at_rest(planned):
            return None
        call = {name: one for name, one in planned.items() if name not in ("running", "answer")}
        call["after"] = self.journals.record_count
        if self.running:
            call["running"] = sorted(step.name for step in self.running)
        if "step" in call and call["step"] not in call.get("running", ()):
            raise self.difference(f"no step waits for this call: {call}")
        return call

    def _are_workers_at_rest(self, call: Json) -> bool:
        """Return whether each pending step waits for a call. The engine cannot know that."""
        kinds = [one["record"] for journal in self.journals.by_run.values() for one in journal]
        names = [step.name for step in self.running]
        has_step = "step" not in call or call["step"] in names
        return has_step and kinds.count("Scheduled") - kinds.count("Completed") == len(names)

    def answered(self, call: Json, answer: Any) -> None:
        self.calls.append(call if answer is None else {**call, "answer": answer})

    def kill_points(self) -> list[int]:
        """Return the end of each turn, except while a cancelled step still runs.

        After a kill, such a step does not run again, and so has another outcome.
        """
        points = [] if self.scenario.no_kills else sorted(set(self._turn_ends))
        return [point for point in points if not self._is_step_stopping(point)]

    def _is_step_stopping(self, record_count: int) -> bool:
        call = next((call for call in self.calls if call["after"] >= record_count), None)
        return call is not None and any(name.endswith(STOPPING) for name in call.get("running", ()))


def record(recordings: Sequence[Recording]) -> None:
    """Replace the calls, the kill points and the journals of each recording's scenario."""
    with TemporaryDirectory(prefix="fusee-conformance-") as name:
        drive(Standalone(PYTHON, Path(name, "whole")), recordings, rests=True)
    for one in recordings:
        scenario = one.scenario
        scenario.kills, scenario.calls = one.kill_points(), one.calls
        scenario.journals = dict(sorted(one.journals.by_run.items()))
