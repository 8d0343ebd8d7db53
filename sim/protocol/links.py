"""Network partitions between members.

    cut       two sides cannot reach each other, in one direction or both
    bridge    the same, but one member is connected to both sides
    flap      a cut comes and goes, about as often as members time out
    clog      links stall one after another, and resume in another order with their queued
              messages; messages that do not fit in the queue are lost

`world` loses, duplicates and delays single messages.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from fusee.testing.world.seeds import stream

if TYPE_CHECKING:
    from collections.abc import Callable

    from sim.protocol.world import World

Link = tuple[int, int]
"""From whom to whom."""
MS: Final = 1_000_000
FLAPS: Final = 6
FLAP_NS: Final = 30 * MS
CLOG_EVERY_NS: Final = 500 * MS
CLOG_NS: Final = 60 * MS
"""Links stop within so long, and go on within as long again."""


class Links:
    """The links between all members of a world."""

    def __init__(self, world: World, seed: int) -> None:
        self._world = world
        self._random = stream(seed, "links")
        self.cut: set[Link] = set()
        self.clogged: dict[Link, list[tuple[Callable[..., None], tuple[Any, ...]]]] = {}
        """The arrivals that wait on a link."""

    def start(self) -> None:
        """Begin with the faults that the seed knows."""
        self._again(self._world.plan.cut_every_ns, self._change_cut)
        if self._world.plan.has("clog"):
            self._again(CLOG_EVERY_NS, self._clog)

    def mend(self) -> None:
        """Let everything through."""
        self.cut = set()
        for link in [*self.clogged]:
            self._unclog(link)

    def _again(self, mean_ns: int, call: Callable[..., None], *values: Any) -> None:
        self._world.later(1 + int(self._random.expovariate(1 / mean_ns)), call, *values)

    def _note(self, fault: str) -> None:
        self._world.counters[f"fault:{fault}"] += 1
        self._world.marks.hit(f"links:{fault}")

    # ------------------------------------------------------------ cuts

    def _change_cut(self) -> None:
        world = self._world
        if world.is_peace:
            return
        self.cut = set() if self.cut or len(world.members) == 1 else self._draw_cut()
        if self.cut and world.plan.has("flap") and self._random.random() < 0.3:
            self._note("flap")
            self._again(FLAP_NS, self._flap, self.cut, FLAPS)
        else:
            self._again(world.plan.cut_every_ns, self._change_cut)

    def _draw_cut(self) -> set[Link]:
        plan, random = self._world.plan, self._random
        slots = [*range(len(self._world.members))]
        if plan.has("bridge") and random.random() < 0.3:
            self._note("bridge")
            slots.remove(random.choice(slots))
        side = set(random.sample(slots, random.randrange(1, len(slots))))
        is_one_way = plan.has("cut-one-way") and random.random() < 0.4
        self._note("cut-one-way" if is_one_way else "cut")
        outward = {(a, b) for a in side for b in slots if b not in side}
        return outward if is_one_way else outward | {(b, a) for a, b in outward}

    def _flap(self, cut: set[Link], times: int) -> None:
        if self._world.is_peace:
            return
        self.cut = set() if self.cut else cut
        if times:
            self._again(FLAP_NS, self._flap, cut, times - 1)
        else:
            self._again(self._world.plan.cut_every_ns, self._change_cut)

    # ------------------------------------------------------------ clogs

    def hold(self, link: Link, arrive: Callable[..., None], *values: Any) -> None:
        """Let a message wait on a link that is clogged, if there is room."""
        waiting = self.clogged[link]
        if len(waiting) < self._world.plan.queue:
            waiting.append((arrive, values))
        else:
            self._note("full-queue")

    def _clog(self) -> None:
        world, random = self._world, self._random
        if world.is_peace:
            return
        slots = range(len(world.members))
        for link in [(a, b) for a in slots for b in slots if a != b and random.random() < 0.5]:
            world.later(int(random.random() * CLOG_NS), self._stop, link)
            world.later(int((1 + random.random()) * CLOG_NS), self._unclog, link)
        self._again(CLOG_EVERY_NS, self._clog)

    def _stop(self, link: Link) -> None:
        if not self._world.is_peace:
            self.clogged.setdefault(link, [])

    def _unclog(self, link: Link) -> None:
        waiting = self.clogged.pop(link, [])
        if waiting:
            self._note("clog")
        for arrive, values in waiting:
            self._world.later(0, arrive, *values)
