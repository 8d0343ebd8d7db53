"""The OpenAPI document of the HTTP API, without the types of an application."""

from __future__ import annotations

import copy
from typing import TYPE_CHECKING, Any, cast

import msgspec
from msgspec.inspect import Field, StructType, Type, multi_type_info

from fusee.web.api import PREFIX
from fusee.web.api.failures import RaisedError
from fusee.web.api.openapi import openapi_document
from fusee.web.api.routes import ROUTES

if TYPE_CHECKING:
    from collections.abc import Iterator


def api_document() -> dict[str, Any]:
    """Return what `GET /openapi.json` returns, with `x-always-sent` in the schemas of answers.

    That keyword lists the fields that are not `required`, because they have a default, but that
    the engine writes all the same.
    """
    document = copy.deepcopy(openapi_document(PREFIX))
    document["info"]["version"] = PREFIX.rpartition("/")[2]  # A release alone changes nothing.
    answers = multi_type_info([route.response for route in ROUTES if route.response])
    for struct in _structs_in(answers, {RaisedError}):  # Its schema is that of `FailureInfo`.
        names = [field.encode_name for field in struct.fields if _has_default(field)]
        if names and not struct.cls.__struct_config__.omit_defaults:
            document["components"]["schemas"][struct.cls.__name__]["x-always-sent"] = names
    return document


def _has_default(field: Field) -> bool:
    return field.default is not msgspec.NODEFAULT or field.default_factory is not msgspec.NODEFAULT


def _structs_in(node: object, seen: set[type]) -> Iterator[StructType]:
    if isinstance(node, StructType):
        if node.cls in seen:
            return
        seen.add(node.cls)
        yield node
    if isinstance(node, Type | Field):
        node = msgspec.structs.astuple(node)
    if isinstance(node, tuple):
        for part in cast("tuple[object, ...]", node):
            yield from _structs_in(part, seen)
