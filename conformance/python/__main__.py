"""Answer the runner's requests with an engine of the Python SDK. README.md defines them."""

from __future__ import annotations

import asyncio
import json
import logging
import os
import re
import sys
import traceback
from contextlib import suppress
from typing import TYPE_CHECKING, Any

import fusee
from conformance.python.interpreter import QUEUES, Bug, Interpreter, names_of, options_of
from conformance.python.steps import Steps, start_worker
from conformance.python.values import EPOCH, MS

if TYPE_CHECKING:
    from conformance.scenario import Json, Workflows

_POLL_S = 0.002
_LINE_BYTES_MAX = 1 << 28
_SOON_US = 200_000
"""A timer of a scenario is either due within this time, or never fires."""


class Application:
    """An engine, and a method for each request."""

    _engine: fusee.Engine

    def __init__(self) -> None:
        self._steps = Steps()
        self._workflows: dict[str, Any] = {}
        self._updates: dict[tuple[str, str], asyncio.Future[Any]] = {}

    async def answer(self, request: Json) -> Any:
        """Execute a request. An error of Fusee is an answer too."""
        try:
            return await getattr(self, f"_{request['call']}")(request)
        except fusee.FuseeError as error:
            return {"error": names_of(error)}

    def _define(self, key: str, code: dict[str, Workflows]) -> Any:
        name, _, version = key.partition("@")

        async def run(ctx: fusee.Context, input: Any) -> Any:
            program = code[ctx.info.id.partition("-")[0]][key]
            return await Interpreter(ctx, self._steps, self._workflows).main(program, input)

        return fusee.workflow(name=name, version=version or "1", hold_on=(Bug,))(run)

    async def _open(self, request: Json) -> None:
        code = request["code"]
        if request.get("logs"):
            logging.disable(logging.NOTSET)
        for key in sorted({key for workflows in code.values() for key in workflows}):
            self._workflows[key] = self._define(key, code)
        QUEUES.update({queue["name"]: fusee.Queue(**queue) for queue in request["queues"]})
        self._engine = fusee.Engine.open(
            request["dir"],
            config=request["config"],
            workflows=list(self._workflows.values()),
            queues=QUEUES.values(),
        )
        await self._engine.__aenter__()

    async def _look(self, request: Json) -> Json:
        return {"running": self._steps.running.copy(), "tokens": self._steps.tokens}

    async def _rest(self, request: Json) -> None:
        """Wait until only a call can make a run go on. Only the recorder asks for this."""
        looks = 0
        while looks < 2:  # A step that is asked to stop learns that in the next iteration.
            await asyncio.sleep(_POLL_S)
            looks = looks + 1 if self._is_at_rest() else 0

    def _is_at_rest(self) -> bool:
        runtime = self._engine.runtime
        core, due_us = runtime.core, runtime.core.timers.next_due_us()
        if core.wakeup.is_awake or core.ready or len(core.gate) or runtime.backend.node.busy:
            return False
        if due_us is not None and due_us < core.log.now_us() + _SOON_US:
            return False
        return len(runtime.runner.in_flight) <= len(self._steps.running)

    def _run(self, request: Json) -> fusee.Run[Any]:
        return self._engine.get(self._workflows["main"], request["id"])

    async def _start(self, request: Json) -> None:
        engine = self._engine.options(version="1", **options_of(request.get("options", {})))
        run, given = (self._workflows["main"], request["id"]), request["input"]
        if "signal" in request:
            await engine.signal_with_start(*run, request["signal"], request["value"], given)
        else:
            await engine.start(*run, given)

    async def _finish(self, request: Json) -> None:
        self._steps.finish(request["key"])

    async def _signal(self, request: Json) -> None:
        await self._run(request).signal(request["signal"], request["value"])

    async def _query(self, request: Json) -> Any:
        return await self._run(request).query(request["name"], request["value"])

    async def _update(self, request: Json) -> Any:
        update = request["name"], request["value"]
        accepting = self._run(request).start_update(*update, update_id=request["update_id"])
        if request.get("is_deferred"):
            self._updates[request["id"], request["update_id"]] = asyncio.ensure_future(accepting)
            return None
        handle = await accepting
        return await handle.result() if request.get("waits") else None

    async def _complete(self, request: Json) -> None:
        await self._engine.complete(request["token"], request["value"])

    async def _fail(self, request: Json) -> None:
        await self._engine.fail(request["token"], request["message"])

    async def _heartbeat(self, request: Json) -> None:
        await self._engine.heartbeat(request["token"], request["details"])

    async def _control(self, request: Json) -> None:
        await getattr(self._run(request), request["action"])(request["reason"])

    async def _reset(self, request: Json) -> None:
        await self._run(request).reset(to=request["to"], repeat_effects=True)

    async def _queue(self, request: Json) -> None:
        act = getattr(self._engine.queues, request["action"])
        await act(request["name"], **request.get("options", {}))

    async def _schedule(self, request: Json) -> Any:
        schedules, name = self._engine.schedules, request["name"]
        if request["action"] == "put":
            when = request["when"]
            calendar = (
                fusee.Cron(when["cron"], when["tz"])
                if "cron" in when
                else fusee.Every(when["every"], when["offset"])
            )
            schedules = schedules.options(**options_of(request["options"]))
            await schedules.put(name, calendar, self._workflows["main"], request["input"])
            return None
        if request["action"] == "backfill":
            start, end = EPOCH + request["start_ms"] * MS, EPOCH + request["end_ms"] * MS
            return await schedules.backfill(name, start, end)
        return await getattr(schedules, request["action"])(name)

    async def _work(self, request: Json) -> None:
        steps = [self._steps.in_pool(request["pool"], plan) for plan in request["steps"]]
        start_worker(request["url"], steps)

    async def _result(self, request: Json) -> Any:
        return await self._run(request).result()

    async def _read(self, request: Json) -> Any:
        events = [event async for event in self._run(request).read("out")]
        return [event.value for event in events if isinstance(event, fusee.StreamItem)]

    async def _describe(self, request: Json) -> None:
        await self._run(request).describe()

    async def _list(self, request: Json) -> list[str]:
        return [run.id async for run in self._engine.runs(request["query"], limit=None)]

    async def _held(self, request: Json) -> Any:
        with suppress(fusee.FuseeError):
            await self._run(request).query("state")  # It loads a parked run.
        while True:
            info = await self._run(request).describe()
            if info.held or info.closed_at:
                return info.held and [info.held, re.split("\n| at ", info.held_text or "")[0]]
            await asyncio.sleep(_POLL_S)


async def _serve() -> None:
    application, reader = Application(), asyncio.StreamReader(_LINE_BYTES_MAX)
    protocol = asyncio.StreamReaderProtocol(reader)
    await asyncio.get_running_loop().connect_read_pipe(lambda: protocol, sys.stdin)

    async def answer(number: int, request: Json) -> None:
        try:
            print(json.dumps([number, await application.answer(request)]), flush=True)
        except Exception:
            traceback.print_exc()
            os._exit(1)

    async with asyncio.TaskGroup() as tasks:
        async for line in reader:
            tasks.create_task(answer(*json.loads(line)))
        os._exit(0)  # The runner has ended, and some steps would wait for it for ever.


logging.disable()  # Scenarios fail and hold runs on purpose.
asyncio.run(_serve())
