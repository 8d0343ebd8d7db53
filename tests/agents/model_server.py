"""A scripted OpenAI-compatible server on loopback: chat completions and the Responses API.

    with ModelServer(turns(Reply(calls=[("weather", {"city": "Oslo"})]), Reply("It rains."))) as s:
        client = openai.AsyncOpenAI(base_url=s.url, api_key="dummy")

A script is a function from a `Request` to an answer. `turns` chooses the answer by the
conversation, so a request that is repeated after a kill gets the same one. `server.faults` holds
answers that come first, whatever the script says. Each call of a tool gets a new ID, as from a real
model, so an answer that is lost differs from its replacement.
"""

import json
import re
import socket
import threading
from collections import deque
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

INPUT_TOKENS, OUTPUT_TOKENS = 10, 5
"""The usage that every answer reports."""

HANG_SECONDS = 120


@dataclass
class Reply:
    """An answer of the model. A streamed text comes word by word."""

    text: str = ""
    calls: Sequence[tuple[str, dict]] = ()
    break_after: int | None = None
    """Drop the connection after this many words. An answer that is not streamed is cut in half."""
    is_incomplete: bool = False
    """Whether the model has reached its limit of tokens."""
    pause_after: int | None = None
    """After this many words, set `paused` and wait for `resume`."""
    paused: threading.Event = field(default_factory=threading.Event)
    resume: threading.Event = field(default_factory=threading.Event)

    @property
    def words(self):
        return re.findall(r"\S+\s*", self.text)


@dataclass
class Refusal:
    """An HTTP error, by default a rate limit."""

    status: int = 429
    retry_after: str | None = None
    message: str = "Rate limit reached"
    code: str | None = None
    headers: dict[str, str] = field(default_factory=dict)


@dataclass
class Request:
    """A request of either API."""

    path: str
    body: dict

    @property
    def is_chat(self):
        return self.path.endswith("/chat/completions")

    @property
    def items(self):
        items = self.body["messages" if self.is_chat else "input"]
        return [{"role": "user", "content": items}] if isinstance(items, str) else items

    @property
    def turn(self):
        """The number of the model's answers in the conversation."""
        by_model = [
            item.get("role") == "assistant" or item.get("type") == "function_call"
            for item in self.items
        ]
        return sum(now and not before for before, now in zip([False, *by_model], by_model))  # noqa: B905

    @property
    def instructions(self):
        system = [_text(i["content"]) for i in self.items if i.get("role") == "system"]
        return self.body.get("instructions") or "\n".join(system)

    @property
    def prompts(self):
        return [_text(item["content"]) for item in self.items if item.get("role") == "user"]

    @property
    def results(self):
        """What the tools returned, in the order of the conversation."""
        if self.is_chat:
            return [_text(item["content"]) for item in self.items if item["role"] == "tool"]
        return [_text(i["output"]) for i in self.items if i.get("type") == "function_call_output"]

    @property
    def tools(self):
        return [tool.get("function", tool).get("name") for tool in self.body.get("tools") or ()]


def turns(*answers):
    """Return a script that gives the n-th answer in turn n. An answer can be a script itself."""

    def script(request):
        answer = answers[request.turn]
        return answer(request) if callable(answer) else answer

    return script


class ModelServer:
    """The server, as a context manager. `requests` lists every request that it has received.

    The IDs in its answers count from `first_number`.
    """

    def __init__(self, script, first_number=1):
        self._first_number = first_number
        self.script = script
        self.faults = deque()
        self.requests = []
        self._replies = []
        self._lock = threading.Lock()
        self._server = _Server(("127.0.0.1", 0), _Handler)
        self._server.model = self
        self._server.connections = []
        self.url = f"http://127.0.0.1:{self._server.server_port}/v1"
        self._thread = threading.Thread(target=self._server.serve_forever, args=(0.01,))

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, *error):
        for reply in self._replies:
            reply.resume.set()
        self._server.shutdown()
        self._thread.join()
        # A client that was cancelled while it connected leaves a handler waiting for its request.
        for connection in self._server.connections:
            with suppress(OSError):
                connection.shutdown(socket.SHUT_RD)
        self._server.server_close()

    def answer(self, request):
        """Count the request, and return its number and its answer."""
        with self._lock:
            number = self._first_number + len(self.requests)
            self.requests.append(request)
            answer = self.faults.popleft() if self.faults else None
        try:
            answer = answer or self.script(request)
        except Exception as error:
            answer = Refusal(400, message=f"the script failed in turn {request.turn}: {error!r}")
        if isinstance(answer, Reply):
            self._replies.append(answer)
        return number, answer


class _Server(ThreadingHTTPServer):
    daemon_threads = False
    request_queue_size = 128

    def process_request(self, request, client_address):
        self.connections.append(request)
        super().process_request(request, client_address)


class _Handler(BaseHTTPRequestHandler):
    """Answers one request and closes the connection, so that clients keep no idle sockets."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    timeout = HANG_SECONDS

    def log_message(self, format, *args):
        pass

    def handle(self):
        with suppress(ConnectionError):  # The client was cancelled or killed.
            super().handle()

    def do_POST(self):
        size = int(self.headers["Content-Length"])
        body = self.rfile.read(size)
        if len(body) < size:
            return
        request = Request(self.path, json.loads(body))
        number, answer = self.server.model.answer(request)
        if isinstance(answer, Refusal):
            self._refuse(answer)
        elif request.body.get("stream"):
            events = _chat_chunks if request.is_chat else _response_events
            self._stream(answer, events(request, answer, number))
        else:
            whole = _chat_completion if request.is_chat else _response
            _pause(answer, answer.pause_after)
            self._json(200, whole(request, answer, number), cut=answer.break_after is not None)

    def _refuse(self, refusal):
        headers = dict(refusal.headers)
        if refusal.retry_after is not None:
            headers["Retry-After"] = refusal.retry_after
        error = {"message": refusal.message, "type": "error", "code": refusal.code, "param": None}
        self._json(refusal.status, {"error": error}, headers)

    def _json(self, status, value, headers=None, cut=False):
        body = json.dumps(value).encode()
        self._head(status, "application/json", {"Content-Length": len(body), **(headers or {})})
        self.wfile.write(body[: len(body) // 2] if cut else body)

    def _stream(self, reply, events):
        self._head(200, "text/event-stream", {"Transfer-Encoding": "chunked"})
        words = 0
        for event, is_word in events:
            if is_word:
                _pause(reply, words)
                if words == reply.break_after:
                    return
                words += 1
            name = f"event: {event['type']}\n" if "type" in event else ""
            self._chunk(f"{name}data: {json.dumps(event)}\n\n".encode())
        if reply.break_after is None:
            self._chunk(b"data: [DONE]\n\n")
            self._chunk(b"")

    def _head(self, status, content_type, headers):
        self.send_response(status)
        for name, value in {"Content-Type": content_type, "Connection": "close", **headers}.items():
            self.send_header(name, str(value))
        self.end_headers()

    def _chunk(self, data):
        self.wfile.write(b"%x\r\n%s\r\n" % (len(data), data))


def _pause(reply, words):
    if reply.pause_after is not None and words == reply.pause_after:
        reply.paused.set()
        reply.resume.wait(HANG_SECONDS)


def _text(content):
    return content if isinstance(content, str) else "".join(p.get("text", "") for p in content)


def _calls(reply, number):
    for index, (name, arguments) in enumerate(reply.calls):
        yield f"call_{number}_{index}", {"name": name, "arguments": json.dumps(arguments)}


def _chat_completion(request, reply, number):
    message = {"role": "assistant", "content": reply.text or None}
    if reply.calls:
        message["tool_calls"] = [
            {"id": call_id, "type": "function", "function": function}
            for call_id, function in _calls(reply, number)
        ]
    reason = "length" if reply.is_incomplete else "tool_calls" if reply.calls else "stop"
    return {
        "id": f"chatcmpl-{number}",
        "object": "chat.completion",
        "created": 1_700_000_000,
        "model": request.body["model"],
        "choices": [{"index": 0, "message": message, "finish_reason": reason}],
        "usage": {
            "prompt_tokens": INPUT_TOKENS,
            "completion_tokens": OUTPUT_TOKENS,
            "total_tokens": INPUT_TOKENS + OUTPUT_TOKENS,
        },
    }


def _chat_chunks(request, reply, number):
    whole = _chat_completion(request, reply, number)
    (choice,) = whole["choices"]
    common = {**whole, "object": "chat.completion.chunk", "usage": None}

    def chunk(delta, reason=None):
        return {**common, "choices": [{"index": 0, "delta": delta, "finish_reason": reason}]}

    yield chunk({"role": "assistant"}), False
    for word in reply.words:
        yield chunk({"content": word}), True
    for index, call in enumerate(choice["message"].get("tool_calls", ())):
        yield chunk({"tool_calls": [{"index": index, **call}]}), False
    if reply.break_after is None:
        yield chunk({}, choice["finish_reason"]), False
        if (request.body.get("stream_options") or {}).get("include_usage"):
            yield {**common, "choices": [], "usage": whole["usage"]}, False


def _response(request, reply, number):
    output = [
        {"type": "function_call", "id": f"fc_{call_id}", "call_id": call_id, **function}
        for call_id, function in _calls(reply, number)
    ]
    if reply.text:
        part = {"type": "output_text", "text": reply.text, "annotations": []}
        message = {"type": "message", "id": f"msg_{number}", "role": "assistant", "content": [part]}
        output.insert(0, message)
    return {
        "id": f"resp_{number}",
        "object": "response",
        "created_at": 1_700_000_000,
        "model": request.body["model"],
        "status": "incomplete" if reply.is_incomplete else "completed",
        "output": [{**item, "status": "completed"} for item in output],
        "parallel_tool_calls": True,
        "tool_choice": "auto",
        "tools": [],
        "usage": {
            "input_tokens": INPUT_TOKENS,
            "input_tokens_details": {"cached_tokens": 0, "cache_write_tokens": 0},
            "output_tokens": OUTPUT_TOKENS,
            "output_tokens_details": {"reasoning_tokens": 0},
            "total_tokens": INPUT_TOKENS + OUTPUT_TOKENS,
        },
    }


def _response_events(request, reply, number):
    whole = _response(request, reply, number)
    begun = {**whole, "status": "in_progress", "output": [], "usage": None}
    events = [("created", {"response": begun})]
    for index, item in enumerate(whole["output"]):
        place = {"output_index": index, "item_id": item["id"]}
        empty = {"content": []} if item["type"] == "message" else {"arguments": ""}
        added = {**item, **empty, "status": "in_progress"}
        events.append(("output_item.added", {"output_index": index, "item": added}))
        if item["type"] == "message":
            (part,) = item["content"]
            place["content_index"] = 0
            events.append(("content_part.added", {**place, "part": {**part, "text": ""}}))
            for word in reply.words:
                events.append(("output_text.delta", {**place, "delta": word, "logprobs": []}))
            events.append(("output_text.done", {**place, "text": reply.text, "logprobs": []}))
            events.append(("content_part.done", {**place, "part": part}))
        else:
            events.append(("function_call_arguments.delta", {**place, "delta": item["arguments"]}))
            done = {**place, "name": item["name"], "arguments": item["arguments"]}
            events.append(("function_call_arguments.done", done))
        events.append(("output_item.done", {"output_index": index, "item": item}))
    if reply.break_after is None:
        events.append((whole["status"], {"response": whole}))
    for sequence, (kind, fields) in enumerate(events):
        event = {"type": f"response.{kind}", "sequence_number": sequence, **fields}
        yield event, kind == "output_text.delta"
