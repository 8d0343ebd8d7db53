"""A body of many small items costs no Python call for each, and keeps its bytes (PV-4)."""

import gc
import json
from datetime import date
from typing import Annotated, Any

import httpx
import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from fusee import Completion, Context, Engine, Query, Signal, Update, workflow
from fusee.api.completion_values import encode_value
from fusee.base.errors import PayloadMismatch
from fusee.base.format_levels import INITIAL_LEVEL, NEWEST_LEVEL
from fusee.base.limits import WEB_NESTING_MAX
from fusee.base.run_rules import call_at_level
from fusee.values.codec.parsed_json import WIDE_BYTES_MIN
from fusee.values.codec.payload import codec_for
from fusee.values.codec.signature import CallSignature
from fusee.web.values import completion_payload_of, details_of, parse_json, payload_of
from tests.support.aio import in_loop
from tests.support.call_counts import counted_calls
from tests.support.waiting import until
from tests.support.web import TEA, Item
from tests.support.web_token import authorization

ITEMS = [[], {}, [[0]], 0, "", {"a": {}}]
COUNT = 20_000
PADDING = " " * WIDE_BYTES_MIN
TEXTS = st.text(max_size=3) | st.sampled_from(["$fusee", "\uffff", "😀"])
NUMBERS = st.integers() | st.floats(allow_nan=False, allow_infinity=False)
VALUES = st.recursive(
    st.none() | st.booleans() | NUMBERS | TEXTS,
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(TEXTS, inner, max_size=3),
    max_leaves=8,
)

sent, count, ask = Signal[Any]("sent"), Update[list[Any], int]("count"), Query[Any, int]("ask")
tokens = []


async def hand_out(completion: Completion[list[Any]]) -> None:
    tokens.append(completion.token)


@workflow
async def take(ctx: Context, rows: Any, first: Item) -> int:
    @ctx.on_update(count)
    async def count_rows(rows: list[Any]) -> int:
        return len(rows)

    @ctx.on_query(ask)
    def answer(rows: Any) -> int:
        return len(rows)

    completed = await ctx.await_completion("rows", list[Any], hand_out)
    return len(rows + completed + await ctx.wait_for(sent))


async def send_everywhere(client, name, rows):
    body = {"id": name, "workflow": "take", "input": {"rows": rows, "first": TEA}}
    (await client.post("/runs", json=body)).raise_for_status()
    await until(lambda: tokens)
    run, completion = f"/runs/{name}", f"/completions/{tokens.pop()}"
    assert (await client.post(f"{completion}/heartbeat", json=rows)).status_code in (200, 413)
    for path in (f"{run}/updates/count", f"{run}/queries/ask", completion, f"{run}/signals/sent"):
        (await client.post(path, json=rows)).raise_for_status()
    assert (await client.get(f"{run}/result?wait=300")).json()["result"] == 3 * len(rows)


@pytest.mark.slow
@in_loop
async def test_no_route_makes_a_python_call_for_each_item():
    async with Engine.open(":memory:", workflows=[take]) as engine:
        transport = httpx.ASGITransport(engine.api)
        async with httpx.AsyncClient(
            transport=transport, base_url="http://127.0.0.1/api/v1", headers=authorization()
        ) as client:
            await send_everywhere(client, "imports", [])

            with counted_calls() as counts:
                await send_everywhere(client, "wide", ITEMS * COUNT)

    counts.check(COUNT, own_max=0.5, total_max=0.9)


@pytest.mark.slow
@given(VALUES, st.booleans())
def test_a_parsed_value_has_the_bytes_of_one_from_python(value, is_wide):
    parsed, encode = (
        parse_json((json.dumps(value) + PADDING * is_wide).encode()),
        codec_for(Any, where="value").encode,
    )

    assert completion_payload_of(parsed) == encode_value(value)
    assert details_of(parsed) == encode(value)
    for level in (INITIAL_LEVEL, NEWEST_LEVEL):
        assert payload_of(parsed) == call_at_level(level, encode, value)


@pytest.mark.parametrize(("opening", "closing"), [(b"[", b"]"), (b'{"a":', b"}")])
def test_the_limit_of_nesting_is_exact(opening, closing):
    deepest = opening * WEB_NESTING_MAX + b'"[["' + closing * WEB_NESTING_MAX

    assert parse_json(deepest) == json.loads(deepest)
    with pytest.raises(ValueError, match="nested more than"):
        parse_json(opening + deepest + closing)


def test_the_garbage_collector_forgets_the_arrays_of_a_wide_body():
    rows = parse_json(json.dumps({"input": {"rows": [[0], []] * COUNT}}).encode())["input"]["rows"]

    gc.collect()

    assert not any(map(gc.is_tracked, rows))


def signature_for(annotation):
    async def start(ctx, first: Item, rows: annotation, day: date = date.min):
        pass

    return CallSignature(start, skip_first=True)


def wide_call(item, first=TEA):
    return f'{{"rows": [{", ".join([item] * 3)}{PADDING}], "first": {json.dumps(first)}}}'.encode()


@pytest.mark.parametrize(
    ("annotation", "item"),
    [
        (Any, '{"b": 1E2, "a": "\\u0041", "b": [-0, 1.50]}'),
        (Any, '{"$fusee": ["set", [2, 1]]}'),
        (Any, '{"\\u0024fusee": ["set", [2, 1]]}'),
        (list[float], "1"),
        (Any, f"[{10**40}, {-(2**63) - 1}, 1.0]"),
        (list[float | int], str(10**40)),
        (tuple[dict[str, int | None], ...], '{"a": null}'),
        (list[set[int]], "[8, 10]"),
    ],
)
def test_a_wide_argument_is_stored_as_if_python_had_sent_it(annotation, item):
    signature, data = signature_for(annotation), wide_call(item)

    assert signature.check_json(data) == signature.check(*signature.decode_call(data))


@pytest.mark.parametrize(
    "data", [wide_call("true"), wide_call("1", TEA | {"size": 1})], ids=["type", "field"]
)
def test_a_wide_call_is_still_checked(data):
    with pytest.raises(PayloadMismatch):
        signature_for(list[int]).check_json(data)


@pytest.mark.parametrize(
    ("annotation", "item"),
    [
        (list[Annotated[int, msgspec.Meta(ge=1)]], "0"),
        (Annotated[list[int], msgspec.Meta(max_length=1)], "0"),
        (list[dict[Annotated[str, msgspec.Meta(min_length=1)], int]], '{"": 1}'),
    ],
)
def test_constraints_apply_to_a_wide_argument(annotation, item):
    with pytest.raises(PayloadMismatch):
        signature_for(annotation).check_json(wide_call(item))
