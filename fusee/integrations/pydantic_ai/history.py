"""Copies of a conversation for its steps, and its JSON, both kept from one turn to the next.

Every step gets the whole conversation. Checking that a message is unchanged costs a fraction of
copying or serializing it again.
"""

import copy
from collections.abc import Callable
from functools import cached_property
from typing import Any

from pydantic_core import to_json
lazy from pydantic_ai.messages import ModelMessage

from fusee.integrations.pydantic_ai.values import dump_message

_class_of: Callable[[object], type] = type


def _is_part(value: object) -> bool:
    """Whether a value is one of Pydantic AI's data classes. Other objects may refuse a copy."""
    cls = type(value)
    return cls.__module__.startswith("pydantic_ai.") and hasattr(cls, "__dataclass_fields__")


def _copy_data(value: Any) -> Any:
    cls = _class_of(value)
    if cls is list:
        return [_copy_data(item) for item in value]
    if cls is dict:
        return {key: _copy_data(item) for key, item in value.items()}
    if value is None or cls is str or not _is_part(value):
        return value
    twin = copy.copy(value)
    getattr(twin, "__dict__", {}).update(_copy_data(getattr(value, "__dict__", {})))
    return twin


class Watched:
    """A message, with a shallow copy of each list, dict and `__dict__` in it."""

    def __init__(self, message: ModelMessage) -> None:
        self.message = message
        self._containers: list[Any] = [vars(message)]
        for container in self._containers:
            items: Any = container.values() if _class_of(container) is dict else container
            for item in items:
                if (cls := _class_of(item)) is list or cls is dict:
                    self._containers.append(item)
                elif item is not None and cls is not str and _is_part(item):
                    self._containers.append(getattr(item, "__dict__", {}))
        self._snapshots = [container.copy() for container in self._containers]
        self._twin: Watched | None = None

    def is_unchanged(self) -> bool:
        """Return whether the message is as it was. This is quick, as items compare by identity."""
        return self._containers == self._snapshots

    def twin(self) -> Watched:
        """Return a copy of the message for a step."""
        if self._twin is None or not self._twin.is_unchanged():
            self._twin = Watched(_copy_data(self.message))
        return self._twin

    @cached_property
    def data(self) -> dict[str, Any]:
        """The message as JSON data."""
        return dump_message(self.message)

    @cached_property
    def text(self) -> str:
        """The message as JSON text."""
        return to_json(self.data).decode()


class History:
    """One list of messages of workflow code, which grows from turn to turn."""

    def __init__(self) -> None:
        self._messages: list[Watched] = []

    def watch(self, messages: list[ModelMessage]) -> list[Watched]:
        """Return the messages as they are now, with what is known of those that are unchanged."""
        self._messages = [
            old
            if old.is_unchanged() and (old.message is new or old.message == new)
            else Watched(new)
            for old, new in zip(self._messages, messages, strict=False)
        ] + [Watched(new) for new in messages[len(self._messages) :]]
        return self._messages
