"""`Queue`, which bounds how many runs are in progress, or how often they begin.

The object is only a definition. `fusee.engine.queues` admits the runs.
"""

import copy
from collections.abc import Iterable
from typing import Self
from uuid import UUID

from msgspec.structs import replace

from fusee.base.checksum import hash_of_id
from fusee.base.durations import to_us
from fusee.base.limits import PRIORITY_MAX, QUEUE_KEY_SPACE, QUEUE_NAMES_MAX
from fusee.base.names import check_name
from fusee.record.kinds import QueueOptions, QueueRule
from fusee.sdk.limits import check_count, check_period, key_text
lazy from fusee.api.run_options import RunOptions
lazy from fusee.sdk.retry import Duration

DEFINED_NAMES: set[str] = set()
"""The queues that this process has defined. A deferred start in one needs no check (SQ-6)."""
DEFINED_NAMES_MAX = 10 * QUEUE_NAMES_MAX


class Queue:
    """A queue of runs. A run waits in it, on disk, until the bounds have room.

    Define it at module level, as in `reports = fusee.Queue("reports", concurrency=20)`, and pass it
    to `@fusee.workflow(queue=...)` or `engine.options(queue=...)`. A bound that is left out does
    not apply.

    Args:
        name: The queue's name.
        concurrency: How many runs may have a slot at a time. A run has one from its admission to
            its end.
        concurrency_per_key: The same for each key. The runs without a key count as one key.
        rate: How many runs may be admitted in each period, on average.
        per: The period of `rate`.
        burst: How many runs may be admitted at once after a pause. With 1, they are evenly spaced.
        max_waiting: How many runs may wait. Further starts raise `Overloaded`.

    Raises:
        ValueError: If the name, a number or the period is invalid.
    """

    __slots__ = ("options", "rule")

    def __init__(
        self,
        name: str,
        *,
        concurrency: int | None = None,
        concurrency_per_key: int | None = None,
        rate: int | None = None,
        per: Duration = "1s",
        burst: int = 1,
        max_waiting: int | None = None,
    ) -> None:
        self.rule = checked_rule(
            name, concurrency, concurrency_per_key, rate, per, burst, max_waiting
        )
        self.options = QueueOptions(self.rule.name)
        if rate is None and (self.rule.per_us, burst) != (1_000_000, 1):
            raise ValueError(f"queue {name!r}: per= and burst= belong to a rate; give rate= too")
        if len(DEFINED_NAMES) < DEFINED_NAMES_MAX:
            DEFINED_NAMES.add(self.name)

    @property
    def name(self) -> str:
        """The name by which runs join the queue, and operators change it."""
        return self.rule.name

    def key(self, key: str | int | UUID, /) -> Self:
        """Return this queue for one key, such as a customer. The keys of a queue take turns.

        Args:
            key: The key. Keys are compared as text. Only a hash is stored, and never shown.

        Raises:
            TypeError: If the key is not a string, an integer or a UUID.
            ValueError: If this queue already has a key.
        """
        if self.options.key:
            raise ValueError(f"queue {self.name!r} already has a key; join the parts into one str")
        keyed = copy.copy(self)
        keyed.options = QueueOptions(self.name, key_hash(key))
        return keyed

    def _as_default(self, options: RunOptions) -> RunOptions:
        """Return the options of a start with this queue, unless they name one."""
        if options.queue is None:
            return replace(options, queue=self.options)
        if options.queue.name:
            return options
        return replace(options, queue=replace(options.queue, name=self.name))

    def __repr__(self) -> str:
        return f"<Queue {self.name!r}{', for one key' if self.options.key else ''}>"


def key_hash(key: object) -> int:
    """Return what is stored of a key. It is never 0, which means no key."""
    return hash_of_id(ascii(key_text(key, "queue"))) % (QUEUE_KEY_SPACE - 1) + 1


def checked_rule(
    name: str,
    concurrency: int | None = None,
    concurrency_per_key: int | None = None,
    rate: int | None = None,
    per: Duration | None = None,
    burst: int | None = None,
    max_waiting: int | None = None,
) -> QueueRule:
    """Return a rule with 0 for each value that is None. Raises `ValueError` for a bad one."""

    def count(what: str, value: int | None) -> int:
        return 0 if value is None else check_count(what, value)

    return QueueRule(
        check_name(name, what="name of a queue"),
        count("concurrency", concurrency),
        count("concurrency_per_key", concurrency_per_key),
        count("rate", rate),
        0 if per is None else check_period(per),
        count("burst", burst),
        count("max_waiting", max_waiting),
    )


def with_queue(
    run: RunOptions,
    queue: Queue | str | None,
    priority: int | None = None,
    queue_timeout: Duration | None = None,
    key: str | int | None = None,
) -> RunOptions:
    """Return the options of a start with the values that are not None. Raises for a bad one."""
    if queue is None and priority is None and queue_timeout is None and key is None:
        return run
    options = run.queue or QueueOptions()
    if isinstance(queue, Queue):
        options = replace(options, name=queue.name, key=queue.options.key)
    elif isinstance(queue, str):
        options = replace(options, name=check_name(queue, what="name of a queue"), key=0)
    elif queue is not None:
        raise TypeError(f"queue={queue!r}: give a fusee.Queue, or its name")
    if key is not None:
        options = replace(options, key=key_hash(key))
    if priority is not None:
        if (
            isinstance(priority, bool)
            or not isinstance(priority, int)  # pyright: ignore[reportUnnecessaryIsInstance]
            or abs(priority) > PRIORITY_MAX
        ):
            raise ValueError(
                f"priority={priority!r}: give a whole number from {-PRIORITY_MAX} to"
                f" {PRIORITY_MAX}; a higher one goes first"
            )
        options = replace(options, priority=int(priority))
    if queue_timeout is not None:
        options = replace(options, timeout_us=to_us(queue_timeout))
        if not options.timeout_us:
            raise ValueError(f"queue_timeout={queue_timeout!r}: give a time above zero, or omit it")
    return replace(run, queue=options)


def rules_of_queues(queues: Iterable[object], candidates: Iterable[object]) -> list[QueueRule]:
    """Return the definitions of some queues, and of those `candidates` that are queues.

    Raises `ValueError` if one name has two.
    """
    if isinstance(queues, Queue | str):
        raise TypeError(f"queues={queues!r}: pass a list of objects of fusee.Queue")
    # Ask for the type, because `isinstance` would wake a lazy proxy.
    found = [*queues, *(value for value in candidates if issubclass(type(value), Queue))]
    rules: dict[str, QueueRule] = {}
    for queue in found:
        if not isinstance(queue, Queue):
            raise TypeError(f"queues=[...] takes objects of fusee.Queue, not {queue!r}")
        if rules.setdefault(queue.name, queue.rule) != queue.rule:
            raise ValueError(
                f"queue {queue.name!r} is defined twice, with different bounds; define it once and"
                " import it, or give one of them another name"
            )
    return list(rules.values())
