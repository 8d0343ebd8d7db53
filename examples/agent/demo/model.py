"""A stand-in for a language model: a script behind OpenAI's API for streamed chat completions."""

from __future__ import annotations

import json
import re
import threading
import time
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from uuid import uuid4

WORD_S = 0.06
HOLD_AFTER_WORDS = 22
HOLD_S_MAX = 30.0

Call = tuple[str, dict[str, int]]


def reply_to(messages: list[dict[str, Any]]) -> tuple[str, list[Call]]:
    """Return the text and the tool calls that come next in a conversation."""
    asked = max(n for n, message in enumerate(messages) if message["role"] == "user")
    question: str = messages[asked]["content"]
    results = [message["content"] for message in messages[asked:] if message["role"] == "tool"]
    if not (number := re.search(r"\d{1,9}", question)):
        return "I am only a script. Ask me about order 1042 or 1043.", []
    order = {"order": int(number[0])}
    wants_refund = re.search("refund|money back|broken|damaged", question, re.IGNORECASE)
    match results:
        case []:
            return "Let me look that up.", [("look_up_order", order), ("read_refund_policy", {})]
        case ["no such order", *_]:
            return f"I cannot find order {number[0]}. Try 1042 or 1043.", []
        case [found, _] if wants_refund:
            return "I am sorry about that. The order qualifies.", [("refund_order", order)]
        case [found, policy]:
            return (
                f"Order {number[0]} is {found}. I hope that it arrived in one piece. If it did "
                f"not, tell me the order's number again and ask for a refund, because {policy}."
            ), []
        case [found, _, "refunded"]:
            return (
                f"I have refunded order {number[0]}, which was {found}. The money goes back to the "
                "card that you paid with, and should be there within five working days. You need "
                "not send anything back, but please wrap the pieces well before you bin them."
            ), []
        case [_, _, "this order was refunded before"]:
            return f"Order {number[0]} was refunded before, so I have paid nothing.", []
        case _:
            return (
                f"The refund was not approved, so order {number[0]} stays as it is and no money "
                "has moved. If you change your mind, ask me again within 30 days of the delivery, "
                "and I will gladly take another look at it."
            ), []


class StandIn(ThreadingHTTPServer):
    """Serves the script on loopback.

    Until `has_killed` is set, a long answer stops half way. The kill therefore falls into the
    answer on a machine of any speed.
    """

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://127.0.0.1:{self.server_port}/v1"
        self.has_killed = threading.Event()
        self.requests = 0
        threading.Thread(target=self.serve_forever, daemon=True).start()


class _Handler(BaseHTTPRequestHandler):
    disable_nagle_algorithm = True

    def handle(self) -> None:
        with suppress(ConnectionError):  # The client was killed.
            super().handle()

    def do_POST(self) -> None:
        assert isinstance(self.server, StandIn)
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.server.requests += 1
        text, calls = reply_to(request["messages"])
        self.send_response(200)
        self.send_header("Content-Type", "text/event-stream")
        self.end_headers()
        for count, word in enumerate(re.findall(r"\S+\s*", text)):
            if count == HOLD_AFTER_WORDS:
                self.server.has_killed.wait(HOLD_S_MAX)
            time.sleep(WORD_S)
            self._send({"content": word})
        for index, (name, arguments) in enumerate(calls):
            function = {"name": name, "arguments": json.dumps(arguments)}
            call = {"index": index, "id": uuid4().hex, "type": "function", "function": function}
            self._send({"tool_calls": [call]})
        self._send({}, "tool_calls" if calls else "stop")
        self.wfile.write(b"data: [DONE]\n\n")

    def _send(self, delta: dict[str, Any], finish_reason: str | None = None) -> None:
        choice = {"index": 0, "delta": delta, "finish_reason": finish_reason}
        chunk = {"id": "stand-in", "object": "chat.completion.chunk", "created": 0, "model": ""}
        self.wfile.write(f"data: {json.dumps(chunk | {'choices': [choice]})}\n\n".encode())

    def log_message(self, format: str, *args: Any) -> None:
        """Keep the terminal for the chat."""
