"""An attempt fails while its run is replayed, and the next one is made once (J-10)."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any

import fusee
from fusee import Context
from fusee.engine.ops.step import schedule_retry
from fusee.engine.runs.lifecycle import reload
from fusee.record.kinds import AttemptFailed
from fusee.values.failure.encode import encode_failure

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service

from sim.harness.engine import EngineHarness


class Retried:
    """The first attempt of a step hangs, and the second one ends at once."""

    def __init__(self) -> None:
        self.attempts: list[int] = []
        self.has_slept = False

    def workflows(self, service: Service) -> list:
        async def charge() -> None:
            service.call()
            self.attempts.append(fusee.current_step().attempt)
            if self.attempts == [1]:
                await asyncio.sleep(0.5)

        @fusee.workflow
        async def pays(ctx: Context) -> None:
            charged = ctx.step(charge)
            await ctx.sleep(0.01)
            self.has_slept = True
            await charged

        self.pays = pays
        return [pays]

    async def drive(self, client: Client) -> None:
        await client.start(self.pays, "one")
        core = client.engine.runtime.core
        await client.until(lambda: self.has_slept)
        asyncio.get_running_loop().call_soon(
            _fail_in_replay, client.engine.runtime.scheduler, core.table.latest("one")
        )
        await client.result("one")
        client.expect(self.attempts, [1, 2], "the attempts")


def _fail_in_replay(scheduler: Any, run: Any) -> None:
    """Let the retry be due before the replay ends, and its gate open after that."""
    core = scheduler.core
    reload(core, run)
    scheduler.run_turns(1)
    assert run.program.machine.replaying
    now_us = core.log.now_us()
    failure = encode_failure(TimeoutError())
    failed = AttemptFailed(1, 1, now_us, failure, due_us=now_us, first_started_us=now_us)
    del run.in_flight[1]
    schedule_retry(core, run, failed)
    scheduler.fire_timers(1)
    scheduler.run_turns(1)
    scheduler.fire_timers(1)


def play(play: EngineHarness) -> None:
    play.app(Retried())
    play.finish()
