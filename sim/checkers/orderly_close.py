"""Check that a clean close records the outcome of every step function that had finished."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from sim.checkers.facts import Facts


def unrecorded(facts: Facts, ended: Iterable[tuple[str, int]]) -> Iterator[str]:
    """Yield a message for each finished call whose outcome is not in the log.

    `ended` has the key and attempt of each call that finished in this process. Runs that have
    already ended are skipped, because they take no more results.
    """
    for key, attempt in ended:
        if key.rpartition("/")[0] in facts.closed:
            continue
        is_known = key in facts.completed or facts.attempts_failed.get(key, 0) >= attempt
        if not is_known and key in facts.scheduled:
            yield f"step {key}, attempt {attempt}, ended before an orderly close, unrecorded"
