"""A scenario on Temporal, with its sandbox and its converter for pydantic.

The option is the server's address. The name of the working directory is the run's ID and its queue.
"""

from __future__ import annotations

import asyncio
from datetime import timedelta
from pathlib import Path
from typing import Any

from temporalio.api.enums.v1 import EventType
from temporalio.client import Client
from temporalio.contrib.pydantic import pydantic_data_converter
from temporalio.worker import Worker

from bench.mistakes.life import Ending


class Application:
    async def open(self, program: Any, option: str) -> None:
        self._program, self._name = program, Path.cwd().name
        self._client = await Client.connect(option, data_converter=pydantic_data_converter)
        self._handle = self._client.get_workflow_handle(self._name)
        worker = Worker(
            self._client,
            task_queue=self._name,
            workflows=[program.Entry],
            activities=program.ACTIVITIES,
            debug_mode=True,  # Otherwise a busy machine fails tasks that take 2 s.
            sticky_queue_schedule_to_start_timeout=timedelta(seconds=3),
        )
        self._worker = asyncio.create_task(worker.run())

    async def start(self) -> None:
        entry = self._program.Entry.run
        await self._client.start_workflow(entry, id=self._name, task_queue=self._name)

    async def is_paused(self) -> bool:
        events = (await self._handle.fetch_history()).events
        calls = [
            event.activity_task_scheduled_event_attributes.activity_type.name for event in events
        ]
        is_idle = events[-1].event_type == EventType.EVENT_TYPE_WORKFLOW_TASK_COMPLETED
        return is_idle and "before_pause" in calls

    async def query(self) -> None:
        await self._handle.query("next")

    async def signal(self) -> None:
        await self._handle.signal("go")

    async def ending(self) -> Ending | None:
        for event in reversed((await self._handle.fetch_history()).events):
            match event.event_type:
                case EventType.EVENT_TYPE_WORKFLOW_EXECUTION_COMPLETED:
                    return "completed", await self._handle.result()
                case EventType.EVENT_TYPE_WORKFLOW_EXECUTION_FAILED:
                    failure = event.workflow_execution_failed_event_attributes.failure
                    return "failed", failure.message
                case EventType.EVENT_TYPE_WORKFLOW_TASK_FAILED:
                    # The server retries the task until a deploy corrects the code.
                    if text := event.workflow_task_failed_event_attributes.failure.message:
                        return "stopped", text
        return None
