"""Check that the workers together respect each concurrency limit (SV-11).

A function counts while the session in which it began still gives its worker the right to act.
After that the server may have given its permit away. Rates are not checked, because the network
may bring together starts that the server has kept apart.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from fusee.executor.attempt import Attempt
    from fusee.record.kinds import LimitRule
    from sim.server.service import ServerLedger
    from sim.server.workers import WorkerProcess


class SharedPermitChecker:
    """Watches the runners of all workers."""

    def __init__(self, ledger: ServerLedger) -> None:
        self._ledger = ledger
        self._sizes: dict[str, int] = {}
        """The largest size that each limit was changed to. A permit outlasts a change (LM-5)."""
        self._begun: dict[Attempt, tuple[WorkerProcess, int]] = {}
        """The worker and the session of each function with a limit that may still be running."""

    def on_changed(self, rules: tuple[LimitRule, ...]) -> None:
        """Note the limits that an operator has set."""
        for rule in rules:
            self._sizes[rule.name] = max(rule.size, self._sizes.get(rule.name, 0))

    def on_begin(self, process: WorkerProcess, attempt: Attempt) -> None:
        """Check a function that is about to be called."""
        self._begun = {
            other: began
            for other, began in self._begun.items()
            if other is not attempt and _counts(other, *began)
        }
        for use in attempt.task.call.options.limits or ():
            rule, bucket = use.rule, (use.rule.name, use.key)
            holders = [other.key for other in self._begun if bucket in _buckets_of(other)]
            if not rule.per_us and len(holders) >= max(rule.size, self._sizes.get(rule.name, 0)):
                self._ledger.blame(
                    f"step {attempt.key} began while {holders} had all permits of limit {bucket}"
                    " (SV-11)"
                )
        self._begun[attempt] = process, process.backend.node.reign
        process.world.marks.hit("check:permits")


def _counts(attempt: Attempt, process: WorkerProcess, session: int) -> bool:
    if not process.is_open or process.backend.node.reign != session:
        return False
    return process.may_act and attempt in process.engine.runtime.runner.running


def _buckets_of(attempt: Attempt) -> list[tuple[str, str | None]]:
    return [(use.rule.name, use.key) for use in attempt.task.call.options.limits or ()]
