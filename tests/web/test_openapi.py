"""The OpenAPI document describes what the API accepts and returns, and has each class once."""

from __future__ import annotations

import copy
import itertools
from collections import Counter

import httpx
import jsonschema_rs
import msgspec
import pytest
from pydantic import AliasChoices, ConfigDict, Field, create_model

from fusee import Engine
from fusee.api.code_types import CallTypes, CodeTypes
from fusee.client.code_types import code_types, merged
from fusee.sdk.registry import Registry
from fusee.values.codec.exact import plain_payload
from fusee.values.codec.json_schema import SchemaBuilder
from fusee.values.codec.payload import codec_for
from fusee.values.codec.plan import JsonSource
from fusee.values.codec.schema_definitions import identifier_of, parts_of
from fusee.web.api.openapi import openapi_document
from tests.server.scripted import with_manual_time
from tests.support.aio import in_loop, until
from tests.support.web_token import authorization
from tests.web import catalogue
from tests.web.catalogue import CASES, RECEIPT, RETURNED_RECEIPT, WORKFLOWS
from tests.worker.deployment import deployed, in_time, shards_of

OUTPUTS = {
    f"{name}Output"
    for name in ("Imported", "Line", "Order", "Page_Receipt", "Receipt", "Versioned")
}


def validator_of(schema, key, definitions):
    """Return a validator that also refuses the keys that a class does not declare."""
    root = copy.deepcopy({**schema, key: definitions})
    classes = root[key]["schemas"] if key == "components" else root[key]
    for part in (part for one in (root, *classes.values()) for part in parts_of(one)):
        if "properties" in part:
            part.setdefault("additionalProperties", False)
    return jsonschema_rs.Draft202012Validator(root, validate_formats=True)


class CheckedClient:
    """Checks each request and each response against the operation in the API's own document."""

    def __init__(self, engine):
        transport = httpx.ASGITransport(engine.api)
        self.http = httpx.AsyncClient(
            transport=transport, base_url="http://localhost/api/v1", headers=authorization()
        )
        self.document = None

    async def call(self, method, path, run_id, body=None):
        self.document = self.document or (await self.http.get("/openapi.json")).json()
        operation = self.document["paths"][path][method]
        if body is not None:
            self._check(operation["requestBody"], body)
        reply = await self.http.request(method, path.replace("{id}", run_id), json=body)
        assert reply.status_code == 200, reply.text
        self._check(operation["responses"]["200"], reply.json())
        return reply.json()

    async def echo(self, name, value, run_id):
        body = {"id": run_id, "input": {"value": value}}
        await self.call("post", f"/workflows/{name}/runs", run_id, body)
        return await self.result(name, run_id)

    async def result(self, name, run_id):
        answer = {"status": "running"}
        while answer["status"] == "running":
            answer = await self.call("get", f"/workflows/{name}/runs/{{id}}/result", run_id)
        return answer["result"]

    def _check(self, holder, value):
        schema = holder["content"]["application/json"]["schema"]
        validator_of(schema, "components", self.document["components"]).validate(value)


async def check_all_cases(client):
    returned = {name: await client.echo(name, case.sent, name) for name, case in CASES.items()}

    assert returned == {name: case.returned or case.sent for name, case in CASES.items()}


def class_names(document):
    return document["components"]["schemas"].keys() - openapi_document("/")["components"]["schemas"]


@in_loop
async def test_the_input_and_the_result_of_each_kind_of_class_follow_the_document():
    async with Engine.open(":memory:", workflows=WORKFLOWS) as engine:
        await check_all_cases(CheckedClient(engine))


@in_loop
async def test_signals_queries_and_updates_follow_the_document():
    async with Engine.open(":memory:", workflows=WORKFLOWS) as engine:
        client = CheckedClient(engine)
        start = {"id": "a", "update": {"name": "swap", "value": RECEIPT}}

        answers = [
            await client.call("post", "/workflows/desk/runs", "a", start),
            await client.call("post", "/runs/{id}/updates/swap", "a", RECEIPT),
            await client.call("post", "/runs/{id}/queries/current", "a", {"unitCount": 2}),
        ]
        await client.call("post", "/runs/{id}/signals/replaced", "a", RECEIPT)

        one = RETURNED_RECEIPT
        assert [answer["result"] for answer in answers] == [one, one, [one, one]]
        assert await client.result("desk", "a") == one


@in_loop
async def test_a_result_with_binary_data_follows_the_document():
    async with Engine.open(":memory:", workflows=WORKFLOWS) as engine:
        echo = WORKFLOWS[list(CASES).index("attachment")]
        await engine.run(echo, "a", catalogue.Attachment(content=b"\xff"))

        result = await CheckedClient(engine).result("attachment", "a")

    assert result == {"content": {"$fusee": ["bytes", "/w=="]}}
    assert code_types(Registry(WORKFLOWS)).workflows["signed"].result == {"$ref": "#/$defs/Signed"}


@in_loop
async def test_other_forms_of_an_input_than_that_of_the_document_are_accepted():
    async with Engine.open(":memory:", workflows=WORKFLOWS) as engine:
        client = CheckedClient(engine)
        for name, value in [
            ("refund", {**catalogue.REFUND, "amount": 9.5}),
            ("customer", {"firstName": "Ada", "home": "https://shop.example/"}),
        ]:
            body = {"id": name, "input": {"value": value}}
            assert (await client.http.post(f"/workflows/{name}/runs", json=body)).is_success

        assert (await client.result("refund", "refund"))["amount"] == "9.5"
        assert (await client.result("customer", "customer"))["first_name"] == "Ada"


def test_a_class_has_one_schema_unless_its_results_have_another_form():
    types = code_types(Registry(WORKFLOWS))

    names = class_names(openapi_document("/", types))

    counts = Counter(one["title"] for one in types.definitions.values())
    repeated = {title for title, count in counts.items() if count > 1}
    assert {f"{title}Output" for title in repeated - {"Item"}} == OUTPUTS
    assert max(counts.values()) == 2
    assert names >= {"Address", "OrderStatus", "Size", "Item", "Item2", "app.RunInfo", *OUTPUTS}


def test_no_two_schemas_have_titles_that_a_generator_confuses():
    schemas = openapi_document("/", code_types(Registry(WORKFLOWS)))["components"]["schemas"]

    assert len({identifier_of(one["title"]) for one in schemas.values()}) == len(schemas)


def described(*counts):
    """Describe a class `Outer` for each field of an `Inner`; return the names and definitions."""
    builder = SchemaBuilder()
    inners = [create_model("Inner", count=count) for count in counts]
    plans = [codec_for(create_model("Outer", inner=(one, ...)), where="it").plan for one in inners]
    names = [builder.input_schema(plan)["$ref"].rpartition("/")[2] for plan in plans]
    return names, builder.definitions


def test_classes_of_one_name_stay_apart_if_the_classes_inside_them_differ():
    names, definitions = described((int, 1), (str, "1"), (int, 1))

    assert names == ["Outer", "Outer2", "Outer"]
    assert [
        definitions[name]["properties"]["count"]["default"] for name in ("Inner", "Inner2")
    ] == [1, "1"]


def test_a_shared_schema_has_no_default_that_only_one_of_its_classes_has():
    names, definitions = described((int, 1), (int, 2))

    assert names == ["Outer", "Outer"]
    assert "default" not in definitions["Inner"]["properties"]["count"]


ALIASES = [
    {},
    {"alias": "a"},
    {"validation_alias": "v"},
    {"serialization_alias": "s"},
    {"validation_alias": AliasChoices("v", "s"), "serialization_alias": "s"},
]
CONFIGS = [
    ConfigDict(),
    ConfigDict(populate_by_name=True),
    ConfigDict(extra="forbid"),
    ConfigDict(validate_by_alias=False, validate_by_name=True),
]
VARIANTS = list(itertools.product(ALIASES, CONFIGS, [..., 0]))


@pytest.mark.slow
@pytest.mark.parametrize("outer_variant", VARIANTS, ids=range(len(VARIANTS)))
def test_nested_models_follow_their_schemas_with_every_kind_of_alias(outer_variant):
    def model(name, alias, config, default, **more):
        return create_model(name, __config__=config, count=(int, Field(default, **alias)), **more)

    for inner_variant in VARIANTS:
        inner = model("Inner", *inner_variant)
        codec = codec_for(model("Outer", *outer_variant, parts=(list[inner], ...)), where="it")
        builder = SchemaBuilder()
        builder.input_schema(codec.plan)
        results = validator_of(builder.result_schema(codec.plan), "$defs", builder.definitions)
        outer_key, inner_key = (
            next(iter(builder.definitions[name]["properties"])) for name in ("Outer", "Inner")
        )
        for counts in ([], [6]):
            sent = {outer_key: 5, "parts": [{inner_key: count} for count in counts]}

            value = codec.decode_from(JsonSource.OPERATOR, msgspec.json.encode(sent))
            returned = msgspec.json.decode(plain_payload(codec.encode(value)))

            assert (value.count, [part.count for part in value.parts]) == (5, counts)
            assert results.is_valid(returned), (inner_variant, returned)


@with_manual_time
async def test_a_server_has_each_class_of_its_workers_once(tmp_path):
    async with deployed(tmp_path) as site:
        await site.workers(1, *WORKFLOWS[::2])
        other = await site.join(*WORKFLOWS[1::2])
        await until(lambda: shards_of(other))
        client = CheckedClient(site.server.engine)

        document = (await in_time(client.http.get("/openapi.json"))).json()

    alone = openapi_document("/", code_types(Registry(WORKFLOWS)))
    assert class_names(document) == class_names(alone)


@with_manual_time
async def test_inputs_and_results_follow_the_document_of_a_server(tmp_path):
    async with deployed(tmp_path) as site:
        await site.workers(2, *WORKFLOWS)

        await check_all_cases(CheckedClient(site.server.engine))


def test_the_repeated_class_of_a_worker_of_an_earlier_release_gets_one_schema():
    order = {"title": "Order", "type": "object", "properties": {"id": {"type": "integer"}}}
    workflows = {name: CallTypes({"$ref": f"#/$defs/{name}"}) for name in ("Order", "Order2")}

    types = merged(CodeTypes(), CodeTypes(workflows, definitions={"Order": order, "Order2": order}))

    assert types.definitions == {"Order": order}
    assert {one.input["$ref"] for one in types.workflows.values()} == {"#/$defs/Order"}
