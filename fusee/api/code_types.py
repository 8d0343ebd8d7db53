"""The types of an application's workflows and messages, as JSON Schemas."""

from typing import Any

import msgspec


class CallTypes(msgspec.Struct, frozen=True):
    """What a workflow, a signal, a query or an update takes and returns."""

    input: dict[str, Any]
    """For a workflow, an object with its arguments by name, in their order, with their defaults."""
    result: dict[str, Any] = {}
    version: str = ""
    """The version of a workflow, which is the newest."""
    description: str = ""
    """The docstring of a workflow."""


class CodeTypes(msgspec.Struct, frozen=True):
    """An application's types, by name. Schemas refer to `definitions` as `#/$defs/NAME`."""

    workflows: dict[str, CallTypes] = {}
    signals: dict[str, CallTypes] = {}
    queries: dict[str, CallTypes] = {}
    updates: dict[str, CallTypes] = {}
    definitions: dict[str, dict[str, Any]] = {}
