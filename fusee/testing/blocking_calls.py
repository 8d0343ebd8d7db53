"""Let a synchronous step call `sim.engine.sync`, although the simulator has only one thread.

While the step waits for its answer, the simulation goes on inside the call. Steps that wait at the
same time are thus nested on the stack, and the outer one cannot return before the inner one. A long
wait could therefore cause a deadlock that real threads do not have, so each wait is bounded.

A function that the scenario runs with `asyncio.to_thread`, such as a view, may call it too.
"""

from asyncio import _get_running_loop  # pyright: ignore[reportPrivateUsage]
from collections.abc import Awaitable, Callable
from contextvars import Context

from fusee.sdk.current import CURRENT
from fusee.testing.cold_process import ColdRegistry
from fusee.testing.guard import not_simulated
from fusee.testing.world.device import PowerLost
lazy from fusee.testing.world.world import World

WAIT_S_MAX = 5
"""How long a synchronous step may wait for one call, in virtual time."""


class SimBridge:
    """Takes the place of `embed.loop_bridge.LoopBridge` in the simulator."""

    def __init__(self, world: World) -> None:
        self._world = world

    def open(self, *arguments: object) -> None:
        """Refuse to open or close the engine."""
        raise RuntimeError("the simulator opens and closes its engine itself")

    close = open

    def call[T](self, function: Callable[[], Awaitable[T]]) -> T:
        """Call and await a function on the caller's own loop, and return its result."""
        world, process = self._world, self._world.process

        async def run() -> T:
            return await function()

        if _get_running_loop() is None and world.outside.is_in_job:
            return world.outside.block_on(run()).result()
        if _get_running_loop() is not None or CURRENT.get(None) is None:
            raise RuntimeError(
                "sim.engine.sync is for synchronous steps; in a scenario or an async step, await "
                "the engine's own method, as in `await sim.engine.start(...)`"
            )
        if process is None or not process.is_alive:
            raise PowerLost

        task = process.loop.create_task(run())
        limit = world.scheduler.after(WAIT_S_MAX * 1_000_000, lambda: None)

        def wait() -> None:
            try:
                while process.is_alive and not task.done() and limit.happen is not None:
                    world.scheduler.run_next()
            except BaseException as error:
                world.scheduler.interrupt(error)  # It is the test's error, not the step's.
                raise PowerLost from None
            finally:
                limit.cancel()

        # Other code must see neither this step's context variables nor its process's modules.
        if isinstance(process.registry, ColdRegistry):
            process.registry.modules.released(lambda: Context().run(wait))
        else:
            Context().run(wait)
        if not process.is_alive:
            raise PowerLost
        if not task.done():
            task.cancel()
            not_simulated(f"a wait of more than {WAIT_S_MAX} s for sim.engine.sync")
        return task.result()
