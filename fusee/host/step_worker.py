"""A host as a step worker. It polls as `fusee work` does, and the program runs the functions."""

import asyncio
from functools import partial
from pathlib import Path

from fusee.base.durations import seconds
from fusee.base.errors import ConfigError, EngineStopped
from fusee.base.limits import STEP_SLOTS_MAX
from fusee.base.logging import PROCESS
from fusee.base.names import check_name
from fusee.host.diagnostics import actions_for_program, report
from fusee.host.messages import incoming, outgoing
from fusee.host.pool_attempts import run_in_program
from fusee.io.encryption.keys import cipher_of, read_key_file
from fusee.step_worker.api import StepApi, tls_context
from fusee.step_worker.http_worker import DRAIN_S, HttpWorker
lazy from fusee.host.attempts import Attempts
lazy from fusee.host.messages.terms import WorkFields
lazy from fusee.host.pipe import Pipe
lazy from fusee.runtime.config import EngineConfig

_HUNG = (
    "a step's function goes on long after it was asked to stop, and the log names it; restart the"
    " program, and make that function end when it is cancelled"
)


class HostedStepWorker:
    """One step worker, and the program that has its functions."""

    def __init__(
        self, pipe: Pipe, attempts: Attempts, work: WorkFields, config: EngineConfig
    ) -> None:
        if not (work.urls and work.steps):
            raise ConfigError("give the step worker at least one URL and one step")
        if not 1 <= work.slots <= STEP_SLOTS_MAX:
            raise ConfigError(f"slots must be from 1 to {STEP_SLOTS_MAX}, not {work.slots}")
        self._pipe = pipe
        self._attempts = attempts
        self._ending: asyncio.Future[float | BaseException] = pipe.loop.create_future()
        """It gets the seconds to drain for, or why the step worker cannot go on."""
        run = partial(run_in_program, attempts)
        steps = {
            (check_name(one.pool, "pool name"), check_name(one.name, "step name")): run
            for one in work.steps
        }
        self._worker = HttpWorker(
            steps,
            StepApi(work.urls, work.token.strip(), tls_context(work.ca_file, work.cert_file)),
            pipe.loop,
            slots=work.slots,
            cipher=cipher_of(read_key_file(Path(work.key_file))) if work.key_file else None,
            on_failure=self._end,
            on_ready=self._on_ready,
            on_hung=partial(self._end, EngineStopped(_HUNG)),
            kill_after_s=None if work.kill_after is None else seconds(work.kill_after),
        )

    async def run(self) -> None:
        """Serve the pools until the program closes the step worker, or raise why it cannot."""
        self._pipe.listen(self._on_message)
        self._worker.start()
        end = await self._ending
        await self._worker.drain(DRAIN_S if isinstance(end, BaseException) else end)
        self._worker.close()
        if isinstance(end, BaseException):
            raise end

    def _on_message(self, message: incoming.AnyMessage) -> None:
        match message:
            case incoming.Finish():
                self._attempts.finish(message)
            case incoming.Write():
                self._attempts.write(message)
            case incoming.Heartbeat():
                self._attempts.heartbeat(message)
            case incoming.Diagnostic():
                report(message)
            case incoming.Close():
                try:
                    self._end(DRAIN_S if message.drain is None else seconds(message.drain))
                except ValueError as error:
                    self._end(error)
            case _:
                self._pipe.refuse(f"`{message.__struct_config__.tag}` to a step worker")

    def _end(self, end: float | BaseException) -> None:
        if not self._ending.done():
            self._ending.set_result(end)

    def _on_ready(self) -> None:
        self._pipe.send(outgoing.Opened(actions_for_program(PROCESS.policy)))
