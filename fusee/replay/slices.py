"""Divide long work on an event loop into slices, with pauses for the loop's other work (DC-5)."""

import asyncio

lazy from fusee.io.host.environment import Environment

SLICE_S = 0.004
PIECES_PER_TURN = 8
"""For each turn that an iteration of the engine may take, a slice may have this many pieces. That
bound ends the slices on a simulated clock, which stands still while code runs."""
IDLE_PAUSE_S = 0.001
BUSY_PAUSE_FACTOR = 4
"""While the engine works on runs, the pause after a slice is this many times as long as it."""


class Slices:
    """The pace and the time limit of one piece of work."""

    def __init__(self, environment: Environment, limit_s: float) -> None:
        self._pacer = environment.pacer
        self._time = asyncio.get_running_loop().time
        self._began_s = self._time()
        self._until_s = self._began_s + limit_s
        self._pieces, self._pieces_max = 0, PIECES_PER_TURN * environment.turns_max

    @property
    def is_late(self) -> bool:
        """Whether the time limit has passed."""
        return self._time() >= self._until_s

    def has_room(self) -> bool:
        """Count a piece of work, and return whether it still belongs to the present slice."""
        self._pieces += 1
        return self._pieces <= self._pieces_max and self._time() - self._began_s < SLICE_S

    async def pause(self) -> None:
        """End the present slice."""
        took_s = min(self._time() - self._began_s, 10 * SLICE_S)
        busy_s = BUSY_PAUSE_FACTOR * took_s if self._pacer.is_busy() else 0.0
        await asyncio.sleep(max(IDLE_PAUSE_S, busy_s))
        self._began_s, self._pieces = self._time(), 0

    async def next_piece(self) -> None:
        """Pause if the present slice has no room for another piece."""
        if not self.has_room():
            await self.pause()
