"""The native module gives the bytes and the copy that the Python code gives, or declines (PV-8).

`.ci/native` also runs these tests on a build with sanitizers, which NATIVE_BUILD names, and on new
seeds for NATIVE_MINUTES.
"""

import dataclasses
import gc
import importlib.util
import itertools
import os
import random
import sys
import time
import weakref
from collections import Counter
from contextlib import suppress
from datetime import datetime
from decimal import Decimal
from ipaddress import IPv4Network
from pathlib import Path
from typing import Any

import pydantic
import pytest
from pydantic.alias_generators import to_camel
from pydantic_core import SchemaError

from fusee.base.errors import EncodeError
from fusee.values.codec import native
from fusee.values.codec.payload import clear_codec_cache, codec_for
from fusee.values.codec.scalars import write
from fusee.values.codec.snapshots import Snapshotter
from tests.values.random_values import (
    BERLIN,
    LEAVES,
    NOON,
    SPOILED,
    State,
    mutable_parts,
    random_case,
    shown,
)

SOURCE = Path(native.__file__).with_name("_native.c")
MODES = [(False, {}), (True, {}), (True, {"alias_generator": str.upper, "populate_by_name": False})]
pytestmark = pytest.mark.skipif(native.take is None, reason="the native module is not in use")


def load(path):
    spec = importlib.util.spec_from_file_location("_native", path)
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module.take


@pytest.fixture(autouse=True)
def _build_under_test(monkeypatch):
    if path := os.environ.get("NATIVE_BUILD"):
        monkeypatch.setattr(native, "take", load(path))
    yield
    clear_codec_cache()


def both_paths(annotation):
    """Return the node of an annotation, and the function that takes its snapshots in Python."""
    plan = codec_for(annotation, where="value").plan
    with_node, in_python = Snapshotter(plan), Snapshotter(plan)
    with_node.take(None)
    in_python.take(None)
    in_python._node = ()
    return with_node._node, in_python.take


def taken(node, value, copies=True, writer=write):
    try:
        return native.take(node, writer, value, copies)
    except SystemError:
        raise
    except Exception:
        return None


def attributes(value):
    """Read each field as an attribute, which may be stored apart from `__dict__`."""
    objects = [part for part in mutable_parts(value).values() if hasattr(part, "__dict__")]
    return [getattr(one, name, None) is item for one in objects for name, item in vars(one).items()]


def compare(annotation, values):
    """Assert that both paths agree. Return how many values each of them has taken."""
    counts = Counter()
    try:
        node, in_python = both_paths(annotation)
    except EncodeError:
        return counts
    for value in values if node else ():
        expected, found, uncopied = in_python(value), taken(node, value), taken(node, value, False)
        counts.update(python=expected is not None, native=found is not None)
        assert (found is None) == (uncopied is None)
        if found is not None:
            assert expected is not None
            assert found[0] == uncopied[0] == expected[0]
            assert shown(found[1]) == shown(expected[1])
            assert all(attributes(found[1]))
            assert mutable_parts(found[1]).keys().isdisjoint(mutable_parts(value))
    return counts


def compare_seed(seed, in_model, config):
    clear_codec_cache()
    try:
        case = random_case(seed, in_model, **config)
    except SchemaError, TypeError:  # An old pydantic cannot build some of the models.
        return Counter()
    try:
        return compare(*case)
    except AssertionError as error:
        raise AssertionError(f"seed {seed} of {in_model, config}: {error}") from error


@pytest.mark.parametrize(("in_model", "config"), MODES, ids=["plain", "pydantic", "aliases"])
def test_both_paths_agree_on_random_types_and_values(in_model, config):
    counts = sum((compare_seed(seed, in_model, config) for seed in range(300)), Counter())

    assert counts["native"] > max(100, 0.6 * counts["python"])


def test_both_paths_agree_on_every_value_in_every_leaf():
    values, counts = [*SPOILED, *itertools.chain(*LEAVES.values())], Counter()
    for leaf in LEAVES:
        model = pydantic.create_model("Model", item=(leaf, ...))
        counts += compare(list[leaf], [[value] for value in values])
        counts += compare(model, [model.model_construct(item=value) for value in values])

    assert counts["native"] > 100


@pytest.mark.skipif("NATIVE_MINUTES" not in os.environ, reason="`.ci/run native` runs it")
@pytest.mark.timeout(0)
def test_both_paths_agree_on_new_seeds(capsys):
    first, counts = random.randrange(2**40), Counter()
    end_s = time.monotonic() + 60 * float(os.environ["NATIVE_MINUTES"])
    for seed in itertools.takewhile(lambda _: time.monotonic() < end_s, itertools.count(first)):
        for mode in MODES:
            counts += compare_seed(seed, *mode)

    with capsys.disabled():
        print(f"\nseeds {first} to {seed}: the module took {counts['native']:,} values")
    assert counts["native"]


class Line(pydantic.BaseModel, alias_generator=to_camel):
    unit_price: Decimal
    gift_note: str | None = None
    shipped_at: datetime | None = None


class Order(pydantic.BaseModel, alias_generator=to_camel):
    order_lines: list[Line]
    by_name: dict[str, Line]
    state: State = State.NEW
    extras: Any = None
    total_cents: int = pydantic.Field(0, ge=0)


class Pairs(pydantic.BaseModel, alias_generator=to_camel):
    first_two: tuple[Line, Line]


class Marked(pydantic.BaseModel):
    text: str = pydantic.Field(alias="$fusee")


@dataclasses.dataclass
class Tree:
    name: str
    network: IPv4Network | None
    children: "list[Tree]"


def new_order():
    lines = [Line(unitPrice="1.50"), Line(unitPrice=2, shippedAt=NOON.astimezone(BERLIN))]
    extras = {"a": [1.5, None, True, -(2**63), 'say "é"'], "b": {"c": "d" * 3000}}
    return Order(orderLines=lines * 6, byName={"x": lines[1]}, extras=extras)


NETWORK = IPv4Network("10.0.0.0/8")
COMMON = [
    (Order, new_order()),
    (dict[str, Order | None], {"a": new_order(), "b": None}),
    (tuple[Line | IPv4Network, ...], (Line(unitPrice=1), NETWORK)),
    (Tree, Tree("a", NETWORK, [Tree("b", None, [])])),
    (dict, {"a": [{"b": 1.5}]}),
]


@pytest.mark.parametrize(("annotation", "value"), COMMON)
def test_the_module_takes_common_values(annotation, value):
    assert compare(annotation, [value])["native"] == 1


def test_the_json_has_the_aliases_and_the_patch_has_the_names():
    data, _ = taken(both_paths(Line)[0], Line(unitPrice="1.50"))

    assert data == (
        b'{"$fusee":["exact",{"unitPrice":"1.50","giftNote":null,"shippedAt":null},'
        b'{"set":["unit_price"]}]}'
    )


def test_the_collector_skips_the_given_names_of_a_copy_but_frees_a_cycle_through_it():
    node, value = both_paths(Order)[0], new_order()
    taken(node, value, copies=False)
    _, copy = taken(node, value)

    assert gc.is_tracked(value.model_fields_set)
    assert not gc.is_tracked(copy.model_fields_set)

    copy.total_cents = 1
    assert copy.model_fields_set == value.model_fields_set | {"total_cents"}

    copy.extras["itself"] = copy
    reference = weakref.ref(copy)
    del copy
    gc.collect()
    assert reference() is None


def test_the_module_gets_no_type_whose_aliases_it_would_miss():
    assert both_paths(Pairs)[0] == both_paths(Marked)[0] == ()


@pytest.mark.parametrize("wrap", [lambda item: [item], lambda item: {"a": item}])
def test_deep_and_cyclic_values_are_declined(wrap):
    values = [*itertools.accumulate(range(60), lambda item, _: wrap(item), initial=None)]
    deep, cycle = None, []
    for _ in range(20_000):
        deep = wrap(deep)
    cycle.append(wrap(cycle))

    assert compare(Any, values)["native"] == 41
    assert taken((native.ANY,), deep) is taken((native.ANY,), cycle) is None


def containers_of(value):
    return [part for part in mutable_parts(value).values() if isinstance(part, (list, dict, set))]


def grow(container):
    if isinstance(container, dict):
        container.update({f"new {n}": n for n in range(20)})
    elif isinstance(container, list):
        container.extend(range(20))


@pytest.mark.parametrize("copies", [True, False])
@pytest.mark.parametrize("change", [lambda container: container.clear(), grow])
def test_containers_may_change_during_the_walk(change, copies):
    node, in_python = both_paths(tuple[dict[str, list[Tree]], ...])
    any_node, any_in_python = both_paths(Any)

    def new_cases():
        trees = [Tree(f'"{n}"' * 20, NETWORK, [Tree(f'"{n}', None, [])]) for n in range(3)]
        floats = {f'"{n}"': [n + 0.5, {f"key {n}": n + 0.25}] for n in range(3)}
        return (node, in_python, ({"a": trees},)), (any_node, any_in_python, floats)

    found = []
    for at, index in itertools.product(range(8), range(2)):
        one, reference, value = new_cases()[index]
        calls = itertools.count()

        def write_and_change(leaf, calls=calls, value=value, at=at):
            if next(calls) == at:  # The change frees every part that the module does not hold.
                for container in containers_of(value):
                    change(container)
            return write(leaf)

        result = taken(one, value, copies, write_and_change)
        assert next(calls) > at
        if result is not None:
            found.append(result)
            assert reference(result[1])[0] == result[0]
    assert bool(found) is copies


def refuse(_leaf):
    raise KeyError


def spoiled_orders():
    orders = [new_order() for _ in range(6)]
    orders[0].extras["b"]["c"] = float("nan")
    orders[1].order_lines[1].shipped_at = NOON.replace(tzinfo=None)
    orders[2].order_lines[1].gift_note = "\ud800"
    orders[3].__pydantic_fields_set__.add("unknown")
    orders[4].__dict__["unknown"] = []
    orders[5].by_name["$fusee"] = orders[5].by_name["x"]
    return orders


def check_no_leaks():
    """Count the blocks and the references that 200 rounds of all kinds of outcome leave behind."""
    cases = [*COMMON, *((Order, order) for order in spoiled_orders())]
    cases = [(both_paths(annotation)[0], value) for annotation, value in cases]
    watched = [Order, Line, Tree, *(node for node, _ in cases)]
    for part in mutable_parts([value for _, value in cases]).values():
        watched += [part, *(one for one in gc.get_referents(part) if type(one) is Decimal)]

    def counts(rounds):
        for _, (node, value), copies in itertools.product(range(rounds), cases, (True, False)):
            taken(node, value, copies)
            taken(node, value, copies, refuse)
        gc.collect()
        return sys.getallocatedblocks(), sum(map(sys.getrefcount, watched))

    blocks, references = zip(*map(counts, (20, 200, 200, 200)), strict=True)
    # A leak adds blocks each time, whereas the interpreter's caches soon stop growing.
    assert min(after - before for before, after in itertools.pairwise(blocks)) < 100
    assert len({*references}) == 1


def test_no_outcome_leaks_memory_or_references():
    assert compare(Order, spoiled_orders())["native"] == 0
    check_no_leaks()


def test_a_failed_allocation_never_gives_a_wrong_result():
    testing = pytest.importorskip("_testcapi")
    value = {"a": ["text" * 1000, {"b": list(range(300, 400))}] * 4}
    expected, failures = (write(value), value), 0

    for start in range(60):
        found = None
        with suppress(MemoryError):
            testing.set_nomemory(start, start + 1)
            try:
                found = native.take((native.ANY,), write, value, True)
            finally:
                testing.remove_mem_hooks()
        failures += found is None
        assert found in (None, expected)
    assert 0 < failures < 60


def check_agreement():
    test_both_paths_agree_on_every_value_in_every_leaf()
    for seed, mode in itertools.product(range(300), MODES):
        compare_seed(seed, *mode)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("right", "wrong", "check"),
    [
        ("isfinite(PyFloat_AsDouble(value)) && ", "", check_agreement),
        ("(c == '\\\\') | (c == '$')", "(c == '\\\\')", check_agreement),
        ("AT(field, FIELD_PATCH_KEY)", "AT(field, FIELD_JSON_KEY)", check_agreement),
        ("pass->copies ? PySet_New(own) : ", "", check_agreement),
        (" || PyDict_Size(dict) != count", "", check_agreement),
        ("    Py_DECREF(pair);\n", "", check_no_leaks),
        ("        Py_DECREF(item);\n", "", check_no_leaks),
    ],
    ids=["NaN", "tag", "alias in patch", "shared set", "extra attribute", "pair", "item"],
)
def test_the_checks_find_a_deliberate_bug(tmp_path, monkeypatch, right, wrong, check):
    build = pytest.importorskip("bundle.native", reason="it needs hatchling")
    text = SOURCE.read_text()
    assert text.count(right) == 1
    (tmp_path / "bug.c").write_text(text.replace(right, wrong))
    build.compile_module(tmp_path / "bug.c", tmp_path / "bug.so", "-O0")
    monkeypatch.setattr(native, "take", load(tmp_path / "bug.so"))

    with pytest.raises(AssertionError):
        check()
