"""One trial of `bench.engines.shapes`, in which Fusee and Restate take turns.

python -m bench.engines.shapes_trial CACHE MODE ROUNDS SHAPE ...

It writes `result.json` in the working directory.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from functools import partial
from typing import NamedTuple

from bench.engines import usage
from bench.engines.catalog import RESTATE_SDK
from bench.engines.sdk_trial import Ask, hosted, on_restate, running
from bench.engines.servers import Servers, start_restate
from bench.engines.trial import run_trial, settle
from bench.engines.typescript import node
from bench.harness.deployment import FUSEE_COMMAND, ROOT, run_fusee
from bench.harness.tls_group import TlsGroup
from bench.shapes.catalog import TYPESCRIPT

BACKGROUND_S = 0.1
"""The CPU time of a round includes so long a time after it, for the work that an engine defers."""
TYPESCRIPT_SHAPES = {name: asdict(shape) for name, shape in TYPESCRIPT.items()}


class Side(NamedTuple):
    """A program, and the processes whose CPU time counts for it, with their descendants."""

    ask: Ask
    pids: Sequence[int]


@dataclass
class Costs:
    """By shape, engine and round: the CPU and elapsed time of an operation. Fusee is first."""

    us: dict[str, list[list[tuple[float, float]]]]


async def _round(side: Side, name: str) -> tuple[float, float]:
    pids = usage.with_descendants(side.pids)
    before_us = sum(map(usage.process_cpu_us, pids))
    answer = await side.ask("round", name)
    await asyncio.sleep(BACKGROUND_S)
    cpu_us = sum(map(usage.process_cpu_us, pids)) - before_us
    return cpu_us / answer["operations"], 1e6 * answer["seconds"] / answer["operations"]


async def take_turns(
    sides: Sequence[Side], name: str, rounds: int
) -> list[list[tuple[float, float]]]:
    """Return each side's CPU time and elapsed time in each round, without a first round."""
    found = [[await _round(side, name) for side in sides] for _ in range(rounds)]
    return [list(side) for side in zip(*found[1:] or found, strict=True)]


def _start_fusee(mode: str, servers: Servers) -> dict[str, object]:
    """Start what Fusee needs in a mode, and return the settings of its program."""
    if mode == "servers":
        group = TlsGroup(servers.directory)
        for name, config in group.configs.items():
            command = ["env", f"FUSEE_CONFIG={config}", sys.executable, *FUSEE_COMMAND, "server"]
            servers.start(name, command)
        group.init()
        return {"dir": group.url(), "options": {"config": group.worker_config}}
    if mode == "encrypted":
        run_fusee(ROOT, "keys", "add", keys := str(servers.directory / "keys"))
        return hosted(servers) | {"options": {"key": keys}}
    return hosted(servers)


async def compare(mode: str, rounds: int, names: Sequence[str], servers: Servers) -> Costs:
    """Start both engines, and measure the shapes."""
    nodes = 3 if mode == "servers" else 1
    their_settings = on_restate(servers, start_restate(servers, nodes))
    our_settings = _start_fusee(mode, servers)
    if mode == "typescript":
        ours = theirs = node("shapes")
    else:
        python = servers.cache / RESTATE_SDK.name / "bin" / "python"
        ours = [sys.executable, "-m", "bench.shapes.program", "fusee"]
        theirs = [str(python), "-m", "bench.shapes.program", "restate"]
    async with (
        running(ours, **our_settings, shapes=TYPESCRIPT_SHAPES) as fusee,
        running(theirs, **their_settings, shapes=TYPESCRIPT_SHAPES) as restate,
    ):
        sides = [
            Side(fusee.ask, [fusee.pid, *servers.pids[nodes:]]),
            Side(restate.ask, [restate.pid, *servers.pids[:nodes]]),
        ]
        await asyncio.gather(*(side.ask("prepare", names, rounds) for side in sides))
        await settle()
        return Costs({name: await take_turns(sides, name, rounds) for name in names})


def main(cache: str, mode: str, rounds: str, *names: str) -> None:
    """Run the trial."""
    asyncio.run(run_trial(cache, partial(compare, mode, int(rounds), names)))


if __name__ == "__main__":
    main(*sys.argv[1:])
