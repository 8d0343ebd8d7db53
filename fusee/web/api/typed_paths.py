"""Add the application's types to the OpenAPI document, so that a generated client is typed.

A route whose path has `{name}` gets a copy for each workflow, signal, query or update. The copy has
the name in its path, and the application's schemas in place of "any value".
"""

import copy
import re
from typing import Any
from urllib.parse import quote

import msgspec

from fusee.api.code_types import CallTypes, CodeTypes
from fusee.values.codec.schema_definitions import Schema, identifier_of, with_references
from fusee.web.api.generators import adapt_classes, adapt_schema

COMPONENTS = "#/components/schemas/"
_NULL = {"type": "null"}


def add_typed_paths(document: Schema, types: CodeTypes) -> None:
    """Add the typed copies of the routes, and the schemas of the application's classes."""
    schemas, paths = document["components"]["schemas"], document["paths"]
    own = set(map(identifier_of, schemas))
    names = {n: f"app.{n}" if identifier_of(n) in own else n for n in types.definitions}
    plain = with_references(msgspec.to_builtins(types), lambda n: COMPONENTS + names.get(n, n))
    types = msgspec.convert(plain, CodeTypes)
    classes = {names[name]: schema for name, schema in types.definitions.items()}
    adapt_classes(classes)
    schemas |= classes
    tables = {
        "workflows": types.workflows,
        "signals": types.signals,
        "queries": types.queries,
        "updates": types.updates,
    }
    for call in (one for table in tables.values() for one in table.values()):
        adapt_schema(call.input)
        adapt_schema(call.result)
    used_ids: set[str] = set()
    for path, operations in list(paths.items()):
        kind = path.partition("/{name}")[0].rpartition("/")[2] if "/{name}" in path else ""
        for name, one in tables.get(kind, {}).items():
            typed = copy.deepcopy(operations)
            for operation in typed.values():
                operation["operationId"] = _new_id(operation["operationId"], name, used_ids)
                operation["parameters"] = [
                    p for p in operation["parameters"] if p["name"] != "name"
                ]
                if kind == "workflows":
                    _type_workflow(operation, schemas, one, types)
                else:
                    _type_message(operation, schemas, one)
            paths[path.replace("{name}", quote(name, safe=""))] = typed


def _new_id(route_id: str, name: str, used: set[str]) -> str:
    """Return an operation ID that generators can use as the name of a function."""
    found = route_id + "_" + re.sub(r"\W", "_", name, flags=re.ASCII)
    while found in used:
        found += "_"
    used.add(found)
    return found


def _type_message(operation: Schema, schemas: Schema, one: CallTypes) -> None:
    if body := operation.get("requestBody"):
        body["content"]["application/json"]["schema"] = one.input
        body["required"] = not _takes_null(one.input)
    response = _own_schema(operation["responses"]["200"], schemas)["properties"]
    if "result" in response:
        response["result"] = one.result


def _type_workflow(operation: Schema, schemas: Schema, one: CallTypes, types: CodeTypes) -> None:
    if "requestBody" not in operation:
        response = _own_schema(operation["responses"]["200"], schemas)["properties"]
        response["result"] = {"anyOf": [one.result, _NULL]}
        return
    operation["description"] = f"{one.description}\n\n{operation['description']}".strip()
    body = _own_schema(operation["requestBody"], schemas)
    body["properties"] |= {
        "input": one.input,
        "signal": _one_of(types.signals),
        "update": _one_of(types.updates),
    }
    if one.input["required"]:
        body["required"].append("input")


def _one_of(messages: dict[str, CallTypes]) -> Schema:
    """Return the schema of the message of a start."""
    choices = [
        {
            "type": "object",
            "properties": {"name": {"enum": [name]}, "value": one.input},
            "required": ["name"] if _takes_null(one.input) else ["name", "value"],
            "additionalProperties": False,
        }
        for name, one in messages.items()
    ]
    return {"anyOf": [*choices, _NULL]}


def _takes_null(schema: Schema) -> bool:
    return schema in ({}, _NULL) or any(map(_takes_null, schema.get("anyOf", ())))


def _own_schema(holder: Schema, schemas: Schema) -> Any:
    """Replace the reference in a body or a response by a copy that may be changed; return it."""
    content = holder["content"]["application/json"]
    content["schema"] = copy.deepcopy(schemas[content["schema"]["$ref"].removeprefix(COMPONENTS)])
    del content["schema"]["title"]  # Generators name a class after it.
    return content["schema"]
