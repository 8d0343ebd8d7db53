"""Check the limits of one simulated process, by counting its functions independently of its table.

    when a function begins   no more run than the size, and no more have begun than the rate allows
    when the process idles   every permit belongs to a function, and no attempt waits needlessly

A function counts until the executor has seen it end, so a thread that outlives its timeout counts.
"""

from collections import Counter
from collections.abc import Callable, Iterable

lazy from fusee.engine.steps.step_task import StepTask
lazy from fusee.executor.attempt import Attempt
lazy from fusee.executor.runner import StepRunner
lazy from fusee.record.kinds import LimitRule

Bucket = tuple[str, str | None]
"""The name of a limit, and a key."""
SLACK_NS = 1_000
"""The checker and the table read the clock at nearly the same time, and may round differently."""


class PermitChecker:
    """Watches one runner, and passes each violation to `blame`."""

    def __init__(
        self, runner: StepRunner, monotonic_ns: Callable[[], int], blame: Callable[[str], None]
    ) -> None:
        self._runner = runner
        self._table = runner.permits
        self._monotonic_ns = monotonic_ns
        self._blame = blame
        self._tokens: dict[Bucket, tuple[LimitRule, float, int]] = {}
        """For each bucket of a rate limit: the rule, its tokens, and when they were counted."""
        self._earlier: set[StepTask] = set()
        """Attempts that had their permits when a limit was changed, and may keep them (LM-5)."""
        set_overrides = self._table.set_overrides

        def watched_change(rules: Iterable[LimitRule]) -> None:
            self._earlier.update(attempt.task for attempt in runner.queued)
            self._earlier.update(self._table.delayed)
            self._tokens.clear()
            set_overrides(rules)

        runner.observe_attempts(self._on_begin)
        self._table.set_overrides = watched_change  # type: ignore[method-assign]

    def _on_begin(self, attempt: Attempt) -> None:
        if not attempt.task.call.options.limits or attempt.asyncio_task is not None:
            return
        if attempt.task in self._earlier:
            self._earlier.remove(attempt.task)
            return
        remote = [one for one in self._runner.queued if one.task.pool and not one.task.awaits_pool]
        running = _count(one.task for one in (*self._runner.running, *remote) if one is not attempt)
        for bucket in _buckets_of(attempt.task):
            rule = self._rule(bucket)
            if rule.per_us:
                self._take_token(attempt, bucket, rule)
            elif running[bucket] >= rule.size:
                self._blame(
                    f"step {attempt.key} began while {running[bucket]} functions had the"
                    f" {rule.size} permits of limit {bucket} (LM-1)"
                )

    def _take_token(self, attempt: Attempt, bucket: Bucket, rule: LimitRule) -> None:
        now_ns, per_ns = self._monotonic_ns(), rule.per_us * 1000
        _, tokens, counted_ns = self._tokens.get(bucket, (rule, rule.burst, now_ns))
        tokens = min(rule.burst, tokens + (now_ns - counted_ns + SLACK_NS) * rule.size / per_ns)
        if tokens < 1 or not rule.size:
            self._blame(f"step {attempt.key} began above the rate of limit {bucket} (LM-1)")
        self._tokens[bucket] = rule, tokens - 1, now_ns

    def check_idle(self) -> None:
        """Check for leaked permits and forgotten waiters. Call it when no callback is ready."""
        limits = self._table.describe()
        if not limits:
            return
        holders = [attempt.task for attempt in (*self._runner.running, *self._runner.queued)]
        holders += self._table.delayed
        by_name = Counter(name for one in holders for name in {b[0] for b in _buckets_of(one)})
        # The broker holds permits under the IDs of remote attempts (RP-9).
        of_broker = [held for one, held in self._table.holders().items() if isinstance(one, str)]
        by_name.update(name for held in of_broker for name in {name for name, _ in held})
        for info in limits:
            if info.kind == "concurrency" and info.in_use != by_name[info.name]:
                self._blame(
                    f"limit '{info.name}' counts {info.in_use} permits in use, but"
                    f" {by_name[info.name]} attempts have one (LM-1)"
                )
        if self._table.next_due_ns is not None:
            return  # A waiter may be waiting for that time.
        running = _count(attempt.task for attempt in self._runner.running)
        promised = _count(holders) - running
        promised.update(bucket for held in of_broker for bucket in held)
        for task in self._table.waiters:
            buckets, reserved = _buckets_of(task), self._table.reserved_by(task)
            if all(self._has_room(bucket, running, promised) for bucket in buckets):
                self._blame(f"step {task.key} waits although all its limits have room (LM-2)")
            if len(reserved) > len(set(reserved) & set(buckets)) or (reserved and len(buckets) < 2):
                self._blame(f"step {task.key} has reserved permits that it does not need (LM-6)")
            promised.update(reserved)  # Only younger waiters must respect these.

    def _has_room(
        self, bucket: Bucket, running: Counter[Bucket], promised: Counter[Bucket]
    ) -> bool:
        """`promised` counts the permits of attempts that have not begun."""
        rule = self._rule(bucket)
        if rule.per_us:
            return rule.size > 0 and not promised[bucket]
        return running[bucket] + promised[bucket] < rule.size

    def _rule(self, bucket: Bucket) -> LimitRule:
        rule = self._table.rule_of(bucket[0])
        assert rule is not None, "the table knows every limit that is in use"
        return rule


def _buckets_of(task: StepTask) -> list[Bucket]:
    return [(use.rule.name, use.key) for use in task.call.options.limits or ()]


def _count(tasks: Iterable[StepTask]) -> Counter[Bucket]:
    return Counter(bucket for task in tasks for bucket in _buckets_of(task))
