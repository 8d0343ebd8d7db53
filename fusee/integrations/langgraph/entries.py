"""The checkpoints, values and writes in a thread's table."""

from typing import Any

import msgspec
lazy from langgraph.checkpoint.serde.base import SerializerProtocol

from fusee.integrations.langgraph.patches import HEAD, Key, Thread, value_key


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
    edges: int = 0
    """See `edges_digest`, for the due nodes. 0 if it is unknown."""
    inputs: int = 0
    """See `inputs_digest`, likewise."""
    repeats: int = 0
    """How many more tasks than nodes are due, because a `Send` may repeat a node."""


class Entry(msgspec.Struct, frozen=True, array_like=True):
    """A channel's value or a task's write. It is part of the stored format."""

    value: tuple[str, bytes]
    task_path: str = ""
    starts: list[str] = []


_decode_head = msgspec.msgpack.Decoder(Head).decode
decode_entry = msgspec.msgpack.Decoder(Entry).decode


def head_of(thread: Thread, namespace: str) -> Head | None:
    """Return the newest checkpoint of a namespace, if it has one."""
    data = thread.get(namespace, {}).get(HEAD)
    return _decode_head(data) if data else None


def writes_of(thread: Thread, namespace: str) -> list[tuple[Key, Entry]]:
    """Return the writes of a namespace in the order in which LangGraph applies them."""
    writes = [(key, decode_entry(data)) for key, data in thread[namespace].items() if key[0]]
    return sorted(writes, key=lambda write: (write[0][0], write[1].task_path, write[0]))


def values_of(
    thread: Thread, namespace: str, head: Head, serde: SerializerProtocol
) -> dict[str, Any]:
    """Return the values of a checkpoint's channels, except those that LangGraph rebuilds."""
    return {
        key[3]: serde.loads_typed(decode_entry(data).value)
        for key, data in thread[namespace].items()
        if key == value_key(key[3]) and key[3] not in head.rebuilt
    }
