"""One trial of `bench.engines.queues`. It runs on the Python that has the engine's SDK.

python -m bench.engines.queue_trial ENGINE DIRECTORY CACHE RUNS
"""

from __future__ import annotations

import asyncio
import importlib
import os
import sys
from contextlib import closing
from pathlib import Path
from time import perf_counter

from bench.engines.servers import Servers


async def trial(name: str, directory: str, cache: str, runs: str) -> None:
    """Print the runs a second of one engine, and exit."""
    module, _, variant = name.partition("-")
    driver = importlib.import_module(f"bench.engines.drivers.{module}").DRIVER()
    with closing(Servers(Path(directory), Path(cache))) as servers:
        await driver.start(variant, servers)
        await driver.run_queued(range(-20, 0))  # Warm-up.
        began = perf_counter()
        steps = await driver.run_queued(range(int(runs)))
        rate = int(runs) / (perf_counter() - began)
        assert steps == int(runs), "each run has one step"
        print(rate, flush=True)
    os._exit(0)  # The SDK's threads would keep the process alive.


if __name__ == "__main__":
    asyncio.run(trial(*sys.argv[1:]))
