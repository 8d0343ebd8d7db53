"""`Limit` and `RateLimit`, which bound how many step functions run, or how often they start.

The objects are only definitions. The engine counts permits by name in `fusee.engine.steps.permits`.
"""

import copy
from collections.abc import Iterable
from enum import Enum
from typing import Self, cast
from uuid import UUID

from fusee.base.durations import to_us
from fusee.base.limits import LIMIT_SIZE_MAX
from fusee.base.names import check_name
from fusee.engine.steps.permits import LimitUse
from fusee.record.kinds import LimitRule
lazy from fusee.sdk.retry import Duration


class BaseLimit:
    """What `Limit` and `RateLimit` have in common."""

    __slots__ = ("use",)

    def __init__(self, rule: LimitRule) -> None:
        self.use = LimitUse(rule)

    @property
    def name(self) -> str:
        """The name by which the engine counts the permits, and operators change them."""
        return self.use.rule.name

    def key(self, key: str | int | UUID, /) -> Self:
        """Return this limit for one key, such as a customer. Each key has the whole size to itself.

        Args:
            key: The key. Keys are compared as text, and never shown. A slow rate stores a hash.

        Raises:
            TypeError: If the key is not a string, an integer or a UUID.
            ValueError: If this limit already has a key.
        """
        text = key_text(key, "limit")
        if self.use.key is not None:
            raise ValueError(f"limit '{self.name}' already has a key; join the parts into one str")
        keyed = copy.copy(self)
        keyed.use = LimitUse(self.use.rule, text)
        return keyed

    def __repr__(self) -> str:
        key = "" if self.use.key is None else ", for one key"
        return f"<{type(self).__name__} {self.name!r}: {self.use.rule.text()}{key}>"


class Limit(BaseLimit):
    """At most `size` attempts run at a time, over all steps and runs that use this name.

    Define it at module level, as in `crawlers = fusee.Limit("crawl", 20)`, and pass it to
    `@fusee.step(limit=...)` or `ctx.options(limit=...)`. Further attempts wait, oldest first.

    Args:
        name: The limit's name.
        size: How many attempts may run at a time.

    Raises:
        ValueError: If the name or the size is invalid.
    """

    __slots__ = ()

    def __init__(self, name: str, size: int) -> None:
        super().__init__(LimitRule(check_limit_name(name), check_count("size", size)))


class RateLimit(BaseLimit):
    """At most `count` attempts start in each period, over all steps and runs that use this name.

    It is a token bucket, as in `llm = fusee.RateLimit("llm", 600, per="1m", burst=50)`: the bucket
    holds `burst` tokens, gains `count` in each period, and each start takes one, also a retry's.

    Args:
        name: The limit's name.
        count: How many attempts may start in each period, on average.
        per: The period.
        burst: How many attempts may start at once after a pause. With 1, starts are evenly spaced.

    Raises:
        ValueError: If the name, a number or the period is invalid.
    """

    __slots__ = ()

    def __init__(self, name: str, count: int, per: Duration = "1s", *, burst: int = 1) -> None:
        name, count = check_limit_name(name), check_count("count", count)
        super().__init__(LimitRule(name, count, check_period(per), check_count("burst", burst)))


LimitOption = Limit | RateLimit | Iterable[Limit | RateLimit]
"""The type of the option `limit=`."""


def key_text(key: object, owner: str) -> str:
    """Return the text by which a key of a limit or a queue is compared. Raises `TypeError`."""
    if not isinstance(key, str | int | UUID):
        raise TypeError(f"the key of a {owner} is a str, int or UUID, not {type(key).__name__}")
    return str(key.value if isinstance(key, Enum) else key)


def check_limit_name(name: str) -> str:
    """Return the name of a limit. Raises `TypeError` or `ValueError`."""
    return check_name(name, what="name of a limit")


def check_count(what: str, value: int, least: int = 1) -> int:
    """Return a number of permits. Raises `ValueError` unless it is a whole number in range."""
    if type(value) is not int or not least <= value <= LIMIT_SIZE_MAX:
        raise ValueError(
            f"{what}={value!r}: give a whole number from {least} to {LIMIT_SIZE_MAX:,}"
        )
    return value


def check_period(per: Duration) -> int:
    """Return the period of a rate limit in microseconds. Raises `ValueError`."""
    per_us = to_us(per)
    if not per_us:
        raise ValueError(f'per={per!r}: give a period above zero, such as "1s" or "1m"')
    return per_us


def uses_of(given: LimitOption, option: str = "limit") -> tuple[LimitUse, ...]:
    """Return the limits of an option, in the order of their names and keys, and each once."""
    is_many = isinstance(given, Iterable) and not isinstance(given, str)
    limits: list[object] = list(cast("Iterable[object]", given)) if is_many else [given]
    uses: list[LimitUse] = []
    for limit in limits:
        if not isinstance(limit, BaseLimit):
            raise TypeError(f"{option}={limit!r}: give a fusee.Limit, a fusee.RateLimit or a list")
        uses.append(limit.use)
    rules_of(uses)
    return tuple(sorted(set(uses), key=lambda use: (use.rule.name, use.key is None, use.key or "")))


def rules_of(uses: Iterable[LimitUse]) -> list[LimitRule]:
    """Return the definitions of some limits. Raises `ValueError` if one name has two."""
    rules: dict[str, LimitRule] = {}
    for rule, _ in uses:
        first = rules.setdefault(rule.name, rule)
        if first != rule:
            raise ValueError(
                f"limit '{rule.name}' is defined both as {first.text()} and as {rule.text()};"
                " define it once and import it, or give one of them another name"
            )
    return list(rules.values())
