"""A workflow whose step writes to a stream what a test tells it to, and a reader of its events."""

from __future__ import annotations

import http.client
import json
import re
import uuid
from collections import defaultdict, deque
from contextlib import contextmanager
from typing import Any

from fusee import Context, Retry, Signal, Stream, step, workflow
from tests.support.children import ROOT
from tests.support.waiting import until
from tests.support.web_token import authorization

words = Stream[Any]("words")
go_on = Signal[None]("go-on")
FAIL, DONE = object(), object()
_scripts: dict[str, deque] = defaultdict(deque)


def new_id(*script):
    """Return an unused workflow ID, and give its step the first part of its script."""
    workflow_id = uuid.uuid4().hex
    say(workflow_id, *script)
    return workflow_id


def say(workflow_id, *script):
    """Have the step write values, fail its attempt at `FAIL`, and return at `DONE`."""
    _scripts[workflow_id].extend(script)


@step(retry=Retry(None, initial=0.001, max=0.001))
async def speak(workflow_id: str) -> None:
    script = _scripts[workflow_id]
    while True:
        await until(lambda: script, every_s=0.005)
        if (value := script.popleft()) is FAIL:
            raise ConnectionError("the model has broken off")
        if value is DONE:
            return
        await words.write(value)


@workflow
async def talk(ctx: Context) -> None:
    await ctx.step(speak, ctx.info.id)


@workflow
async def recite(ctx: Context, *runs: dict[str, list[Any]]) -> None:
    """Write the values of each stream, and continue as new. The last run waits for `go_on`."""
    for name, values in runs[0].items():
        for value in values:
            await Stream[Any](name).write(value)
    if runs[1:]:
        return ctx.continue_as_new(*runs[1:])
    return await ctx.wait_for(go_on)


WORKFLOWS = [talk, recite]


def recipes(language):
    """Return the manual's blocks for Flask, Django and their servers."""
    section = (ROOT / "docs/reference/streams.md").read_text().partition("### Flask and Django")[2]
    return re.findall(rf"```{language}\n(.*?)```", section, re.DOTALL)


def parsed(lines):
    """Yield the type, the ID and the data of each event in lines of text."""
    fields = {}
    for line in lines:
        name, _, value = line.rstrip("\n").partition(": ")
        if line.strip():
            fields[name] = value
            continue
        if "data" in fields:
            yield fields["event"], fields["id"], json.loads(fields["data"])
        fields = {}


def summary(events):
    """Return the value of each item, and the type of any other event in angle brackets."""
    return [data["value"] if kind == "item" else f"<{kind}>" for kind, _, data in events]


@contextmanager
def listening(port, path, tls=None, **headers):
    """Yield an iterator over the events of a response that is still being sent."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=300)
    if tls is not None:
        connection = http.client.HTTPSConnection("127.0.0.1", port, timeout=300, context=tls)
    try:
        connection.request(
            "GET",
            path,
            headers=authorization() | {k.replace("_", "-"): v for k, v in headers.items()},
        )
        with connection.getresponse() as response:
            assert response.status == 200, response.read()
            yield parsed(line.decode() for line in response)
    finally:
        connection.close()
