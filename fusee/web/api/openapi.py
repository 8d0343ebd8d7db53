"""Build the OpenAPI document from the list of routes."""

import inspect
from functools import cache
from typing import Any

import msgspec

from fusee.base.version import __version__
from fusee.web.api.generators import adapt_schema
from fusee.web.api.route import IDEMPOTENCY_HEADER, ApiRoute
from fusee.web.api.routes import ROUTES
from fusee.web.api.schemas import ErrorResponse
from fusee.web.api.typed_paths import COMPONENTS, add_typed_paths
from fusee.web.events import MEDIA_TYPE
from fusee.web.stream_events import LAST_EVENT_HEADER
lazy from fusee.api.code_types import CodeTypes

Schema = dict[str, Any]

_NULL = {"type": "null"}
_VARIABLES = {
    "id": "The workflow ID, percent-encoded.",
    "name": "The name, percent-encoded.",
    "update_id": "The ID of an update, percent-encoded.",
    "token": "The token of an awaited completion.",
}
_KEY_PARAMETER: Schema = {
    "name": IDEMPOTENCY_HEADER,
    "in": "header",
    "description": "Requests with the same key take effect once. Send one if you may retry.",
    "schema": {"type": "string"},
}
_LAST_EVENT_PARAMETER: Schema = {
    "name": LAST_EVENT_HEADER,
    "in": "header",
    "description": "The ID of the last event that you have received. It replaces `after`.",
    "schema": {"type": "string"},
}
_EVENT_RESPONSES: Schema = {
    "200": {"description": "Server-sent events.", "content": {MEDIA_TYPE: {}}},
    "204": {"description": f"`{LAST_EVENT_HEADER}` is that of the event `end`."},
}


def openapi_document(base_path: str, types: CodeTypes | None = None) -> Schema:
    """Return the document of an API below `base_path`, with an application's types if given."""
    paths, schemas = map(dict, _paths_and_schemas())
    document: Schema = {
        "openapi": "3.1.0",
        "info": {"title": "Fusee", "version": __version__},
        "servers": [{"url": base_path}],
        "security": [{"token": []}, {}],
        "paths": paths,
        "components": {
            "schemas": schemas,
            "securitySchemes": {"token": {"type": "http", "scheme": "bearer"}},
        },
    }
    if types is not None:
        add_typed_paths(document, types)
    return document


@cache
def _paths_and_schemas() -> tuple[Schema, Schema]:
    types = [ErrorResponse, *(one for r in ROUTES for one in (r.body, r.response) if one)]
    references, schemas = msgspec.json.schema_components(types, ref_template=COMPONENTS + "{name}")
    for schema in schemas.values():
        adapt_schema(schema)
    schema_of = dict(zip(types, references, strict=True))
    paths: Schema = {}
    for route in ROUTES:
        paths.setdefault(route.path, {})[route.method.lower()] = _operation(route, schema_of)
    _join_error_schemas(schemas)
    return paths, schemas


def _operation(route: ApiRoute, schema_of: dict[Any, Schema]) -> Schema:
    def content(kind: Any) -> Schema:
        return {"application/json": {"schema": schema_of[kind]}}

    summary, _, description = (inspect.getdoc(route.handler) or "").partition("\n\n")
    operation: Schema = {
        "operationId": route.handler.__name__,
        "summary": summary,
        "description": description or summary,
        "parameters": _parameters(route),
        "responses": {
            **(
                _EVENT_RESPONSES
                if route.response is None
                else {"200": {"description": "Success.", "content": content(route.response)}}
            ),
            "default": {"description": "An error.", "content": content(ErrorResponse)},
        },
    }
    if route.body is not None:
        is_struct = route.body is not Any
        is_required = is_struct and any(one.required for one in msgspec.structs.fields(route.body))
        body = content(route.body)
        if is_struct and not is_required:  # A body of null counts as none.
            body["application/json"] = {"schema": {"anyOf": [schema_of[route.body], _NULL]}}
        operation["requestBody"] = {"required": is_required, "content": body}
    if route.role is None:
        operation["security"] = []
    else:
        operation["description"] += f"\n\nIt needs the role `{route.role}`."
    return operation


def _parameters(route: ApiRoute) -> list[Schema]:
    parameters: list[Schema] = [
        {
            "name": name,
            "in": "path",
            "required": True,
            "description": _VARIABLES[name],
            "schema": {"type": "string"},
        }
        for name in route.variables
    ]
    definition = msgspec.json.schema(route.parameters)["$defs"][route.parameters.__name__]
    for name, schema in definition["properties"].items():
        parameters.append({"name": name, "in": "query", "allowEmptyValue": True, "schema": schema})
    if route.response is None:
        parameters.append(_LAST_EVENT_PARAMETER)
    return [*parameters, _KEY_PARAMETER] if route.takes_key else parameters


def _join_error_schemas(schemas: Schema) -> None:
    """Describe a `RaisedError` as a `FailureInfo`, so that a client has one class for errors."""
    raised = schemas.pop("RaisedError")["properties"]
    for name in ("stack", "data"):
        text = f"The {name} of an SDK's error. Only a result and an error's cause have this field."
        schemas["FailureInfo"]["properties"][name] = {"description": text} | {
            key: value for key, value in raised[name].items() if key != "default"
        }
    for holder, name in (("ErrorResponse", "cause"), ("ResultResponse", "failure")):
        schemas[holder]["properties"][name]["anyOf"][0] = {"$ref": COMPONENTS + "FailureInfo"}
