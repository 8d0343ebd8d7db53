"""The JSON Schemas with which `open` describes the program's workflows and messages."""

from typing import Any, Literal

import msgspec


class CallSchemas(msgspec.Struct):
    """What a workflow or a message takes and returns, for the OpenAPI document and the UI."""

    kind: Literal["workflow", "signal", "query", "update"]
    name: str
    version: str = "1"
    """That of a workflow."""
    input: dict[str, Any] = {}
    """A JSON Schema. It may refer to itself, and to its own `$defs`."""
    result: dict[str, Any] = {}
    """A JSON Schema, like `input`."""
    optional: bool = False
    """A workflow may be started without an input."""
    description: str = ""
    """What a workflow does."""
