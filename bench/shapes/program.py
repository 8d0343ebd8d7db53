"""Run rounds of shapes on one engine, and check every result.

python -m bench.shapes.program fusee|restate SETTINGS

SETTINGS is a JSON object for the driver. The program answers each line of its input:

["prepare", NAMES, ROUNDS]  creates the parked runs that these shapes need, and gives null
["round", NAME]             gives the number of `operations`, their elapsed `seconds`, and in Python
                            this process's `cpu_s` until the run store has caught up
"""

from __future__ import annotations

import asyncio
import importlib
import json
import os
import sys
import time
import traceback
from itertools import count, islice

from bench.shapes.catalog import HISTORY_STEPS, PYTHON, Messages, Runs, Wakes
from bench.shapes.driver import Driver

BUSY_LOAD = Runs("the load of a busy engine", each=sys.maxsize)


class WrongResult(Exception):
    """An engine has lost or repeated an operation."""


def _expect(found: object, wanted: int) -> None:
    if found != wanted:
        raise WrongResult(f"the engine answered {found!r} instead of {wanted}")


class Rounds:
    """The requests of the program."""

    def __init__(self, driver: Driver) -> None:
        self._driver = driver
        self._ids = (f"{number:08}" for number in count())
        self._parked: dict[Wakes, list[str]] = {}
        self._restarted: set[Wakes] = set()

    async def prepare(self, names: list[str], rounds: int) -> None:
        for name in names:
            if isinstance(shape := PYTHON[name], Wakes):
                ids = self._parked[shape] = list(islice(self._ids, shape.runs * rounds))
                await asyncio.gather(
                    *(self._driver.create(one, shape.kind, HISTORY_STEPS) for one in ids)
                )
        if self._parked:
            await self._driver.until_parked()

    async def round(self, name: str) -> dict[str, float]:
        shape = PYTHON[name]
        if isinstance(shape, Wakes) and shape.is_cold and shape not in self._restarted:
            self._restarted.add(shape)
            # The restart would replay the runs that other shapes have woken, beside this one's.
            await self._driver.until_parked()
            await self._driver.restart()
        cpu_s, began_s = time.process_time(), time.perf_counter()
        match shape:
            case Runs():
                await asyncio.gather(*(self._client(shape) for _ in range(shape.clients)))
                operations = shape.clients * shape.each * shape.steps
            case Messages():
                operations = await self._messages(shape)
            case Wakes():
                operations = await self._wakes(shape)
        seconds = time.perf_counter() - began_s
        await self._driver.settle()
        return {"operations": operations, "seconds": seconds, "cpu_s": time.process_time() - cpu_s}

    async def _client(self, shape: Runs) -> None:
        for run_id in islice(self._ids, shape.each):
            _expect(await self._driver.run(run_id, shape), shape.steps)

    async def _messages(self, shape: Messages) -> int:
        run_id, sent = next(self._ids), shape.clients * shape.each
        await self._driver.create(run_id, "int", 0)

        async def client() -> None:
            for _ in range(shape.each):
                answer = await self._driver.send(run_id, shape.verb)
                if shape.verb == "query":
                    _expect(answer, 0)

        await asyncio.gather(*(client() for _ in range(shape.clients)))
        _expect(await self._driver.send(run_id, "update"), 1 if shape.verb == "query" else sent + 1)
        return sent

    async def _wakes(self, shape: Wakes) -> int:
        async with asyncio.TaskGroup() as group:
            busy = [group.create_task(self._client(BUSY_LOAD)) for _ in range(shape.busy_clients)]
            for _ in range(shape.runs):
                run_id = self._parked[shape].pop()
                answer = await self._driver.send(run_id, shape.verb)
                if shape.verb == "signal":  # Only a later update shows that the code has seen it.
                    answer = await self._driver.send(run_id, "update") - 1
                _expect(answer, 0 if shape.verb == "query" else 1)
            for task in busy:
                task.cancel()
        return shape.runs


async def serve(engine: str, settings: str) -> None:
    """Answer requests until the input ends, and then exit at once. The data is scratch."""
    try:
        driver: Driver = importlib.import_module(f"bench.shapes.on_{engine}").DRIVER()
        await driver.start(json.loads(settings))
        rounds = Rounds(driver)
        while line := await asyncio.to_thread(sys.stdin.readline):
            method, *arguments = json.loads(line)
            print(json.dumps(await getattr(rounds, method)(*arguments)), flush=True)
    except Exception:
        traceback.print_exc()
        os._exit(1)
    os._exit(0)


if __name__ == "__main__":
    asyncio.run(serve(*sys.argv[1:]))
