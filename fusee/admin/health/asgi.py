"""The health pages as an ASGI application, for mounting in the host application.

After `app.mount("/health", engine.health)`, `/health/readyz` and the other pages answer.

It runs on the application's event loop, so a blocked loop shows only as a timeout at the client.
The port of `fusee.admin.health.server` has its own thread and can report a blocked loop.
"""

from collections.abc import Awaitable, Callable, MutableMapping
from typing import Any

from fusee.admin.health.pages import METHODS, WRONG_METHOD, page_of, text_page
lazy from fusee.admin.health.checks import Vitals

type Message = MutableMapping[str, Any]


class HealthApp:
    """Serves the health of one engine, from before it is opened until after it is closed."""

    def __init__(self, read_vitals: Callable[[], Vitals]) -> None:
        self._read_vitals = read_vitals

    async def __call__(
        self,
        scope: MutableMapping[str, Any],
        receive: Callable[[], Awaitable[Message]],
        send: Callable[[Message], Awaitable[None]],
    ) -> None:
        """Answer one request. It may be mounted anywhere: only the last part of the path counts."""
        if scope["type"] == "websocket":
            await send({"type": "websocket.close"})
            return
        if scope["type"] != "http":
            raise ValueError(f"engine.health answers HTTP, not {scope['type']!r}")
        if scope["method"] in METHODS:
            name = scope["path"].rpartition("/")[2]
            page = page_of(name, scope["query_string"].decode("latin-1"), self._read_vitals())
        else:
            page = text_page(405, WRONG_METHOD)
        await send({"type": "http.response.start", "status": page.code, "headers": page.headers()})
        body = b"" if scope["method"] == "HEAD" else page.body
        await send({"type": "http.response.body", "body": body})
