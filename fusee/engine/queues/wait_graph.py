"""Find the nodes of a graph of waits that can never go on, and the cycles that keep them waiting.

A node is *blocked* if enough of the nodes that it waits for are. A run that awaits any of several
children needs all of them to be blocked, and a bound of a queue as many runs as it has slots.
"""

from collections import defaultdict
from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from typing import NamedTuple

lazy from fusee.journal.pieces import Scan


class Wait[N: Hashable](NamedTuple):
    """What one node waits for. It is blocked if at least `needed` of the nodes in `on` are."""

    on: tuple[N, ...] = ()
    needed: int = 1
    stamp: object = None
    """Differs if the node has gone on, and now waits for the same nodes again."""


def find_blocked[N: Hashable](
    roots: Sequence[N], wait_of: Callable[[N], Wait[N]]
) -> Scan[dict[N, Wait[N]]]:
    """Return the blocked nodes that can be reached from the roots, each with its wait.

    This stops asking about what a node waits for as soon as that node is known to be free.
    """
    waits: dict[N, Wait[N]] = {}
    spare: dict[N, int] = {}
    """How many more of its nodes may turn out to be free. Below 0, the node is free itself."""
    waiters: defaultdict[N, list[N]] = defaultdict(list)
    stack: list[tuple[N | None, N]] = [(None, root) for root in reversed(roots)]
    while stack:
        waiter, node = stack.pop()
        if waiter is not None and spare[waiter] < 0:
            continue
        if node not in waits:
            wait = waits[node] = wait_of(node)
            spare[node] = len(wait.on) - wait.needed
            stack += ((node, one) for one in wait.on)
        if waiter is not None and spare[node] >= 0:
            waiters[node].append(waiter)
        elif waiter is not None:
            affected = [waiter]
            while affected:
                spare[one := affected.pop()] -= 1
                if spare[one] == -1:
                    affected += waiters.pop(one, ())
        yield
    return {node: wait for node, wait in waits.items() if spare[node] >= 0}


def cycles_in[N: Hashable](blocked: Mapping[N, Wait[N]]) -> Iterator[list[N]]:
    """Yield cycles that share no node. Every blocked node waits for one of them."""
    seen: set[N] = set()
    for first in blocked:
        path: list[N] = []
        node = first
        while node not in seen:
            seen.add(node)
            path.append(node)
            node = next(one for one in blocked[node].on if one in blocked)
        if node in path:
            yield path[path.index(node) :]
