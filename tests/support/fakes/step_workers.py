"""A step worker that a test drives by hand, through the requests behind the HTTP API."""

import asyncio
import json

from fusee.api.requests import PollStepsRequest
from fusee.wire.calls import StepPoll, StepReport
from tests.support.aio import advance, until


def _is_decided(reply):
    return reply.status != "pending"


class ScriptedWorker:
    def __init__(self, engine, name="w", pool="gpu"):
        self.engine, self._name, self._pool = engine, name, pool

    async def ask(self, **fields):
        poll = StepPoll(self._name, [self._pool], **fields)
        return await self.engine.runtime.client.call(PollStepsRequest(poll))

    async def poll(self, slots=1, running=(), steps=()):
        return await self.ask(slots=slots, running=list(running), steps=list(steps))

    async def take(self):
        """Wait for an attempt, and return its token and its call."""
        ((token, call),) = (await until(self.poll, lambda reply: reply.calls)).calls
        return token, json.loads(call)

    async def heartbeat(self, token, details=None):
        data = b"" if details is None else json.dumps(details).encode()
        return await self.ask(report=StepReport(token, False, data))

    async def write(self, token, first, *values, stream="out"):
        """Send items until they are decided, and return their status."""
        items = [{"stream": stream, "value": value} for value in values]
        data = json.dumps({"first": first, "items": items}).encode()
        report = StepReport(token, False, data, is_write=True)
        reply = await until(lambda: self.ask(report=report), _is_decided)
        return reply.status

    async def send(self, token, slots=0, **outcome):
        return await self.ask(
            slots=slots, report=StepReport(token, True, json.dumps(outcome).encode())
        )

    async def finish(self, token, **outcome):
        """Send an outcome until it is decided, and return its status."""
        reply = await until(lambda: self.send(token, **outcome), _is_decided)
        return reply.status

    async def keep(self, *tokens):
        """Renew leases until one of the attempts is asked to stop, and return those tokens."""
        return (await until(lambda: self.poll(0, tokens), lambda reply: reply.stop)).stop


async def pass_time(seconds):
    """Move the loop's clock in small steps, between which calls are answered and repeated."""
    for _ in range(round(seconds * 2)):
        await advance(0.5, 25)


async def in_time(work):
    """Await something that needs the clock to move."""
    task = asyncio.ensure_future(work)
    while not (await asyncio.wait([task], timeout=0.002))[0]:
        await pass_time(0.5)
    return task.result()
