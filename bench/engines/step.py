"""The step functions that every engine runs. All timestamps are taken inside them.

Each driver defines the same two workflows in its engine's SDK, one for each workload:

    def chain(run, left):
        steps = 0
        while left:
            left = step(count_down, run, left)
            steps += 1
        return steps

    def order_chain(run, left):
        order, steps = ORDER, 0
        while order.state is not State.PAID:
            order = step(pay, run, left - steps, order)
            steps += 1
        return steps

Each step takes the result of the one before, so the engine must make that result durable first.
"""

from __future__ import annotations

import asyncio
import math
from time import perf_counter

from bench.harness import payloads
from bench.harness.payloads import Order, State

ORDER = payloads.order()
"""The first value of a run: a pydantic model of about 1 KB."""


class Recording:
    """What the step function has seen in this process during the current phase."""

    def __init__(self) -> None:
        self.reset()

    def reset(self, deadline: float = math.inf) -> None:
        """Forget all timestamps. After the deadline, each run ends at its next step."""
        self.deadline = deadline
        self.stamps: list[float] = []
        self.last_step_at: dict[int, float] = {}


recording = Recording()


def count_down(run: int, left: int) -> int:
    """Record the time and return the number of steps that the run has left after this one."""
    now = perf_counter()
    recording.stamps.append(now)
    if left == 1:
        recording.last_step_at[run] = now
    return left - 1 if now < recording.deadline else 0


async def count_down_async(run: int, left: int) -> int:
    """Call `count_down`, for engines whose steps are coroutines."""
    return count_down(run, left)


def pay(run: int, left: int, order: Order) -> Order:
    """Record the time and return a copy of the order, which is paid if the run is to end."""
    return order.model_copy(update={"state": State.NEW if count_down(run, left) else State.PAID})


async def pay_async(run: int, left: int, order: Order) -> Order:
    """Call `pay`, and suspend once, as a step that waits for I/O does."""
    order = pay(run, left, order)
    await asyncio.sleep(0)
    return order
