"""Run the agent in a directory, or resume the run that is there.

python -m examples.agent DIRECTORY [--kill-after-ticket N]
"""

from __future__ import annotations

import argparse
import asyncio
import logging
import os
import signal
import sys
from contextlib import suppress
from pathlib import Path

from examples.agent.workflow import agent
from fusee import AlreadyFinished, Engine

RUN_ID = "log-review"
TASK = "Read the server log, and open a ticket for each error."


class KillSwitch(logging.Handler):
    """Kills the process at the worst moment: a ticket is open, and Fusee does not know it yet."""

    def __init__(self, ticket: int) -> None:
        super().__init__()
        self._text = f"ticket {ticket} opened"

    def emit(self, record: logging.LogRecord) -> None:
        if record.getMessage().startswith(self._text):
            os.kill(os.getpid(), signal.SIGKILL)


async def review_log(directory: Path) -> None:
    async with Engine.open(directory / "fusee", workflows=[agent]) as engine:
        once = engine.options(on_conflict="use_existing", reuse="reject")
        with suppress(AlreadyFinished):
            await once.start(agent, RUN_ID, TASK, str(directory / "tickets.db"))
        run = engine.get(agent, RUN_ID)
        print(await run.result())
        info = await run.describe()
        print(f"journal: {info.journal_operations} steps in {info.journal_bytes // 1024} KiB")


def main() -> None:
    parser = argparse.ArgumentParser("python -m examples.agent", description="Run the agent.")
    parser.add_argument("directory", type=Path, help="for the engine's data and the tickets")
    parser.add_argument("--kill-after-ticket", type=int, metavar="N", help="send itself SIGKILL")
    parser.add_argument("--verbose", action="store_true", help="print each call of the model")
    options = parser.parse_args()
    log = logging.getLogger("examples.agent")
    log.setLevel(logging.DEBUG if options.verbose else logging.INFO)
    log.addHandler(logging.StreamHandler(sys.stdout))
    if options.kill_after_ticket is not None:
        log.addHandler(KillSwitch(options.kill_after_ticket))
    directory: Path = options.directory.resolve()
    directory.mkdir(parents=True, exist_ok=True)
    asyncio.run(review_log(directory))


if __name__ == "__main__":
    main()
