"""Check what users rely on in queues and debounced starts, from the durable records alone.

A run has a slot from its admission to its end, and passes it on to a run that continues or resets
it. The checker derives that from the ends and starts of runs, and not from `QueueStage.KEPT`.

A slot that is lent counts once, for its lender (QU-17).
"""

from __future__ import annotations

import json
from bisect import insort
from collections import Counter, defaultdict
from typing import TYPE_CHECKING, NamedTuple

from fusee.engine.queues.settings import rule_in_force
from fusee.record.kinds import (
    ChildScheduled,
    Closed,
    Continues,
    Debounced,
    NextStart,
    Outcome,
    Parked,
    Queued,
    QueuesChanged,
    QueueStage,
    Reset,
    Scheduled,
    SlotLent,
    Started,
)

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from fusee.record.kinds import AnyRecord, QueueOptions, QueueRule
    from sim.checkers.facts import Facts

    Batch = Sequence[tuple[str, AnyRecord]]

TURNS_PASSED_MAX = 2
"""How often one key may be served while another waits with room. The second is for a new reign,
which begins its turns anywhere. Each further reign allows one more."""


class _Wait(NamedTuple):
    options: QueueOptions
    order: int
    batch: int


def broken_rules(
    facts: Facts, last_inputs: Mapping[str, int], *, has_workers: bool
) -> Iterator[str]:
    """Yield each admission that breaks a bound or the order, and each lost input."""
    checker = _Checker(has_workers=has_workers)
    batches = zip(facts.batches, facts.batch_times_us, facts.batch_views, strict=True)
    for batch, batch_us, view in batches:
        yield from checker.add(batch, batch_us, view)
    yield from _outdated_results(facts)
    for workflow_id, number in last_inputs.items():
        newest = f"{workflow_id}/{facts.newest.get(workflow_id)}"
        given = _number_in(checker.inputs.get(newest, b""))
        if given != number:
            yield f"the last debounced start had the input {number}, but {newest} has {given}"


def _outdated_results(facts: Facts) -> Iterator[str]:
    """Yield each debounced child whose result, its `number`, is of an input before its own."""
    order: dict[int, int] = {}
    calls: dict[str, ChildScheduled] = {}
    for run, record in (one for batch in facts.batches for one in batch):
        if isinstance(record, Started | Debounced):
            order.setdefault(_number_in(record.input), len(order))
        elif isinstance(record, ChildScheduled) and record.debounce_us:
            calls[f"{run}/{record.position}"] = record
    for key, call in calls.items():
        end = facts.completed.get(key)
        if end is not None and end.outcome == Outcome.VALUE:
            own, found = _number_in(call.input), json.loads(end.payload)
            if order[found] < order.get(own, len(order)):
                yield f"{key} has debounced the input {own}, and got the result of {found}"


def _id_of(run: str) -> str:
    return run.rpartition("/")[0]


def _number_in(arguments: bytes) -> int:
    return int(json.loads(arguments or b"{}").get("number", 0))


class _Checker:
    """Reads the batches of a log in order. The order within a batch is not that of the events."""

    def __init__(self, *, has_workers: bool) -> None:
        self._has_workers = has_workers
        self._number = self._batch_us = self._view = 0
        self._rules: dict[str, QueueRule] = {}
        self._paused: set[str] = set()
        self._concurrency_max: Counter[str] = Counter()
        """The highest concurrency under which a slot that is not recorded yet may be granted."""
        self._queue_of: dict[str, QueueOptions] = {}
        self._slots: set[str] = set()
        self._waiting: dict[str, _Wait] = {}
        self._admitted: dict[str, int] = {}
        """The batch in which each admitted run had begun to wait."""
        self._times: dict[str, list[int]] = defaultdict(list)
        self._passed: dict[tuple[str, int, int], Counter[int]] = defaultdict(Counter)
        """By queue, priority and key: how often each other key was served while it waited."""
        self._reset_us: dict[str, int] = {}
        self._admitted_us: dict[str, int] = {}
        self._begun: set[str] = set()
        self._parents: dict[str, str] = {}
        """By ID, the ID of the parent."""
        self._lenders: dict[str, str] = {}
        """By run, the ID that has lent it its slot."""
        self._awaiting: set[str] = set()
        """The runs whose last record says that only a child can wake them."""
        self._stuck: set[str] = set()
        """The waiting runs for which such runs have once had all slots of a bound."""
        self.inputs: dict[str, bytes] = {}

    def add(self, batch: Batch, batch_us: int, view: int) -> Iterator[str]:
        """Take the next batch."""
        self._number, self._batch_us = self._number + 1, batch_us
        if view != self._view:  # Each key may get one more turn in the new reign.
            self._view = view
            for passed in self._passed.values():
                passed.subtract([key for key, count in passed.items() if count >= TURNS_PASSED_MAX])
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
        self._note_stuck()
        for run, record in sorted(admissions, key=self._order_of):
            name = record.options.name
            if name in was_paused and not has_changes and not self._has_workers:
                yield f"{run} was admitted while queue {name} was paused"
            yield from self._check_bounds(run, record, rules.get(name, self._rules[name]))
            blocked |= {(one.options.name, one.options.key) for _, one in admissions}
            if run in self._lenders:
                yield from self._check_loan(run, record, ended)
            else:
                yield from self._check_order(run, record, blocked)
        for run in self._slots & self._lenders.keys():
            if (lender := self._lenders[run]) in self._lenders_beside(run):
                yield f"{lender} has lent its slot to {run} and to another run"

    def _order_of(self, admission: tuple[str, Queued]) -> tuple[int, int]:
        """Order admissions by time. In one instant, the key that has waited most goes first."""
        record = admission[1]
        lane = record.options.name, record.options.priority, record.options.key
        return record.at_us, -max(self._passed.get(lane, Counter()).values(), default=0)

    def _add_record(
        self, run: str, record: AnyRecord, admissions: list[tuple[str, Queued]], ended: set[str]
    ) -> Iterator[str]:
        workflow_id, _, ordinal = run.rpartition("/")
        self._awaiting.discard(run)
        match record:
            case Parked() if record.awaited is not None:
                self._awaiting.add(run)
            case SlotLent():
                self._lenders[run] = record.lender
            case QueuesChanged():
                self._rules = {one.declared.name: rule_in_force(one) for one in record.queues}
                self._paused = {one.declared.name for one in record.queues if one.is_paused}
                self._concurrency_max |= Counter({n: r.concurrency for n, r in self._rules.items()})
            case Started():
                self.inputs[run] = record.input
                if record.parent is not None:
                    self._parents[workflow_id] = record.parent.workflow_id
            case Debounced() if type(record) is not NextStart:
                self.inputs[run] = record.input
                if run in self._begun:
                    yield f"the input of {run} was replaced after its code had begun"
            case Continues():
                before = f"{workflow_id}/{int(ordinal) - 1}"
                if before in self._queue_of:
                    self._queue_of[run] = self._queue_of[before]
            case Reset():
                self._reset_us[run] = record.at_us
            case Queued():
                yield from self._add_queued(run, record, admissions, ended)
            case Scheduled():
                self._begun.add(run)
                if record.at_us == self._reset_us.get(run) and (
                    record.at_us < self._admitted_us.get(run, 0)
                ):
                    yield f"{run} goes on at the time of its reset, and not of its admission"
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
        elif record.stage == QueueStage.LEFT and self._has_workers:
            options = record.options  # The run may have used its key's turn for a slot in advance.
            self._passed.pop((options.name, options.priority, options.key), None)
        elif record.stage == QueueStage.KEPT:
            workflow_id, _, ordinal = run.rpartition("/")
            before = f"{workflow_id}/{int(ordinal) - 1}"
            if before not in self._slots or before not in ended:
                yield f"{run} has a slot that it neither waited for nor inherited"
            self._slots.add(run)
        elif record.stage == QueueStage.ADMITTED:
            if wait is None or run in self._admitted:
                yield f"{run} was admitted twice, or without waiting"
            self._admitted[run] = 0 if wait is None else wait.batch
            self._admitted_us[run] = record.at_us
            self._slots.add(run)
            admissions.append((run, record))

    def _holders(self, name: str) -> Counter[int]:
        options = (self._queue_of[run] for run in self._slots)
        return Counter(one.key for one in options if one.name == name)

    def _working(self, name: str) -> Counter[int]:
        """Like `_holders`, but without the runs whose slots are lent."""
        lenders = {self._lenders.get(run) for run in self._slots}
        options = (self._queue_of[run] for run in self._slots if _id_of(run) not in lenders)
        return Counter(one.key for one in options if one.name == name)

    def _lenders_beside(self, run: str) -> set[str | None]:
        return {self._lenders.get(other) for other in self._slots if other != run}

    def _note_stuck(self) -> None:
        idle = [self._queue_of[run] for run in self._slots & self._awaiting]
        for run, wait in self._waiting.items() if idle else ():
            if (rule := self._rules.get(wait.options.name)) is not None:
                keys = [one.key for one in idle if one.name == rule.name]
                is_key_stuck = 0 < rule.concurrency_per_key <= keys.count(wait.options.key)
                if is_key_stuck or 0 < rule.concurrency <= len(keys):
                    self._stuck.add(run)

    def _check_loan(self, run: str, record: Queued, ended: set[str]) -> Iterator[str]:
        """A lender may end while a worker is still to record the loan."""
        lender, ancestor = self._lenders[run], self._parents.get(_id_of(run))
        while ancestor is not None and ancestor != lender:
            ancestor = self._parents.get(ancestor)
        if ancestor is None:
            yield f"{run} has borrowed the slot of {lender}, which is not its ancestor"
        if run not in self._stuck:
            yield f"{run} has borrowed a slot without a deadlock"
        holders = (one for one in self._slots | ended if _id_of(one) == lender)
        has_slot = any(self._queue_of[one].name == record.options.name for one in holders)
        if not (has_slot or self._has_workers):
            yield f"{run} has borrowed a slot that {lender} does not have"

    def _full_keys(self) -> set[tuple[str, int]]:
        return {
            (name, key)
            for name, rule in self._rules.items()
            for key, count in self._holders(name).items()
            if 0 < rule.concurrency_per_key <= count
        }

    def _check_bounds(self, run: str, record: Queued, rule: QueueRule) -> Iterator[str]:
        name, holders = rule.name, self._working(rule.name)
        # A loan keeps the number of working runs, which may be above a bound that was lowered.
        if run not in self._lenders and 0 < self._concurrency_max[name] < holders.total():
            yield f"with {run}, {holders.total()} runs have a slot of queue {name}"
        if 0 < rule.concurrency_per_key < holders[record.options.key]:
            yield f"with {run}, {holders[record.options.key]} runs of one key of {name} have a slot"
        # A worker's clock lags. The server had given the slot by the time of the batch, though.
        until_us = max(record.at_us, self._batch_us) if self._has_workers else record.at_us
        times = self._times[name]
        insort(times, record.at_us)
        for count, first_us in enumerate(reversed(times) if rule.rate else (), start=1):
            if (count - rule.burst) * rule.interval_us > max(until_us, times[-1]) - first_us:
                yield f"with {run}, queue {name} has admitted {count} runs too quickly"
                break

    def _check_order(
        self, run: str, record: Queued, blocked: set[tuple[str, int]]
    ) -> Iterator[str]:
        """Yield a message if an admission has passed over other runs.

        Workers record their admissions in any order, so a run that was passed over may have a slot
        in advance (QU-11). There must then be room for that slot.
        """
        rule, key = self._rules[record.options.name], record.options.key
        passed = list(self._passed_over(run, record, blocked))
        holders = self._holders(rule.name)
        of_key = holders[key] + sum(one == key for one, _ in passed)
        if (
            not self._has_workers
            or 0 < self._concurrency_max[rule.name] < holders.total() + len(passed)
            or 0 < rule.concurrency_per_key < of_key
            or (rule.rate and rule.burst <= len(passed))
        ):
            yield from (text for _, text in passed)

    def _passed_over(
        self, run: str, record: Queued, blocked: set[tuple[str, int]]
    ) -> Iterator[tuple[int, str]]:
        """Yield the key of each run that should have gone before an admitted one, and why."""
        mine, rule = record.options, self._rules[record.options.name]
        # A server may have chosen this run at any time since it began to wait.
        chosen_batch = self._admitted[run] if self._has_workers else self._number
        others: set[int] = set()
        for other, wait in self._waiting.items():
            theirs, was_known = wait.options, wait.batch < chosen_batch
            if theirs.name != mine.name or wait.batch == self._number:
                continue
            if self._has_workers and other in self._stuck and _id_of(other) in self._parents:
                continue  # It may have a lent slot in advance, which needs no room.
            if (theirs.key, theirs.priority) == (mine.key, mine.priority):
                if was_known and wait.order < record.order:
                    yield mine.key, f"{run} was admitted before {other}, an older run of its key"
            elif rule.concurrency_per_key and (
                self._has_workers or (theirs.name, theirs.key) in blocked
            ):
                self._passed.pop((theirs.name, theirs.priority, theirs.key), None)
            elif theirs.priority > mine.priority and was_known:
                yield theirs.key, f"{run} was admitted before {other}, which has a higher priority"
            elif theirs.priority == mine.priority:
                others.add(theirs.key)
        for lane in [lane for lane in self._passed if lane[:2] == (mine.name, mine.priority)]:
            if lane[2] not in others:
                del self._passed[lane]
        in_advance = max(self._concurrency_max[mine.name], rule.burst) if self._has_workers else 0
        for key in others:
            passed = self._passed[mine.name, mine.priority, key]
            passed[mine.key] += 1
            if passed[mine.key] > TURNS_PASSED_MAX + in_advance:
                yield key, f"a key of {mine.name} starves, while {run} is served"
