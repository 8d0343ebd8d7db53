"""One process of a scenario: `python -m bench.mistakes.life ENGINE OPTION`, beside `program.py`.

With LIFE=1, it starts the run and waits until that has paused. With LIFE=2, it lets the run go on.
It writes the run's `Ending`, if there is one, to a file, and then kills itself.
"""

from __future__ import annotations

import asyncio
import importlib
import json
import logging
import os
import signal
import sys
from contextlib import suppress
from pathlib import Path
from typing import Any, Literal, Protocol

ENDING_FILE = "ending.json"
POLL_S = 0.1
Ending = tuple[Literal["completed", "failed", "stopped"], Any]
"""How a run has ended or stopped, with its result or the engine's message."""


class Refused(Exception):
    """The engine does not accept the program, or its query."""


class Application(Protocol):
    """A program with its engine. Each module `on_<engine>` has a class of this name."""

    async def open(self, program: Any, option: str) -> None:
        """Open the engine, which continues an open run. Raises `Refused`."""

    async def start(self) -> None: ...

    async def is_paused(self) -> bool:
        """Return whether the run waits for its signal, and all before that is durable."""

    async def query(self) -> None:
        """Send the scenario's query. Raises `Refused`."""

    async def signal(self) -> None: ...

    async def ending(self) -> Ending | None: ...


async def live(application: Application, option: str, *, is_first: bool) -> Ending | None:
    program = importlib.import_module("program")
    try:
        await application.open(program, option)
    except Refused as refusal:
        return "stopped", str(refusal)
    if is_first:
        await application.start()
    else:
        with suppress(Exception):  # The run may have failed already, which its ending shows.
            await application.signal()
    while (ending := await application.ending()) is None:
        if is_first and await application.is_paused():
            if os.environ["HAS_QUERY"]:
                try:
                    await application.query()
                except Refused as refusal:
                    return "stopped", str(refusal)
            break
        await asyncio.sleep(POLL_S)
    return ending


def _die_with(ending: Ending | None) -> None:
    Path(ENDING_FILE).write_text(json.dumps(ending))
    os.kill(os.getpid(), signal.SIGKILL)


async def main(engine: str, option: str) -> None:
    # The engine's module raises the `Refused` of this module's real name, not that of `__main__`.
    life = importlib.import_module("bench.mistakes.life")
    application = importlib.import_module(f"bench.mistakes.on_{engine}").Application()
    ending = await life.live(application, option, is_first=os.environ["LIFE"] == "1")
    _die_with(ending)


if __name__ == "__main__":
    logging.basicConfig()
    sys.dont_write_bytecode = True  # A deploy may keep both the size and the second of the file.
    asyncio.run(main(*sys.argv[1:]))
