"""`Retry`, the retry policy of a step. `fusee.engine.steps.retry` applies it.

The delay after attempt n is `min(max, initial * factor ** (n - 1)) * (1 ± jitter)`. The jitter is
drawn once and the due time is recorded, so a crash neither shortens nor restarts a delay.
"""

import math
from collections.abc import Callable
from datetime import timedelta
from typing import Any, cast

from fusee.base.durations import seconds
from fusee.base.language import worded

Duration = str | timedelta | int | float


class Retry:
    """The retry policy of a step. Without one, a step gets a single attempt.

    The delay after attempt n is `min(max, initial * factor ** (n - 1))`, varied by `jitter`.
    Durations may be strings such as "1s", timedeltas or seconds. `NonRetryable`, `CodeError` and
    payload errors are never retried. `RetryAfter` is retried regardless of `on`, `never_on` and
    `when`, after its own delay.

    Args:
        attempts: The number of attempts, including the first, or None for no limit. A call that a
            crash interrupted does not count.
        initial: The delay after the first attempt.
        factor: The factor by which each further delay grows.
        max: The longest delay. The default is 100 times `initial`.
        jitter: The fraction by which a delay varies at random, up or down.
        within: The time from the first attempt's start after which no attempt starts.
        on: The exception classes to retry.
        never_on: The exception classes not to retry. This overrides `on`.
        when: A function that gets an exception which the class rules allow, and returns whether to
            retry it.

    Raises:
        ValueError: If a number or a duration is out of range.
        TypeError: If `on` or `never_on` holds anything but exception classes.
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
            none = worded("None", "null")
            raise ValueError(f"{_field('attempts', attempts)}: at least 1, or {none} for no end")
        if not math.isfinite(factor) or factor < 1:
            raise ValueError(f"{_field('factor', factor)}: a finite number of at least 1")
        if not math.isfinite(jitter) or not 0 <= jitter <= 1:
            raise ValueError(f"{_field('jitter', jitter)}: between 0 and 1")
        self.attempts = attempts
        self.initial_s = seconds(initial)
        self.factor = factor
        self.max_s = 100 * self.initial_s if max is None else seconds(max)
        if self.max_s < self.initial_s:
            raise ValueError(
                f"{_field('max', max)}{worded('', ', which')} is shorter than initial={initial!r}"
            )
        self.jitter = jitter
        self.within_s = None if within is None else seconds(within)
        self.on = _classes("on", on)
        self.never_on = _classes("never_on", never_on)
        self.when = when

    def __repr__(self) -> str:
        return f"Retry({self.attempts}, initial={self.initial_s:g}, max={self.max_s:g})"


def _field(name: str, value: object) -> str:
    return worded(f"Retry({name}={value!r})", f"retry.{name} is {value!r}")


def _classes(name: str, given: Any) -> tuple[type[Exception], ...]:
    """Return a tuple of exception classes. As in an `except` clause, one class needs no tuple.

    Anything else is refused now, because it would otherwise raise only after an attempt has failed.
    """
    items = cast("tuple[Any, ...]", given) if isinstance(given, tuple) else (given,)
    if not all(isinstance(item, type) and issubclass(item, BaseException) for item in items):
        raise TypeError(f"Retry({name}={given!r}): a tuple of exception classes")
    return cast("tuple[type[Exception], ...]", items)
