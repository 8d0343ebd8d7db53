"""The ledger of the engine's outputs. Every output is checked twice:

    when it leaves     the records that it depends on are durable
    ever after         every later disk still has those records, and none contradicts them

Violations are collected rather than raised, because the checks run inside the engine's callbacks.
"""

from __future__ import annotations

import json
from collections import defaultdict
from typing import TYPE_CHECKING, Any

from fusee.base.format_levels import FormatLevel
from fusee.engine.projection.retention import GONE_REQUESTS_MAX
from fusee.record.kinds import Status
from fusee.values.failure.brief import describe_failure
from sim.checkers.chains import broken_chains, chain_of, end_of, first_of, signal_of
from sim.checkers.facts import Facts

if TYPE_CHECKING:
    from collections.abc import Mapping

    from fusee.record.kinds import Closed

VIOLATIONS_MAX = 100


class Ledger:
    """Records and checks every output of the engine, across all processes."""

    def __init__(self) -> None:
        self.life = 0
        self.facts = Facts()
        """The records that are durable now."""
        self.violations: list[str] = []
        self.inputs: dict[str, Mapping[str, Any]] = {}
        self.operations: set[str] = set()
        """The operations whose functions were called."""
        self.started: dict[tuple[str, str], int] = {}
        """(workflow id, request id) -> ordinal."""
        self.signals: dict[tuple[str, str], bytes] = {}
        self.results: dict[str, Any] = {}
        self.answers: dict[str, list[str]] = {}
        self.refusals: dict[str, int] = defaultdict(int)
        self.deletable: set[str] = set()
        """Runs whose deletion was requested. Each of them may be gone by now."""
        self.deleted: set[str] = set()
        """Runs whose deletion was acknowledged."""

    def blame(self, text: str) -> None:
        """Record a violation."""
        if len(self.violations) < VIOLATIONS_MAX:
            self.violations.append(f"process {self.life}: {text}")

    # ---------------------------------------------------------------- outputs

    def on_failing(self, operation: str, attempt: int) -> None:
        """Note that the call which `on_input` has just checked will raise an error."""

    def on_input(
        self,
        key: str,
        attempt: int,
        given: Mapping[str, Any],
        *,
        is_deposed: bool = False,
        operation: str = "",
    ) -> None:
        """Check the call of a step with side effects.

        `is_deposed` means that the caller is a primary that has lost its quorum and does not know
        it yet. Its call may overlap the next primary's, with the same key and input.
        `operation` names the step in the journal of its run. It differs from `key` if the run has
        kept the keys of an earlier run, after a reset or a retry.
        """
        facts, operation = self.facts, operation or key
        scheduled = facts.scheduled.get(operation)
        if scheduled is None:
            self.blame(f"step {key} ran before its scheduled record was durable")
        elif json.loads(scheduled.input or b"{}") != given:
            self.blame(f"step {key} ran with {given}, recorded was {scheduled.input!r}")
        if self.inputs.setdefault(key, given) != given:
            self.blame(f"key {key} saw {self.inputs[key]} and then {given}")
        self.operations.add(operation)
        if is_deposed:
            return
        if operation in facts.completed:
            self.blame(f"step {key} ran again though its result was durable")
        failed = facts.attempts_failed.get(operation, 0)
        if attempt != failed + 1:
            self.blame(f"step {key} ran as attempt {attempt} after {failed} durable failures")

    def on_started(self, workflow_id: str, request_id: str, ordinal: int) -> None:
        """Check an acknowledged start."""
        if f"{workflow_id}/{ordinal}" not in self.facts.started:
            self.blame(f"start of {workflow_id}/{ordinal} acknowledged before it was durable")
        run = f"{workflow_id}/{ordinal}"
        before = self.started.setdefault((workflow_id, request_id), ordinal)
        first = first_of(self.facts, f"{workflow_id}/{before}")
        is_gone = f"{workflow_id}/{before}" in self.deletable
        is_forgotten = is_gone and not self._is_remembered(workflow_id, before, ordinal)
        if is_forgotten or (first in self.deletable and run in chain_of(self.facts, first)):
            # If a chain's first run was deleted, the reply names its newest run.
            self.started[workflow_id, request_id] = ordinal
        elif before != ordinal:
            self.blame(f"request {request_id} of {workflow_id} began run {before}, now {ordinal}")

    def _is_remembered(self, workflow_id: str, deleted: int, ordinal: int) -> bool:
        """Return whether an ID must know the request of a deleted run at a later one (ID-5)."""
        started = self.facts.started.get(f"{workflow_id}/{deleted}")
        is_new = started is not None and started.format_level >= FormatLevel.REMEMBERED_STARTS
        return is_new and ordinal - deleted <= GONE_REQUESTS_MAX

    def on_deleted(self, run: str) -> None:
        """Check an acknowledged deletion."""
        if run not in self.facts.deleted:
            self.blame(f"{run} was said to be deleted before that was durable")
        self.deleted.add(run)

    def on_signalled(self, run: str, signal_id: str, payload: bytes) -> None:
        """Check an acknowledged signal."""
        if signal_of(self.facts, run, signal_id) != payload:
            self.blame(f"signal {signal_id} of {run} acknowledged before it was durable")
        self.signals[run, signal_id] = payload

    def on_result(self, run: str, outcome: Any) -> None:
        """Check a run's result, or the text of its error, that a caller received."""
        closed = end_of(self.facts, run)
        if closed is None:
            self.blame(f"result of {run} left before it was durable")
        elif not _says(closed, outcome):
            self.blame(f"result of {run} is {outcome!r}, durable is {closed!r}")
        if self.results.setdefault(run, outcome) != outcome:
            self.blame(f"result of {run} was {self.results[run]!r}, now {outcome!r}")

    def on_answer(self, run: str, seen: list[str]) -> None:
        """Check a query's reply, which lists the step results that the run has seen."""
        values = (value for one in chain_of(self.facts, run) for value in self.facts.values[one])
        durable = {json.loads(p) for p in values if p[:1] == b'"'}
        if (first := first_of(self.facts, run)) in self.facts.resets:
            # The fork of a continued run has the results of the earlier runs in its input.
            durable.update(json.loads(self.facts.started[first].input).get("seen") or ())
        for value in seen:
            if value not in durable:
                self.blame(f"query of {run} answered {value!r}, which is not durable")
        run = first  # A successor reports what the whole chain has seen.
        before = self.answers.get(run, [])
        if seen[: len(before)] != before[: len(seen)]:
            self.blame(f"query of {run} answered {before}, then {seen}")
        if len(seen) > len(before):
            self.answers[run] = seen

    def on_refusal(self, run: str, kind: str) -> None:
        """Check a call that was rejected because a run is open or has ended."""
        self.refusals[kind] += 1
        rests_on = self.facts.started if kind == "AlreadyRunning" else self.facts.closed
        if run not in rests_on:
            self.blame(f"{kind} for {run} left before the record that it depends on was durable")

    # ---------------------------------------------------------------- later disks

    def check(self, facts: Facts) -> None:
        """Check a disk against all outputs so far, and adopt its records as the durable ones."""
        for text in facts.contradictions:
            self.blame(f"the log contradicts itself: {text}")
        for text in broken_chains(facts):
            self.blame(text)
        for (workflow_id, request_id), ordinal in self.started.items():
            if f"{workflow_id}/{ordinal}" not in facts.started:
                self.blame(f"acknowledged start of {workflow_id}/{ordinal} ({request_id}) is lost")
        for (run, signal_id), payload in self.signals.items():
            if signal_of(facts, run, signal_id) != payload:
                self.blame(f"acknowledged signal {signal_id} of {run} is lost")
        for run in self.deleted - facts.deleted:
            self.blame(f"{run} was deleted, and is back")
        for run, outcome in self.results.items():
            closed = end_of(facts, run)
            if closed is None:
                self.blame(f"result of {run}, which a caller has seen, is lost")
            elif not _says(closed, outcome):
                self.blame(f"result of {run} was {outcome!r}, is now {closed!r}")
        for key in sorted(self.operations):
            if key not in facts.scheduled:
                self.blame(f"step {key} ran and the log does not know of it")
        self._check_kept(facts)
        self.facts = facts

    def _check_kept(self, facts: Facts) -> None:
        """Check that durable records never change, even those that no caller has seen.

        Rejections depend on them, and so does every decision not to repeat an attempt.
        """
        for what, were, are in (
            ("start", self.facts.started, facts.started),
            ("schedule", self.facts.scheduled, facts.scheduled),
            ("result", self.facts.completed, facts.completed),
            ("signal", self.facts.signals, facts.signals),
            ("end", self.facts.closed, facts.closed),
        ):
            self._check_table(what, were, are)
        for key, attempt in self.facts.attempts_failed.items():
            if facts.attempts_failed.get(key, 0) < attempt:
                self.blame(f"durable failure of {key}, attempt {attempt}, is lost")
        for run, entries in self.facts.entries.items():
            if facts.entries.get(run, [])[: len(entries)] != entries:
                self.blame(f"durable items of {run} are lost or have changed")

    def _check_table(self, what: str, were: Mapping[Any, Any], are: Mapping[Any, Any]) -> None:
        for key, was in were.items():
            now = are.get(key)
            if now is None:
                self.blame(f"durable {what} of {key} is lost")
            elif now != was:
                self.blame(f"{what} of {key} was {was!r}, is now {now!r}")


def _says(closed: Closed, outcome: Any) -> bool:
    """Whether the outcome that a caller received matches the run's recorded value or error."""
    if closed.status == Status.COMPLETED:
        return bool(json.loads(closed.payload or b"null") == outcome)
    if not isinstance(outcome, str):
        return False
    if closed.status != Status.FAILED:
        return True
    kind, text = describe_failure(closed.payload)
    return kind.replace(":", ".").rpartition(".")[2] in outcome and text in outcome
