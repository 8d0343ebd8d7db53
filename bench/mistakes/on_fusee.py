"""A scenario on a standalone Fusee with its default settings."""

from __future__ import annotations

from typing import Any

import fusee
from bench.mistakes.life import Ending, Refused


class Application:
    async def open(self, program: Any, option: str) -> None:
        self._entry = program.entry
        self._engine = fusee.Engine.open("data", workflows=[self._entry])
        await self._engine.__aenter__()
        self._run = self._engine.get(self._entry, "run")

    async def start(self) -> None:
        await self._engine.start(self._entry, "run")

    async def is_paused(self) -> bool:
        return any(one.name == "go" for one in (await self._run.describe()).pending)

    async def query(self) -> None:
        try:
            await self._run.query("next")
        except fusee.ReadOnlyViolation as error:
            raise Refused(str(error)) from error

    async def signal(self) -> None:
        await self._run.signal("go")

    async def ending(self) -> Ending | None:
        info = await self._run.describe()
        if info.status == "completed":
            return "completed", await self._run.result()
        if info.status != "running":
            return "failed", info.error
        return ("stopped", info.held_text) if info.held else None
