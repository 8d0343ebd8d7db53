"""Turn the end of a seed into a verdict, for the levels whose seed is a single `run()`."""

from __future__ import annotations

from traceback import format_exception
from typing import TYPE_CHECKING

from fusee.testing.world.outcome import Endless, SeedVerdict, Stuck

if TYPE_CHECKING:
    from collections.abc import Callable


def judge(
    run: Callable[[], None], broken: type[Exception] | tuple[type[Exception], ...]
) -> tuple[SeedVerdict, tuple[str, ...]]:
    """Run a seed; return its verdict and violations. `broken` is what its checkers raise."""
    try:
        run()
    except broken as error:
        return SeedVerdict.VIOLATION, (str(error),)
    except Stuck as error:
        return SeedVerdict.STUCK, (str(error),)
    except Exception as error:
        text = f"{type(error).__name__}: {error}"
        return SeedVerdict.CRASHED, (text, "".join(format_exception(error)[-6:]))
    return SeedVerdict.CLEAN, ()


def is_cut_short(stuck: Stuck, asked_events: int, usual_events: int) -> bool:
    """Tell whether a seed only ended early, as it was asked to.

    Were that a failure, each seed that is stuck would shrink to its first event.
    """
    return isinstance(stuck, Endless) and asked_events < usual_events
