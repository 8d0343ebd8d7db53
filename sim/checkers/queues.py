"""Check what users rely on in queues and debounced starts, from the durable records alone.

A run has a slot from its admission to its end, and passes it on to a run that continues or resets
it. The checker derives that from the ends and starts of runs, and not from `QueueStage.KEPT`.
"""

from __future__ import annotations

import json
from collections import Counter, defaultdict
from typing import TYPE_CHECKING, NamedTuple

from fusee.engine.queues.settings import rule_in_force
from fusee.record.kinds import (
    Closed,
    Continues,
    Debounced,
    NextStart,
    Queued,
    QueuesChanged,
    QueueStage,
    Scheduled,
    Started,
)

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from fusee.record.kinds import AnyRecord, QueueOptions, QueueRule
    from sim.checkers.facts import Facts

    Batch = Sequence[tuple[str, AnyRecord]]

TURNS_PASSED_MAX = 2
"""How often one key may be served while another waits with room. The second is for a new reign,
which begins its turns anywhere; see `_Checker.add`."""


class _Wait(NamedTuple):
    options: QueueOptions
    order: int
    batch: int


def broken_rules(
    facts: Facts, last_inputs: Mapping[str, int], *, has_workers: bool
) -> Iterator[str]:
    """Yield each admission that breaks a bound or the order, and each lost input."""
    checker = _Checker(has_workers=has_workers)
    for batch in facts.batches:
        yield from checker.add(batch)
    for workflow_id, number in last_inputs.items():
        newest = f"{workflow_id}/{facts.newest.get(workflow_id)}"
        given = json.loads(checker.inputs.get(newest) or b"{}").get("number")
        if given != number:
            yield f"the last debounced start had the input {number}, but {newest} has {given}"


class _Checker:
    """Reads the batches of a log in order. The order within a batch is not that of the events."""

    def __init__(self, *, has_workers: bool) -> None:
        self._has_workers = has_workers
        self._number = 0
        self._rules: dict[str, QueueRule] = {}
        self._paused: set[str] = set()
        self._concurrency_max: Counter[str] = Counter()
        """The highest concurrency under which a slot that is not recorded yet may be granted."""
        self._queue_of: dict[str, QueueOptions] = {}
        self._slots: set[str] = set()
        self._waiting: dict[str, _Wait] = {}
        self._admitted: set[str] = set()
        self._times: dict[str, list[int]] = defaultdict(list)
        self._passed: dict[tuple[str, int, int], Counter[int]] = defaultdict(Counter)
        """By queue, priority and key: how often each other key was served while it waited."""
        self._begun: set[str] = set()
        self.inputs: dict[str, bytes] = {}

    def add(self, batch: Batch) -> Iterator[str]:
        """Take the next batch."""
        self._number += 1
        if not self._has_workers:  # A server's grant may be recorded long after a change.
            self._concurrency_max = Counter({n: r.concurrency for n, r in self._rules.items()})
        was_paused, rules = set(self._paused), dict(self._rules)
        blocked = self._full_keys()
        admissions: list[tuple[str, Queued]] = []
        ended: set[str] = set()
        has_changes = False
        for run, record in batch:
            has_changes |= type(record) is QueuesChanged
            yield from self._add_record(run, record, admissions, ended)
        self._slots -= ended
        for run, record in sorted(admissions, key=lambda one: one[1].at_us):
            name = record.options.name
            if name in was_paused and not has_changes and not self._has_workers:
                yield f"{run} was admitted while queue {name} was paused"
            yield from self._check_bounds(run, record, rules.get(name, self._rules[name]))
            if not self._has_workers:  # Workers record their admissions in any order.
                blocked |= {(one.options.name, one.options.key) for _, one in admissions}
                yield from self._check_order(run, record, blocked)

    def _add_record(
        self, run: str, record: AnyRecord, admissions: list[tuple[str, Queued]], ended: set[str]
    ) -> Iterator[str]:
        workflow_id, _, ordinal = run.rpartition("/")
        match record:
            case QueuesChanged():
                self._rules = {one.declared.name: rule_in_force(one) for one in record.queues}
                self._paused = {one.declared.name for one in record.queues if one.is_paused}
                self._concurrency_max |= Counter({n: r.concurrency for n, r in self._rules.items()})
            case Started():
                self.inputs[run] = record.input
            case Debounced() if type(record) is not NextStart:
                self.inputs[run] = record.input
                if run in self._begun:
                    yield f"the input of {run} was replaced after its code had begun"
            case Continues():
                before = f"{workflow_id}/{int(ordinal) - 1}"
                if before in self._queue_of:
                    self._queue_of[run] = self._queue_of[before]
            case Queued():
                yield from self._add_queued(run, record, admissions, ended)
            case Scheduled():
                self._begun.add(run)
                if run in self._queue_of and run not in self._slots and ordinal == "1":
                    yield f"{run} has run code without a slot of its queue"
            case Closed():
                ended.add(run)
                self._waiting.pop(run, None)
            case _:
                pass

    def _add_queued(
        self, run: str, record: Queued, admissions: list[tuple[str, Queued]], ended: set[str]
    ) -> Iterator[str]:
        self._queue_of[run] = record.options
        wait = self._waiting.pop(run, None)
        if record.stage == QueueStage.WAITING:
            self._waiting[run] = _Wait(record.options, record.order, self._number)
            if run in self._slots:
                yield f"{run} has a slot, and waits to be admitted again"
        elif record.stage == QueueStage.KEPT:
            workflow_id, _, ordinal = run.rpartition("/")
            before = f"{workflow_id}/{int(ordinal) - 1}"
            if before not in self._slots or before not in ended:
                yield f"{run} has a slot that it neither waited for nor inherited"
            self._slots.add(run)
        elif record.stage == QueueStage.ADMITTED:
            if wait is None or run in self._admitted:
                yield f"{run} was admitted twice, or without waiting"
            self._admitted.add(run)
            self._slots.add(run)
            admissions.append((run, record))

    def _holders(self, name: str) -> Counter[int]:
        options = (self._queue_of[run] for run in self._slots)
        return Counter(one.key for one in options if one.name == name)

    def _full_keys(self) -> set[tuple[str, int]]:
        return {
            (name, key)
            for name, rule in self._rules.items()
            for key, count in self._holders(name).items()
            if 0 < rule.concurrency_per_key <= count
        }

    def _check_bounds(self, run: str, record: Queued, rule: QueueRule) -> Iterator[str]:
        name, holders = rule.name, self._holders(rule.name)
        if 0 < self._concurrency_max[name] < holders.total():
            yield f"with {run}, {holders.total()} runs have a slot of queue {name}"
        if 0 < rule.concurrency_per_key < holders[record.options.key]:
            yield f"with {run}, {holders[record.options.key]} runs of one key of {name} have a slot"
        times = self._times[name]
        times.append(record.at_us)
        if rule.rate and not self._has_workers:  # The clocks of workers differ.
            for count, first_us in enumerate(reversed(times), start=1):
                if (count - rule.burst) * rule.interval_us > record.at_us - first_us:
                    yield f"with {run}, queue {name} has admitted {count} runs too quickly"
                    break

    def _check_order(
        self, run: str, record: Queued, blocked: set[tuple[str, int]]
    ) -> Iterator[str]:
        """Compare an admission with the runs that waited before its batch, and still do."""
        mine = record.options
        has_key_bound = bool(self._rules[mine.name].concurrency_per_key)
        passed_keys: set[int] = set()
        for other, wait in self._waiting.items():
            theirs = wait.options
            if theirs.name != mine.name or wait.batch == self._number:
                continue
            if (theirs.key, theirs.priority) == (mine.key, mine.priority):
                if wait.order < record.order:
                    yield f"{run} was admitted before {other}, which has its key and is older"
            elif has_key_bound and (theirs.name, theirs.key) in blocked:
                self._passed.pop((theirs.name, theirs.priority, theirs.key), None)
            elif theirs.priority > mine.priority:
                yield f"{run} was admitted before {other}, which has a higher priority"
            elif theirs.priority == mine.priority:
                passed_keys.add(theirs.key)
        for lane in [lane for lane in self._passed if lane[:2] == (mine.name, mine.priority)]:
            if lane[2] not in passed_keys:
                del self._passed[lane]
        for key in passed_keys:
            passed = self._passed[mine.name, mine.priority, key]
            passed[mine.key] += 1
            if passed[mine.key] > TURNS_PASSED_MAX:
                yield f"a key of {mine.name} starves, while {run} is served"
