"""A chain of steps with or without metrics, to count the instructions that metrics add (MX-5).

    PYTHONHASHSEED=0 valgrind --tool=cachegrind --cache-sim=no \\
        python -m tests.metrics.step_cost on|off STEPS

Run both sides with 5,000 and with 1,000 steps, and divide each side's difference by 4,000. The
count leaves out the kernel, the scrapes, and the messages that a group counts.

Time is virtual and everything runs on one thread, so the count does not depend on other load.
"""

from __future__ import annotations

import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from fusee import Engine
from tests.support.apps.counter_app import count_up
from tests.support.virtual_time import run_in_virtual_time


async def chain(engine: Engine) -> None:
    if sys.argv[1] == "on":
        engine.runtime.enable_metrics()
    await engine.run(count_up, "chain", int(sys.argv[2]))


if __name__ == "__main__":
    with TemporaryDirectory() as directory:
        run_in_virtual_time(chain, Path(directory), count_up)
