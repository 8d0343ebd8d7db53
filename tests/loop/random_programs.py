"""Random programs of plain asyncio, and the order in which their parts begin and end in a run.

    python -m tests.loop.random_programs traces FIRST LAST [VERSION]
    python -m tests.loop.random_programs record PYTHON_3_11 PYTHON_3_13 PYTHON_3_15

`traces` prints one line for each seed. With a VERSION such as 3.13 the runs have the semantics of
that version. Without one they use this Python's own task groups, locks and `as_completed`, as runs
did before format level 3. `record` writes digests of those traces to `orders.json`. Run it in a
checkout of 0.5.0, which still runs on the two older Pythons.
"""

from __future__ import annotations

import asyncio
import gc
import hashlib
import json
import subprocess
import sys
import warnings
from pathlib import Path
from random import Random
from typing import Any, NamedTuple

from fusee.base.run_rules import RULES
from fusee.loop.install import install_run_semantics
from fusee.loop.ordered import install_ordered_set
from fusee.loop.semantics import Semantics
from tests.support.fakes.loop_host import Run

ORDERS = Path(__file__).with_name("orders.json")
VERSIONS = ((3, 11), (3, 13), (3, 15))
SEEDS_TRIED = 4_000
SEEDS_KEPT = 150
"""Of each sort: the same on all versions, different from 3.13 on, and different from 3.15 on."""

LEAVES = ("sleep", "spin", "fail", "notified", "notify", "take", "give", "uncancel", "release")
BRANCHES = (
    "series", "gather", "group", "group_with_body", "wait", "completed", "completed_later",
    "completed_impatiently", "shield", "wait_for", "timeout", "cancel", "catch", "clean_up",
    "locked", "limited", "limited", "crowd", "generator",
)  # fmt: skip


class Node(NamedTuple):
    kind: str
    amount: int
    children: tuple[Node, ...] = ()


def generate(random: Random, depth: int) -> Node:
    if not depth or random.random() < 0.1:
        return Node(random.choice(LEAVES + LEAVES[:3] * 2), random.randrange(4))
    children = tuple(generate(random, depth - 1) for _ in range(random.randint(1, 3)))
    return Node(random.choice(BRANCHES), random.randrange(4), children)


async def spin(rounds: int) -> None:
    for _ in range(rounds):
        await asyncio.sleep(0)


class Program:
    """Executes nodes: each kind is a method, which gets the amount and one function per child."""

    def __init__(self) -> None:
        self.events: list[str] = []
        self.lock = asyncio.Lock()
        self.semaphore = asyncio.Semaphore(2)
        self.condition = asyncio.Condition()
        self.queue: asyncio.Queue[int] = asyncio.Queue(1)

    async def execute(self, node: Node, path: str) -> None:
        parts = [
            lambda child=child, index=index: self.execute(child, f"{path}{index}")
            for index, child in enumerate(node.children)
        ]
        self.events.append(f"{path}>{node.kind}")
        try:
            await getattr(self, node.kind)(node.amount, *parts)
        except BaseException as error:
            self.events.append(f"{path}!{type(error).__name__}")
            raise
        self.events.append(f"{path}<")

    async def sleep(self, amount: int) -> None:
        await asyncio.sleep(amount + 1)

    async def spin(self, amount: int) -> None:
        await spin(amount)

    async def fail(self, amount: int) -> None:
        await spin(amount)
        raise ValueError

    async def notified(self, amount: int) -> None:
        async with asyncio.timeout(amount + 1), self.condition:
            await self.condition.wait()

    async def notify(self, amount: int) -> None:
        await asyncio.sleep(amount)
        async with self.condition:
            self.condition.notify()

    async def take(self, amount: int) -> None:
        await asyncio.wait_for(self.queue.get(), amount + 1)

    async def give(self, amount: int) -> None:
        await asyncio.wait_for(self.queue.put(amount), amount + 1)

    async def uncancel(self, amount: int) -> None:
        task = asyncio.current_task()
        assert task is not None
        task.cancel()
        task.uncancel()
        await spin(amount)

    async def release(self, amount: int) -> None:
        for _ in range(amount):
            self.semaphore.release()

    async def series(self, amount: int, *parts: Any) -> None:
        for part in parts:
            await part()

    async def gather(self, amount: int, *parts: Any) -> None:
        await asyncio.gather(*(part() for part in parts), return_exceptions=amount > 1)

    async def group(self, amount: int, *parts: Any) -> None:
        async with asyncio.TaskGroup() as group:
            for part in parts:
                group.create_task(part())
            await spin(amount)

    async def group_with_body(self, amount: int, body: Any, *parts: Any) -> None:
        async with asyncio.TaskGroup() as group:
            for part in parts:
                group.create_task(part())
            await body()

    async def wait(self, amount: int, *parts: Any) -> None:
        until = asyncio.FIRST_COMPLETED if amount % 2 else asyncio.ALL_COMPLETED
        tasks = [asyncio.create_task(part()) for part in parts]
        await asyncio.wait(tasks, timeout=amount or None, return_when=until)

    async def completed(self, amount: int, *parts: Any) -> None:
        for item in asyncio.as_completed([part() for part in parts], timeout=amount or None):
            await item

    async def completed_later(self, amount: int, *parts: Any) -> None:
        items = asyncio.as_completed([part() for part in parts])
        await spin(amount)
        for item in items:
            await item

    async def completed_impatiently(self, amount: int, *parts: Any) -> None:
        for item in asyncio.as_completed([part() for part in parts], timeout=8):
            try:  # Not `suppress`, which looks into exception groups from Python 3.12 on.
                await asyncio.wait_for(item, amount + 1)
            except TimeoutError:
                self.events.append("impatient")

    async def shield(self, amount: int, part: Any, *_: Any) -> None:
        await asyncio.shield(part())

    async def wait_for(self, amount: int, part: Any, *_: Any) -> None:
        await asyncio.wait_for(part(), amount)

    async def timeout(self, amount: int, *parts: Any) -> None:
        async with asyncio.timeout(amount):
            await self.series(amount, *parts)

    async def cancel(self, amount: int, part: Any, *_: Any) -> None:
        task = asyncio.create_task(part())
        await spin(amount)
        task.cancel()
        await asyncio.wait([task])

    async def catch(self, amount: int, part: Any, *_: Any) -> None:
        try:
            await part()
        except Exception:
            if amount:
                await asyncio.sleep(amount - 1)

    async def clean_up(self, amount: int, part: Any, *_: Any) -> None:
        try:
            await part()
        finally:
            await asyncio.sleep(amount)

    async def locked(self, amount: int, part: Any, *_: Any) -> None:
        async with asyncio.timeout(5), self.lock:
            await part()

    async def limited(self, amount: int, part: Any, *_: Any) -> None:
        async with asyncio.timeout(5), self.semaphore:
            await part()

    async def crowd(self, amount: int, *parts: Any) -> None:
        """Several tasks wait for the semaphore or the condition, and the first is cancelled."""

        async def member(number: int) -> None:
            await spin(number % (amount + 1))
            await (self.limited(0, lambda: spin(number % 2)) if amount % 2 else self.notified(3))
            self.events.append(f"member{number}")

        tasks = [asyncio.create_task(member(number)) for number in range(7)]
        await spin(len(parts))
        async with self.condition:
            self.condition.notify()
        tasks[0].cancel()
        await asyncio.gather(*tasks, *(part() for part in parts), return_exceptions=True)

    async def generator(self, amount: int, part: Any, *_: Any) -> None:
        async def yields_in_group() -> Any:
            async with asyncio.TaskGroup() as group:
                group.create_task(part())
                await spin(amount)
                yield

        generator = yields_in_group()
        await anext(generator)
        await generator.aclose()


def trace(seed: int, version: tuple[int, int]) -> str:
    """Return all that happens in the program of a seed, and the timers that it starts."""
    program = Program()
    main = program.execute(generate(Random(seed), 3), "")
    run = Run(main, Semantics(version, rules=RULES[2]))
    while run.host.advance():
        run.turn()
    # Without `install_run_semantics`, nothing gives the timer of `as_completed` its name.
    timers = [name.replace("call_later", "timeout") for name in run.host.started]
    text = " ".join([*program.events, *timers])
    run.loop.close()
    return text


def digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:8]


def print_traces(first: str, last: str, version: str = "") -> None:
    warnings.simplefilter("ignore", RuntimeWarning)  # Cancelled parts may never start.
    if version:
        install_run_semantics()
        major, minor = map(int, version.split("."))
    else:
        install_ordered_set()
        major, minor = sys.version_info[:2]
    for seed in range(int(first), int(last)):
        print(trace(seed, (major, minor)))
    gc.collect()


def record(*pythons: str) -> None:
    command = ["-m", "tests.loop.random_programs", "traces", "0", str(SEEDS_TRIED)]
    traces = [subprocess.check_output([one, *command], text=True).splitlines() for one in pythons]
    rows = [list(map(digest, row)) for row in zip(*traces, strict=True)]
    sorts = (
        [seed for seed, row in enumerate(rows) if len(set(row)) == 1],
        [seed for seed, row in enumerate(rows) if row[0] != row[1]],
        [seed for seed, row in enumerate(rows) if row[1] != row[2]],
    )
    kept = sorted({seed for seeds in sorts for seed in seeds[:SEEDS_KEPT]})
    lines = ",\n".join(f'"{seed}": {json.dumps(rows[seed])}' for seed in kept)
    ORDERS.write_text(f"{{\n{lines}\n}}\n")


if __name__ == "__main__":
    commands: dict[str, Any] = {"traces": print_traces, "record": record}
    commands[sys.argv[1]](*sys.argv[2:])
