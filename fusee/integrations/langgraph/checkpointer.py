"""The checkpointer of one step. It keeps only what its thread needs to go on (LG-1 to LG-4)."""

from __future__ import annotations

import threading
import uuid
from typing import TYPE_CHECKING, Any, Final

import msgspec
from langgraph.checkpoint.base import WRITES_IDX_MAP, BaseCheckpointSaver, CheckpointTuple
from langgraph.checkpoint.serde.types import ERROR, INTERRUPT

from fusee.integrations.connection import run_inline
from fusee.integrations.langgraph.nodes import name_of, nodes_of_write, pending_nodes
from fusee.integrations.langgraph.patches import HEAD, ROOT, value_key

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping, Sequence

    from langchain_core.runnables import RunnableConfig
    from langgraph.checkpoint.base import ChannelVersions, Checkpoint, CheckpointMetadata
    from langgraph.checkpoint.serde.base import SerializerProtocol

    from fusee.integrations.langgraph.callbacks import Callbacks
    from fusee.integrations.langgraph.drain import Drain
    from fusee.integrations.langgraph.nodes import Graph, Graphs
    from fusee.integrations.langgraph.patches import Key, Place, Thread
    from fusee.integrations.langgraph.progress import Progress

NODES_STREAM: Final = "langgraph.nodes"
_INPUT_TASK: Final = str(uuid.UUID(int=0))
"""The task under which LangGraph stores the writes of a `Command` that is a graph's input."""


class Head(msgspec.Struct, frozen=True, array_like=True):
    """The newest checkpoint of a namespace. It is part of the stored format."""

    id: str
    parent_id: str | None
    body: tuple[str, bytes]
    """The checkpoint without its values, and its metadata."""
    outer: list[str]
    """The namespaces of the graphs that have called this one."""
    rebuilt: list[str]
    """The channels that LangGraph rebuilds from an earlier value and the writes since."""
    due: list[str]
    waiting: list[str]


class Entry(msgspec.Struct, frozen=True, array_like=True):
    """A channel's value or a task's write. It is part of the stored format."""

    value: tuple[str, bytes]
    task_path: str = ""
    starts: list[str] = []


_encode = msgspec.msgpack.encode
_decode_head = msgspec.msgpack.Decoder(Head).decode
_decode_entry = msgspec.msgpack.Decoder(Entry).decode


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
    ) -> None:
        super().__init__(serde=serde)
        self._attempt = progress.attempt
        self._drain = drain
        self._graphs = graphs
        self._thread = thread
        self._progress = progress
        self._callbacks = callbacks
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

    def missing_nodes(self) -> list[str]:
        """Return the nodes that the thread needs and its graphs lack. LangGraph would skip them."""
        missing: set[str] = set()
        for namespace in self._thread:
            if (head := self._head(namespace)) and (graph := self._graphs.at(namespace)):
                writes = [entry for key, entry in self._writes(namespace) if key[0] == head.id]
                needed = {*head.due, *head.waiting, *(n for one in writes for n in one.starts)}
                missing.update(name_of(namespace, node) for node in needed - graph.nodes.keys())
        return sorted(missing)

    def show_due_nodes(self) -> None:
        """Tell readers at which nodes the thread goes on."""
        for namespace in sorted(self._thread):
            if head := self._head(namespace):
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
            head = self._head(namespace)
            wanted = config.get("configurable", {}).get("checkpoint_id")
            if head is None or (wanted and wanted != head.id):
                return None
            checkpoint, metadata = loads(head.body)
            checkpoint["channel_values"] = {
                key[3]: loads(_decode_entry(data).value)
                for key, data in self._thread[namespace].items()
                if key == value_key(key[3]) and key[3] not in head.rebuilt
            }
            writes = [(key, entry) for key, entry in self._writes(namespace) if key[0] == head.id]
        return CheckpointTuple(
            _address(config, head.id),
            checkpoint,
            metadata,
            _address(config, head.parent_id) if head.parent_id else None,
            [(key[1], key[3], loads(entry.value)) for key, entry in writes],
        )

    def get_delta_channel_history(
        self, *, config: RunnableConfig, channels: Sequence[str]
    ) -> Mapping[str, Any]:
        """See `BaseCheckpointSaver`."""
        namespace, loads = _namespace_of(config), self.serde.loads_typed
        histories: dict[str, Any] = {channel: {"writes": []} for channel in channels}
        with self._lock:
            if head := self._head(namespace):
                for channel in channels:
                    if seed := self._thread[namespace].get(value_key(channel)):
                        histories[channel]["seed"] = loads(_decode_entry(seed).value)
                for (checkpoint_id, task_id, _, channel), entry in self._writes(namespace):
                    if checkpoint_id < head.id and channel in histories:
                        histories[channel]["writes"].append((task_id, channel, loads(entry.value)))
        return histories

    async def aget_delta_channel_history(
        self, *, config: RunnableConfig, channels: Sequence[str]
    ) -> Mapping[str, Any]:
        """See `BaseCheckpointSaver`."""
        return self.get_delta_channel_history(config=config, channels=channels)

    def _head(self, namespace: str) -> Head | None:
        data = self._thread.get(namespace, {}).get(HEAD)
        return _decode_head(data) if data else None

    def _writes(self, namespace: str) -> Sequence[tuple[Key, Entry]]:
        """Return the writes of a namespace in the order in which LangGraph applies them."""
        entries = self._thread[namespace].items()
        writes = [(key, _decode_entry(data)) for key, data in entries if key[0]]
        return sorted(writes, key=lambda write: (write[0][0], write[1].task_path, write[0]))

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
        graph, dumps = self._graphs.at(namespace), self.serde.dumps_typed
        due, waiting = pending_nodes(graph, checkpoint) if graph else ([], [])
        rebuilt = [c for c in metadata.get("counters_since_delta_snapshot", ()) if c not in values]
        body = dumps([{**checkpoint, "channel_values": {}}, metadata])
        parent_id = config.get("configurable", {}).get("checkpoint_id")
        outer = list(metadata.get("parents", ()))
        head = Head(checkpoint["id"], parent_id, body, outer, rebuilt, due, waiting)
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
        """See `BaseCheckpointSaver`. The next checkpoint waits for their commit."""
        namespace, checkpoint_id = _namespace_of(config), config["configurable"]["checkpoint_id"]  # pyright: ignore[reportTypedDictNotRequiredAccess]
        graph = self._graphs.at(namespace)
        changed: dict[Key, bytes] = {}
        for index, (channel, value) in enumerate(writes):
            starts = nodes_of_write(graph, channel, value) if graph else []
            key = (checkpoint_id, task_id, WRITES_IDX_MAP.get(channel, index), channel)
            changed[key] = _encode(Entry(self.serde.dumps_typed(value), task_path, starts))
        places = [(namespace, key) for key in changed]
        with self._lock:
            self._thread.setdefault(namespace, {}).update(changed)
            if any(channel in (INTERRUPT, ERROR) for channel, _ in writes):  # LG-3
                return
            if task_id == _INPUT_TASK:
                self._input_writes.extend(places)
            elif (head := self._head(namespace)) is None or head.id < checkpoint_id:
                self._unsaved.setdefault(namespace, []).extend(places)  # They have overtaken it.
            else:
                places += self._drop_subgraphs(f":{task_id}")
                for inner, caller in self._callers.items():
                    places += self._unsaved.pop(inner, ()) if task_id in caller else ()
                self._save(namespace, head, places, self._callbacks.take_text(task_id))

    async def aput_writes(
        self,
        config: RunnableConfig,
        writes: Sequence[tuple[str, Any]],
        task_id: str,
        task_path: str = "",
    ) -> None:
        """See `BaseCheckpointSaver`."""
        self.put_writes(config, writes, task_id, task_path)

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
