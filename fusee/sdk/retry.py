"""`Retry`: when a failed attempt of a step is followed by another, and after how long.

delay n = min(max, initial * factor ** (n - 1)) * (1 ± jitter). The jitter is drawn once and
journaled with the due time, so a crash neither shortens nor restarts a delay.
`fusee.engine.retry` applies the policy.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from datetime import timedelta
from typing import Any, cast

from fusee.base.durations import seconds

Duration = str | timedelta | int | float


class Retry:
    """How often and how a failed step is tried again. Without a Retry a step is tried once.

    attempts: total calls including the first, None for no end. Runs repeated because the
    process died do not count. initial, max: durations ("1s", timedelta, seconds), default
    1 s and 100 times initial. within: budget from the first start; no attempt starts after
    it. on, never_on: exception classes; never_on wins. when: last word, gets the exception.
    """

    __slots__ = (
        "attempts", "factor", "initial_s", "jitter", "max_s", "never_on", "on", "when", "within_s",
    )  # fmt: skip

    def __init__(
        self,
        attempts: int | None = 3,
        *,
        initial: Duration = 1.0,
        factor: float = 2.0,
        max: Duration | None = None,
        jitter: float = 0.1,
        within: Duration | None = None,
        on: tuple[type[Exception], ...] = (Exception,),
        never_on: tuple[type[Exception], ...] = (),
        when: Callable[[Exception], bool] | None = None,
    ) -> None:
        if attempts is not None and (type(attempts) is not int or attempts < 1):
            raise ValueError(f"Retry(attempts={attempts!r}): at least 1, or None for no end")
        if not math.isfinite(factor) or factor < 1:
            raise ValueError(f"Retry(factor={factor!r}): a finite number of at least 1")
        if not math.isfinite(jitter) or not 0 <= jitter <= 1:
            raise ValueError(f"Retry(jitter={jitter!r}): between 0 and 1")
        self.attempts = attempts
        self.initial_s = seconds(initial)
        self.factor = factor
        self.max_s = 100 * self.initial_s if max is None else seconds(max)
        if self.max_s < self.initial_s:
            raise ValueError(f"Retry(max={max!r}) is shorter than initial={initial!r}")
        self.jitter = jitter
        self.within_s = None if within is None else seconds(within)
        self.on = _classes("on", on)
        self.never_on = _classes("never_on", never_on)
        self.when = when

    def __repr__(self) -> str:
        return f"Retry({self.attempts}, initial={self.initial_s:g}, max={self.max_s:g})"


def _classes(name: str, given: Any) -> tuple[type[Exception], ...]:
    """Return the classes, of which one may stand alone as in an `except` clause.

    What is none is refused here: found out when an attempt has failed, it would end the step.
    """
    items = cast("tuple[Any, ...]", given) if isinstance(given, tuple) else (given,)
    if not all(isinstance(item, type) and issubclass(item, BaseException) for item in items):
        raise TypeError(f"Retry({name}={given!r}): a tuple of exception classes")
    return cast("tuple[type[Exception], ...]", items)
