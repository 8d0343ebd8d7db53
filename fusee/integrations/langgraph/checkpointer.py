"""The checkpointer of one step. It keeps only what its thread needs to go on (LG-1 to LG-4)."""

import threading
import uuid
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any, Final

import msgspec
from langgraph.checkpoint.base import (
    WRITES_IDX_MAP,
    BaseCheckpointSaver,
    ChannelVersions,
    Checkpoint,
    CheckpointMetadata,
    CheckpointTuple,
)
from langgraph.checkpoint.serde.types import ERROR, INTERRUPT, TASKS
from langgraph.errors import GraphRecursionError
lazy from langchain_core.runnables import RunnableConfig
lazy from langgraph.checkpoint.serde.base import SerializerProtocol

from fusee.base.run_rules import RunRules, call_at_level
from fusee.integrations.connection import run_inline
from fusee.integrations.langgraph.entries import (
    Entry,
    Head,
    decode_entry,
    head_of,
    values_of,
    writes_of,
)
from fusee.integrations.langgraph.nodes import (
    Graph,
    Graphs,
    edges_digest,
    inputs_digest,
    name_of,
    nodes_of_write,
    pending_nodes,
)
from fusee.integrations.langgraph.patches import HEAD, ROOT, Key, Place, Thread, value_key
from fusee.values.failure.decode import decode_failure
from fusee.values.failure.encode import encode_failure
lazy from fusee.integrations.langgraph.callbacks import Callbacks
lazy from fusee.integrations.langgraph.drain import Drain
lazy from fusee.integrations.langgraph.progress import Progress

NODES_STREAM: Final = "langgraph.nodes"
_HANDLED: Final = "__error_source_node__"
"""The write that marks the failure of a node which has an `error_handler`."""
_INPUT_TASK: Final = str(uuid.UUID(int=0))
"""The task under which LangGraph stores the writes of a `Command` that is a graph's input."""


_encode = msgspec.msgpack.encode


def _namespace_of(config: RunnableConfig) -> str:
    namespace: str = config.get("configurable", {}).get("checkpoint_ns", ROOT)
    return namespace


def _caller_of(config: RunnableConfig) -> str:
    """Return the namespace of the task that has called a graph, or `ROOT`."""
    namespace: str = config.get("metadata", {}).get("langgraph_checkpoint_ns", ROOT)
    return namespace


def _keeps_state(namespace: str) -> bool:
    """Return whether a namespace is that of a subgraph with `checkpointer=True`."""
    return namespace != ROOT and ":" not in namespace


def _restored(channel: str, value: Any) -> Any:
    """Return the value of a write, with an exception in place of a recorded failure."""
    return decode_failure(value) if channel == ERROR and type(value) is bytes else value


def _address(config: RunnableConfig, checkpoint_id: str) -> RunnableConfig:
    thread_id = config.get("configurable", {}).get("thread_id")
    place = {"thread_id": thread_id, "checkpoint_ns": _namespace_of(config)}
    return {"configurable": {**place, "checkpoint_id": checkpoint_id}}


class Checkpointer(BaseCheckpointSaver[int]):
    """Serves LangGraph from a thread in memory, and saves its changes. Any thread may call it.

    LangGraph may use shallow copies of it, so no attribute is assigned after its creation.
    """

    def __init__(
        self,
        serde: SerializerProtocol | None,
        graphs: Graphs,
        thread: Thread,
        progress: Progress,
        callbacks: Callbacks,
        drain: Drain,
        rules: RunRules,
    ) -> None:
        super().__init__(serde=serde)
        self._attempt = progress.attempt
        self._drain = drain
        self._rules = rules
        self._graphs = graphs
        self._thread = thread
        self._progress = progress
        self._callbacks = callbacks
        first = head_of(progress.initial, ROOT)
        self._first_step = (
            -1 if first is None else self.serde.loads_typed(first.body)[1]["step"] + 1
        )
        self._lock = threading.Lock()
        self._loop_thread = threading.get_ident()
        self._blocking: set[str] = set()
        """The namespaces of graphs that were called synchronously on the event loop."""
        self._unsaved: dict[str, list[Place]] = {}
        """The changes that wait for the next save in a namespace, or in one of its subgraphs."""
        self._callers: dict[str, str] = {}
        """For each subgraph that keeps its state, the namespace of the task that called it last."""
        self._input_writes: list[Place] = []
        """They wait for the next checkpoint, because until then a new call repeats the input."""
        self.allowed: set[tuple[str, ...]] = set()
        """The types that LangGraph's strict deserialization accepts for this graph."""

    def with_allowlist(
        self, extra_allowlist: Collection[tuple[str, ...]]
    ) -> BaseCheckpointSaver[int]:
        """See `BaseCheckpointSaver`."""
        self.allowed.update(extra_allowlist)
        return super().with_allowlist(extra_allowlist)

    # ------------------------------------------------------------ resuming

    def show_due_nodes(self) -> None:
        """Tell readers at which nodes the thread goes on."""
        for namespace in sorted(self._thread):
            if head := head_of(self._thread, namespace):
                self._show(namespace, head.due)

    def _show(self, namespace: str, nodes: Sequence[str]) -> None:
        if nodes:
            names = [name_of(namespace, node) for node in nodes]
            self._attempt.write_item(NODES_STREAM, msgspec.json.encode(names))

    # ------------------------------------------------------------ reading

    def get_tuple(self, config: RunnableConfig) -> CheckpointTuple | None:
        """See `BaseCheckpointSaver`."""
        if threading.get_ident() == self._loop_thread:
            self._blocking.add(_namespace_of(config))
        return self._get(config)

    async def aget_tuple(self, config: RunnableConfig) -> CheckpointTuple | None:
        """See `BaseCheckpointSaver`."""
        return self._get(config)

    def _get(self, config: RunnableConfig) -> CheckpointTuple | None:
        namespace, loads = _namespace_of(config), self.serde.loads_typed
        with self._lock:
            head = head_of(self._thread, namespace)
            wanted = config.get("configurable", {}).get("checkpoint_id")
            if head is None or (wanted and wanted != head.id):
                return None
            checkpoint, metadata = loads(head.body)
            checkpoint["channel_values"] = values_of(self._thread, namespace, head, self.serde)
            writes = [
                (key, entry)
                for key, entry in writes_of(self._thread, namespace)
                if key[0] == head.id
            ]
        return CheckpointTuple(
            _address(config, head.id),
            checkpoint,
            metadata,
            _address(config, head.parent_id) if head.parent_id else None,
            [(key[1], key[3], _restored(key[3], loads(entry.value))) for key, entry in writes],
        )

    def get_delta_channel_history(
        self, *, config: RunnableConfig, channels: Sequence[str]
    ) -> Mapping[str, Any]:
        """See `BaseCheckpointSaver`."""
        namespace, loads = _namespace_of(config), self.serde.loads_typed
        histories: dict[str, Any] = {channel: {"writes": []} for channel in channels}
        with self._lock:
            if head := head_of(self._thread, namespace):
                for channel in channels:
                    if seed := self._thread[namespace].get(value_key(channel)):
                        histories[channel]["seed"] = loads(decode_entry(seed).value)
                for (checkpoint_id, task_id, _, channel), entry in writes_of(
                    self._thread, namespace
                ):
                    if checkpoint_id < head.id and channel in histories:
                        histories[channel]["writes"].append((task_id, channel, loads(entry.value)))
        return histories

    async def aget_delta_channel_history(
        self, *, config: RunnableConfig, channels: Sequence[str]
    ) -> Mapping[str, Any]:
        """See `BaseCheckpointSaver`."""
        return self.get_delta_channel_history(config=config, channels=channels)

    # ------------------------------------------------------------ writing

    def put(
        self,
        config: RunnableConfig,
        checkpoint: Checkpoint,
        metadata: CheckpointMetadata,
        new_versions: ChannelVersions,
    ) -> RunnableConfig:
        """See `BaseCheckpointSaver`."""
        self._put(config, checkpoint, metadata)
        run_inline(self._commit(config, is_async=False))
        return _address(config, checkpoint["id"])

    async def aput(
        self,
        config: RunnableConfig,
        checkpoint: Checkpoint,
        metadata: CheckpointMetadata,
        new_versions: ChannelVersions,
    ) -> RunnableConfig:
        """See `BaseCheckpointSaver`."""
        may_go_on = self._put(config, checkpoint, metadata)
        await self._commit(config, is_async=True)
        if may_go_on and metadata.get("source") == "loop":
            await self._drain.pause_if_draining(_caller_of(config))
        return _address(config, checkpoint["id"])

    async def _commit(self, config: RunnableConfig, *, is_async: bool) -> None:
        """Wait for the commit, unless the event loop that would make it waits for this graph."""
        namespace = f"{_namespace_of(config)}|"
        if not any(namespace.startswith(f"{outer}|") for outer in tuple(self._blocking)):
            await self._attempt.commit_items(is_async=is_async)

    def _put(
        self,
        config: RunnableConfig,
        checkpoint: Checkpoint,
        metadata: Mapping[str, Any],
    ) -> bool:
        """Take a checkpoint, and return whether further nodes may follow it."""
        namespace, values = _namespace_of(config), checkpoint["channel_values"]
        if namespace == ROOT:
            self._check_limit(config, metadata["step"])
        graph, dumps = self._graphs.at(namespace), self.serde.dumps_typed
        due, waiting = pending_nodes(graph, checkpoint) if graph else ([], [])
        rebuilt = [c for c in metadata.get("counters_since_delta_snapshot", ()) if c not in values]
        body = dumps([{**checkpoint, "channel_values": {}}, metadata])
        parent_id = config.get("configurable", {}).get("checkpoint_id")
        outer = list(metadata.get("parents", ()))
        digests = (edges_digest(graph, due), inputs_digest(graph, due)) if graph else (0, 0)
        sent = [send.node for send in values.get(TASKS, ())]
        repeats = len(sent) - len(set(sent))
        head = Head(
            checkpoint["id"], parent_id, body, outer, rebuilt, due, waiting, *digests, repeats
        )
        with self._lock:
            entries = self._thread.setdefault(namespace, {})
            # All values, because a node may have changed one in place, without a new version.
            changed = {value_key(name): _encode(Entry(dumps(one))) for name, one in values.items()}
            changed[HEAD] = _encode(head)
            outdated = [key for key in entries if _is_outdated(key, head, values)]
            entries.update(changed)
            for key in outdated:
                del entries[key]
            unsaved = self._unsaved.setdefault(namespace, [])
            unsaved += [(namespace, key) for key in (*changed, *outdated)]
            if _keeps_state(namespace):
                self._callers[namespace] = _caller_of(config)
            if namespace == ROOT:
                unsaved += self._input_writes
                self._input_writes.clear()
                if metadata.get("source") == "loop":
                    unsaved += self._drop_subgraphs(":")
            if self._can_resume_at_once(graph):
                self._save(namespace, head, [])
            self._show(namespace, due)
        self._attempt.heartbeat()
        return graph is None or bool(due)

    def _check_limit(self, config: RunnableConfig, step: int) -> None:
        """Raise where LangGraph would, had no attempt of the step come before this one (LG-9)."""
        limit = config.get("recursion_limit")
        if limit is not None and step > self._first_step + limit:
            raise GraphRecursionError(
                f"the graph has reached its recursion_limit of {limit} without a stop condition"
            )

    def _can_resume_at_once(self, graph: Graph | None) -> bool:
        """Return whether a graph may resume at a checkpoint none of whose tasks has begun (LG-4).

        LangGraph would pass a breakpoint there. And a subgraph that keeps its state between calls
        would resume its previous call, instead of taking its new input.
        """
        if graph is None or graph.interrupt_before_nodes or graph.interrupt_after_nodes:
            return False
        return not any(map(_keeps_state, self._thread))

    def _save(self, namespace: str, head: Head, places: list[Place], text: str = "") -> None:
        """Save entries together with the checkpoints that they build on."""
        earlier = [one for name in (*head.outer, namespace) for one in self._unsaved.pop(name, ())]
        self._progress.save(self._thread, [*earlier, *places], text)

    def put_writes(
        self,
        config: RunnableConfig,
        writes: Sequence[tuple[str, Any]],
        task_id: str,
        task_path: str = "",
    ) -> None:
        """See `BaseCheckpointSaver`."""
        if self._put_writes(config, writes, task_id, task_path):
            run_inline(self._commit(config, is_async=False))

    async def aput_writes(
        self,
        config: RunnableConfig,
        writes: Sequence[tuple[str, Any]],
        task_id: str,
        task_path: str = "",
    ) -> None:
        """See `BaseCheckpointSaver`."""
        if self._put_writes(config, writes, task_id, task_path):
            await self._commit(config, is_async=True)

    def _put_writes(
        self,
        config: RunnableConfig,
        writes: Sequence[tuple[str, Any]],
        task_id: str,
        task_path: str,
    ) -> bool:
        """Take a task's writes. Return True if an error handler follows, before any checkpoint."""
        is_handled = any(channel == _HANDLED for channel, _ in writes)
        namespace, checkpoint_id = _namespace_of(config), config["configurable"]["checkpoint_id"]  # pyright: ignore[reportTypedDictNotRequiredAccess]
        graph = self._graphs.at(namespace)
        changed: dict[Key, bytes] = {}
        for index, (channel, value) in enumerate(writes):
            starts = nodes_of_write(graph, channel, value) if graph else []
            key = (checkpoint_id, task_id, WRITES_IDX_MAP.get(channel, index), channel)
            stored = self._recorded(value) if is_handled and channel == ERROR else value
            changed[key] = _encode(Entry(self.serde.dumps_typed(stored), task_path, starts))
        places = [(namespace, key) for key in changed]
        with self._lock:
            self._thread.setdefault(namespace, {}).update(changed)
            if not is_handled and any(channel in (INTERRUPT, ERROR) for channel, _ in writes):
                return False  # LG-3
            if task_id == _INPUT_TASK:
                self._input_writes.extend(places)
            elif (head := head_of(self._thread, namespace)) is None or head.id < checkpoint_id:
                self._unsaved.setdefault(namespace, []).extend(places)  # They have overtaken it.
            else:
                places += self._drop_subgraphs(f":{task_id}")
                for inner, caller in self._callers.items():
                    places += self._unsaved.pop(inner, ()) if task_id in caller else ()
                self._save(namespace, head, places, self._callbacks.take_text(task_id))
        return is_handled

    def _recorded(self, error: BaseException) -> bytes | BaseException:
        """Return what to store for a handler. LangGraph's serializer keeps only the `repr`."""
        if not self._rules.stores_exact_graph_outputs:
            return error
        return call_at_level(self._rules.level, encode_failure, error)

    def _drop_subgraphs(self, part: str) -> Iterator[Place]:
        """Drop the namespaces of tasks that have finished, and yield the places that they had."""
        for namespace in [namespace for namespace in self._thread if part in namespace]:
            self._blocking.discard(namespace)
            yield from self._unsaved.pop(namespace, ())
            yield from ((namespace, key) for key in self._thread.pop(namespace))


def _is_outdated(key: Key, head: Head, values: Mapping[str, Any]) -> bool:
    """Return whether a new checkpoint replaces a write or a value."""
    checkpoint_id, _, _, channel = key
    if channel in head.rebuilt:
        return False
    if checkpoint_id:
        return checkpoint_id < head.id
    return key == value_key(channel) and channel not in values
