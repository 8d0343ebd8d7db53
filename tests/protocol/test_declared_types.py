"""The JSON Schemas that a program gives in `open` reach the OpenAPI document and the UI's form."""

import jsonschema_rs
import msgspec
import pytest

from fusee import Context, workflow
from fusee.client.code_types import code_types
from fusee.host.declared_types import declared_types
from fusee.host.messages.schemas import CallSchemas
from fusee.sdk.registry import Registry
from fusee.web.api.openapi import openapi_document
from fusee.web.ui.argument_fields import fields_of

ORDER = {
    "$schema": "https://json-schema.org/draft/2020-12/schema",
    "type": "object",
    "properties": {
        "item": {"$ref": "#/$defs/Item"},
        "parts": {"type": "array", "items": {"$ref": "#"}},
    },
    "required": ["item"],
    "$defs": {
        "Item": {"type": "object", "properties": {"n": {"type": "integer"}}, "required": ["n"]}
    },
}
OTHER_ITEM = {"$ref": "#/$defs/Item", "$defs": {"Item": {"enum": ["tea"]}}}


async def code(ctx: Context, input=None):
    pass


def types_of(*declared):
    registry = Registry([workflow(name="order", version=version)(code) for version in "12"])
    registry.declared_types = declared_types(declared, registry)
    return msgspec.msgpack.decode(
        msgspec.msgpack.encode(found := code_types(registry)), type=type(found)
    )


def accepts(document, path, body):
    content = document["paths"][path]["post"]["requestBody"]["content"]
    schema = {**content["application/json"]["schema"], "components": document["components"]}
    return jsonschema_rs.is_valid(schema, body)


def test_the_document_has_the_schemas_of_the_newest_version_and_of_messages():
    types = types_of(
        CallSchemas("workflow", "order", "2", ORDER),
        CallSchemas("workflow", "order", "1", {"type": "string"}),
        CallSchemas("signal", "add", input=OTHER_ITEM),
    )

    document = openapi_document("/api/v1", types)

    def starts(order):
        return accepts(document, "/workflows/order/runs", {"id": "a", "input": {"input": order}})

    assert starts({"item": {"n": 1}, "parts": [{"item": {"n": 2}}]})
    assert not starts({"item": {"n": 1}, "parts": [{"item": "tea"}]})
    assert not accepts(document, "/workflows/order/runs", {"id": "a"})
    assert accepts(document, "/runs/{id}/signals/add", "tea")
    assert not accepts(document, "/runs/{id}/signals/add", {"n": 1})


def test_the_form_of_a_start_has_a_field_for_each_member():
    types = types_of(CallSchemas("workflow", "order", "2", ORDER))

    fields = fields_of(types.workflows["order"].input, types.definitions)

    kinds = [(field.label, field.kind) for field in fields]
    assert kinds == [("input.item.n", "integer"), ("input.parts", "json")]


@pytest.mark.parametrize(
    "schema",
    [
        {"properties": ["a"]},
        {"items": [{"type": "string"}]},
        {"anyOf": [True]},
        {"$ref": "other.json"},
        {"$defs": {"a": 1}},
        {"$defs": {"a": {"title": 1}}},
        {"maximum": 10**30},
        msgspec.json.decode('{"not":' * 100 + "{}" + "}" * 100),
    ],
)
def test_a_schema_that_cannot_be_shown_is_left_out_with_a_warning(schema, caplog):
    types = types_of(CallSchemas("signal", "bad", input=schema), CallSchemas("signal", "good"))

    assert list(types.signals) == ["good"]
    assert "the schemas of the signal 'bad' are left out" in caplog.text
