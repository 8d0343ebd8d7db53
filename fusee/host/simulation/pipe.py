"""The pipe of a simulation, which no event loop drives."""

import time
from collections.abc import Callable, Container
from itertools import count
from uuid import UUID
lazy from random import Random

from fusee.host.messages import commands, events, outgoing
from fusee.host.pipe import Pipe
lazy from fusee.host.messages.incoming import AnyMessage, Commands

SEEDED_DRAWS = 100
"""How many new random numbers, and how many new UUIDs, each load of a run gets from the seed."""


class SimulationPipe(Pipe):
    """Sends turns at once, and gives each other message to `hold`, which decides when it leaves."""

    hold: Callable[[outgoing.AnyMessage], None]

    def __init__(self, greeted: Pipe) -> None:
        super().__init__(greeted._input, greeted._output, greeted.loop)
        self._unread, self._partial = greeted._unread, greeted._partial
        self.run_numbers, self.tokens = count(1), count(1)
        """They go on from seed to seed, because a message about an earlier one may still come."""
        self.draws: Random | None = None
        self.results: dict[str, bytes] = {}
        """By a run's key, the value with which its code has last returned or continued."""
        self.outputs: dict[str, list[bytes]] = {}
        """By a run's key, the stream items and the handlers' results of its last load."""
        self._loaded: dict[int, str] = {}
        """The key of each run whose code the program has."""
        self._evicted: list[int] = []

    def send(self, message: outgoing.AnyMessage) -> None:
        """Hold a message back. The garbage collector may call this at any time, with `evict`."""
        if isinstance(message, outgoing.Evict):
            self._evicted.append(message.run)
        else:
            self.hold(message)

    def send_now(self, message: outgoing.AnyMessage) -> None:
        """See `send`."""
        self.send(message)

    def release(self, message: outgoing.AnyMessage) -> None:
        """Really send a message, at the next wait."""
        self._add(message)

    def evict_all(self) -> None:
        """Have the program drop the code of all runs, because their process has ended."""
        self._evicted += sorted(self._loaded)

    def release_evictions(self, needed: Container[int]) -> None:
        """Send each eviction once, except for the runs that an unsent attempt needs."""
        evicted, self._evicted = self._evicted, []
        for run in evicted:
            if run in needed:
                self._evicted.append(run)
            elif run in self._loaded:
                del self._loaded[run]
                self._add(outgoing.Evict(run))

    def ask(self, turn: outgoing.Turn) -> list[Commands]:
        """See `Pipe.ask`. The program takes the seed's values as if they were recorded."""
        if isinstance(turn.event, events.Begin):
            key = self._loaded[turn.run] = f"{turn.event.id}/{turn.event.ordinal}"
            self.outputs[key] = []
            if (draws := self.draws) is not None:
                recorded = turn.event.recorded
                for _ in range(SEEDED_DRAWS):
                    recorded.random.append(draws.random())
                    recorded.uuid.append(str(UUID(int=draws.getrandbits(128), version=4)))
        return super().ask(turn)

    def answer(self, place: list[Commands], index: int = 0) -> Commands:
        """See `Pipe.answer`. This also notes a run's result and its other outputs."""
        answer = super().answer(place, index)
        if (key := self._loaded.get(answer.run)) is None:
            return answer
        for one in answer.commands:
            if isinstance(one, commands.WriteItem | commands.Handled):
                self.outputs[key].append(bytes(one.value))
            elif isinstance(one, commands.Return | commands.Continue):
                value = one.value if isinstance(one, commands.Return) else one.input
                self.results[key] = bytes(value)
        return answer

    def receive(self, until_s: float | None) -> AnyMessage | None:
        """Return the next message that answers no turn, or None at a time of the real clock."""
        self._parse()
        while not self._messages:
            if self._wait(None if until_s is None else max(0, until_s - time.monotonic())) is None:
                return None
            self._parse()
        return self._messages.popleft()

    async def wait_for_room(self) -> None:
        """Do not wait: the speed of the program must not change the simulation."""

    def _schedule(self) -> None:
        """Do nothing, because `receive` writes and reads."""
