"""`asyncio.wait` for runs: a signal that is older than a finished future wins the race (SG-14)."""

import asyncio
import asyncio.tasks
from collections.abc import Collection, Coroutine
from typing import Any, Protocol

from fusee.loop.ordered_set import OrderedSet

type _Futures = Collection[asyncio.Future[Any]]
type _Outcome = tuple[_Futures, _Futures]

_plain_wait: Any = getattr(asyncio.tasks, "_wait")  # noqa: B009
_is_done = asyncio.Future[Any].done
"""The method of a wait for a signal would count as a read of that signal."""


class Referee(Protocol):
    """Knows the order in which a run's signals and outcomes have arrived."""

    def catch_up_before(self, done: _Futures, pending: _Futures) -> asyncio.Future[None] | None:
        """Return a future that ends once the signals that are older than `done` have been offered.

        Return None if there are none.
        """
        ...


def install_races() -> None:
    """Make `asyncio.wait` ask the referee of a run's loop."""
    asyncio.tasks._wait = _wait  # type: ignore[attr-defined]


def _wait(
    futures: _Futures, timeout: float | None, return_when: str, loop: Any
) -> Coroutine[Any, Any, _Outcome]:
    is_race = return_when == asyncio.FIRST_COMPLETED and getattr(loop, "referee", None) is not None
    wait = _race if is_race else _plain_wait
    return wait(futures, timeout, return_when, loop)


async def _race(futures: _Futures, timeout: float | None, when: str, loop: Any) -> _Outcome:
    referee: Referee = loop.referee
    finished = [one for one in futures if _is_done(one)]
    outcome: _Outcome = await _plain_wait(futures, timeout, when, loop)  # New tasks begin to wait.
    done, pending = outcome
    if not (finished and pending) or (catch_up := referee.catch_up_before(done, pending)) is None:
        return done, pending
    try:
        await _plain_wait([*pending, catch_up], None, when, loop)
    finally:
        catch_up.cancel()
    # If a signal has won, the finished futures count as pending, as they were at its arrival.
    winners: _Futures = OrderedSet(one for one in pending if _is_done(one)) or done
    return winners, OrderedSet(one for one in futures if one not in winners)
