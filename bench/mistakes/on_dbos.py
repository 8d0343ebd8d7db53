"""A scenario on DBOS with SQLite. It takes no option.

The application's version is fixed. With the default, a hash of the workflows' source, DBOS leaves a
run to a process of its old version.
"""

from __future__ import annotations

from typing import Any

from dbos import DBOS, SetWorkflowID

from bench.mistakes.life import Ending


class Application:
    async def open(self, program: Any, option: str) -> None:
        self._entry = program.entry
        DBOS(
            config={
                "name": "mistakes",
                "application_version": "1",
                "system_database_url": "sqlite:///dbos.sqlite",
                "enable_otlp": False,
                "run_admin_server": False,
            }
        )
        DBOS.launch()

    async def start(self) -> None:
        with SetWorkflowID("run"):
            await DBOS.start_workflow_async(self._entry)

    async def is_paused(self) -> bool:
        steps = await DBOS.list_workflow_steps_async("run")
        return any(step["function_name"] == "before_pause" for step in steps)

    async def query(self) -> None:
        raise NotImplementedError("DBOS has no queries")

    async def signal(self) -> None:
        await DBOS.send_async("run", True, "go")

    async def ending(self) -> Ending | None:
        status = await DBOS.get_workflow_status_async("run")
        if status.status == "SUCCESS":
            return "completed", status.output
        return ("failed", repr(status.error)) if status.status == "ERROR" else None
