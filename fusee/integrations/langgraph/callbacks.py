"""Follow the calls inside a graph: stream the text of its models, and give its tasks their keys."""

import threading
from collections.abc import Mapping
from contextvars import ContextVar
from typing import Any, NamedTuple
lazy from uuid import UUID

from langchain_core.callbacks import BaseCallbackHandler
from langgraph.config import get_config
from langgraph.constants import TAG_NOSTREAM
lazy from langchain_core.outputs import LLMResult

from fusee.base.checksum import hash128
from fusee.integrations.langgraph.nodes import path_of
lazy from fusee.executor.attempt import Attempt
lazy from fusee.sdk.streams import Stream

CURRENT: ContextVar[Callbacks] = ContextVar("fusee_graph_callbacks")
_TEXT_CHARS_MAX = 100_000
"""A longer text is written as several items, each of which fits even if JSON escapes all of it."""


class _Call(NamedTuple):
    """Where a node, a tool or another runnable is called."""

    namespace: str = ""
    address: tuple[object, ...] = ()
    """The tasks and tool calls that lead to it, without IDs that a crash may change (LG-5)."""


def idempotency_key() -> str:
    """Return the idempotency key of the tool call or the node that calls this function.

    Each call of a tool, and each visit of a node, has its own key. A crash, a retry and an
    interrupt do not change it. `fusee.current_step().key` is that of the whole graph's step.

    Raises:
        RuntimeError: Outside a graph that `run_graph` runs.
    """
    if (callbacks := CURRENT.get(None)) is None:
        raise RuntimeError("idempotency_key() works only in a graph that run_graph() runs")
    config = get_config()
    run_id = getattr(config.get("callbacks"), "parent_run_id", None)
    return callbacks.key_of(run_id, config.get("metadata"))


class Callbacks(BaseCallbackHandler):
    """The callback handler of one step. LangChain calls it in the thread of each event."""

    run_inline = True
    raise_error = True

    def __init__(self, attempt: Attempt, key_prefix: str, tokens: Stream[str] | None) -> None:
        self._attempt = attempt
        self._key_prefix = key_prefix
        self._tokens = tokens
        self._calls: dict[UUID | None, _Call] = {}
        self._answers: dict[UUID, list[str]] = {}
        """The tokens of each running request to a model."""
        self._texts: list[tuple[str, list[str]]] = []
        """The namespace and the tokens of each request whose task has not finished."""
        self._lock = threading.Lock()

    # ------------------------------------------------------------ keys

    def key_of(self, run_id: UUID | None, metadata: Mapping[str, Any] | None) -> str:
        """Return the idempotency key of the code that runs in a runnable."""
        address = self._call_in(run_id, metadata).address
        return f"{self._key_prefix}/{hash128(repr(address).encode())[:8].hex()}"

    def running_tasks(self) -> set[str]:
        """Return the namespace of each task that has begun and not ended."""
        return {call.namespace for call in list(self._calls.values())}

    def _call_in(self, parent_id: UUID | None, metadata: Mapping[str, Any] | None) -> _Call:
        parent = self._calls.get(parent_id, _Call())
        namespace = metadata.get("langgraph_checkpoint_ns") if metadata else None
        if not metadata or not namespace or namespace == parent.namespace:
            return parent
        task = path_of(namespace), metadata["langgraph_step"], metadata["langgraph_path"]
        return _Call(namespace, (*parent.address, task))

    def on_chain_start(self, *_: Any, run_id: UUID, **event: Any) -> None:
        """Note where a node or another runnable is called."""
        self._calls[run_id] = self._call_in(event.get("parent_run_id"), event.get("metadata"))

    def on_tool_start(self, *_: Any, run_id: UUID, **event: Any) -> None:
        """Note where a tool is called. One node may make several calls for its model."""
        call = self._call_in(event.get("parent_run_id"), event.get("metadata"))
        self._calls[run_id] = _Call(call.namespace, (*call.address, event.get("tool_call_id")))

    def _on_end(self, *_: Any, run_id: UUID, **__: Any) -> None:
        self._calls.pop(run_id, None)
        self._answers.pop(run_id, None)

    on_chain_end = on_chain_error = on_tool_end = on_tool_error = on_llm_error = _on_end

    # ------------------------------------------------------------ tokens

    def on_chat_model_start(self, *_: Any, run_id: UUID, **event: Any) -> None:
        """Begin to stream an answer, unless its model has the tag "nostream"."""
        if self._tokens is not None and TAG_NOSTREAM not in (event.get("tags") or ()):
            call = self._call_in(event.get("parent_run_id"), event.get("metadata"))
            with self._lock:
                self._texts.append((call.namespace, self._answers.setdefault(run_id, [])))

    def on_llm_new_token(self, *_: Any, run_id: UUID, chunk: Any = None, **__: Any) -> None:
        """Stream the text of a chunk."""
        if (answer := self._answers.get(run_id)) is not None and chunk is not None:
            answer.append(self.write(str(chunk.message.text)))

    def on_llm_end(self, response: LLMResult, *, run_id: UUID, **_: Any) -> None:
        """Stream the whole text of a model that has sent no chunks, or whose cache has answered."""
        answer = self._answers.pop(run_id, None)
        if answer is not None and not answer and response.generations and response.generations[0]:
            answer.append(self.write(str(response.generations[0][0].text)))

    def write(self, text: str) -> str:
        """Write a text to the stream of tokens, and return it."""
        if (tokens := self._tokens) is not None:
            for start in range(0, len(text), _TEXT_CHARS_MAX):
                payload = tokens.codec.encode(text[start : start + _TEXT_CHARS_MAX])
                self._attempt.write_item(tokens.name, payload)
        return text

    def take_text(self, task_id: str) -> str:
        """Return what a finished task has streamed, apart from its own finished tasks."""
        with self._lock:
            taken = ["".join(tokens) for namespace, tokens in self._texts if task_id in namespace]
            self._texts = [text for text in self._texts if task_id not in text[0]]
        return "".join(taken)
