"""Pass the program's calls to the application of the HTTP API, without a socket."""

import asyncio
import re
from collections.abc import Awaitable, Callable
from typing import Any, cast
from urllib.parse import unquote

import msgspec
from msgspec import Raw
lazy from starlette.types import Message

from fusee.api.requests import FROM_SDK
from fusee.base.logging import logger
from fusee.client.actor import HOSTED_PROGRAM
from fusee.host.messages.incoming import AwaitResult, Call, Read, Start
from fusee.host.messages.outgoing import Chunk, Reply
from fusee.host.run_calls import await_result, read_entries, start_run
from fusee.host.zones import ZoneTarget
from fusee.values.failure.recorded import text_of
from fusee.web.api import PREFIX
from fusee.web.api.app import create_api, with_field_names
from fusee.web.errors import INTERNAL_ERROR, status_of
from fusee.web.identity import Identity
lazy from fusee.host.codecs import Codecs
lazy from fusee.host.pipe import Pipe
lazy from fusee.web.access import AccessPolicy
lazy from fusee.web.target import WebTarget

LOGGER = logger("fusee")
CALLS_MAX = 100_000
"""How many calls may be open at a time. Most of them wait for a result."""
_EVENT_DATA = re.compile(rb"(?<=^data: ).+", re.MULTILINE)
_DRAINED = "GET", "/drained"
"""The one call that concerns this process alone. The HTTP API has no such route."""
_PROGRAM = Identity(HOSTED_PROGRAM)


class _OwnProgram:
    """The access policy of the pipe. The program has started this engine, and may do everything."""

    def check_site(self, *_: object) -> None:
        """Accept the request, which no browser has sent."""

    def authenticate(self, *_: object) -> Identity:
        """Return the program."""
        return _PROGRAM


class Calls:
    """The open calls of the program."""

    def __init__(
        self,
        pipe: Pipe,
        codecs: Codecs,
        target: WebTarget,
        until_open: Callable[[], Awaitable[None]],
        is_drained: Callable[[], bool] = bool,
    ) -> None:
        self._pipe = pipe
        self._codecs = codecs
        self._until_open = until_open
        self._is_drained = is_drained
        self._target: WebTarget = ZoneTarget(target) if codecs.has_zones else target
        self._api = create_api(self._target, cast("AccessPolicy", _OwnProgram()))
        self.open: dict[int, asyncio.Task[None]] = {}

    def start(self, call: Call | Start | AwaitResult | Read) -> None:
        """Begin to answer a call."""
        if call.id in self.open:
            self._pipe.refuse(f"two calls with the ID {call.id}")
        if len(self.open) >= CALLS_MAX:
            self.refuse(call.id, 429, "Overloaded", f"{CALLS_MAX:,} calls are open; await some")
            return
        work = self._answer(call) if isinstance(call, Call) else self._answer_directly(call)
        task = self.open[call.id] = self._pipe.loop.create_task(work)
        task.add_done_callback(lambda _: self.open.pop(call.id))

    def abort(self, call_id: int) -> None:
        """Stop answering a call. It may still take effect."""
        if (task := self.open.get(call_id)) is not None:
            task.cancel()

    def refuse(self, call_id: int, status: int, kind: str, text: str) -> None:
        """Answer a call with an error in the API's form."""
        body = msgspec.json.encode({"error": {"type": kind, "message": text}})
        self._pipe.send(Reply(call_id, status, Raw(body)))

    async def _answer(self, call: Call) -> None:
        FROM_SDK.set(True)
        pipe, report = self._pipe, self._codecs.report
        unread: list[Message] = [{"type": "http.request", "body": bytes(call.body)}]
        reply = Reply(call.id, 0)

        async def receive() -> Message:
            return unread.pop() if unread else await asyncio.Future["Message"]()

        async def send(message: Message) -> None:
            if message["type"] == "http.response.start":
                reply.status = message["status"]
                kind: bytes = dict(message["headers"]).get(b"content-type", b"")
                if kind.startswith(b"text/event-stream"):
                    reply.more = True
                    pipe.send(reply)
            elif not reply.more:
                pipe.send(Reply(call.id, reply.status, Raw(report(message.get("body") or b"null"))))
            elif data := message.get("body", b""):
                if self._codecs.is_plain:
                    data = _EVENT_DATA.sub(lambda found: report(found[0]), data)
                pipe.send(Chunk(call.id, data.decode()))
                await pipe.wait_for_room()

        try:
            await self._until_open()
            if (call.method, call.path) == _DRAINED:
                pipe.send(
                    Reply(call.id, 200, Raw(msgspec.json.encode({"drained": self._is_drained()})))
                )
                return
            await self._api(_scope_of(call), receive, send)
        except Exception as error:
            if not reply.status:
                self.refuse(call.id, status_of(error), type(error).__name__, str(error))
        if reply.more:
            pipe.send(Chunk(call.id, done=True))

    async def _answer_directly(self, call: Start | AwaitResult | Read) -> None:
        FROM_SDK.set(True)
        answer: msgspec.Struct
        try:
            await self._until_open()
            if isinstance(call, Read):
                self._pipe.send(await read_entries(self._target, call, self._codecs))
                return
            if isinstance(call, Start):
                answer = await start_run(self._target, call)
            else:
                answer = await await_result(self._target, call)
        except Exception as error:
            if (status := status_of(error)) == INTERNAL_ERROR:
                LOGGER.exception("the message `%s` has failed", call.__struct_config__.tag)
            self.refuse(call.id, status, type(error).__name__, with_field_names(text_of(error)))
        else:
            self._pipe.send(
                Reply(call.id, 200, Raw(self._codecs.report(msgspec.json.encode(answer))))
            )


def _scope_of(call: Call) -> dict[str, Any]:
    path, _, query = (PREFIX + call.path).partition("?")
    return {
        "type": "http",
        "method": call.method,
        "path": unquote(path),
        "raw_path": path.encode(),
        "query_string": query.encode(),
        "headers": [(name.lower().encode(), text.encode()) for name, text in call.headers.items()],
    }
