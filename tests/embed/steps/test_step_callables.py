"""Any callable is a step, and gets the call that a direct caller would make."""

from __future__ import annotations

import copy
import functools
import gc
import math
import os
import pickle
import sqlite3
import threading
import weakref
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, ParamSpec
from unittest import mock

import pydantic
import pytest

import fusee
from fusee import Context, EncodeError, Engine, Retry, workflow
from fusee.sdk.step import spec_of
from tests.support.aio import in_loop

if TYPE_CHECKING:
    from nowhere import Session

P = ParamSpec("P")
LOCK = threading.Lock()
"""Stands for a client or a connection: it can be neither stored nor copied."""


@dataclass
class Item:
    """No workflow names this class, so it can be stored only through an annotation."""

    n: int


def supplies(*first: Any, **named: Any) -> Any:
    def decorate(fn):
        @functools.wraps(fn)
        def wrapper(*args, **kwargs):
            return fn(*first, *args, **named, **kwargs)

        return wrapper

    return decorate


def consumes_keyword(fn):
    @functools.wraps(fn)
    def wrapper(*args, **kwargs):
        return kwargs.pop("times") * fn(*args, **kwargs)

    return wrapper


def loads_item(fn):
    @functools.wraps(fn)
    def wrapper(item_id, factor=1):
        return factor * fn(Item(item_id))

    return wrapper


def only_keywords(fn):
    @functools.wraps(fn)
    def wrapper(**kwargs):
        return fn(**kwargs)

    return wrapper


def without_wraps(fn):
    def wrapper(*args: P.args, **kwargs: P.kwargs):
        return fn(LOCK, *args, **kwargs)

    return wrapper


def leading(db: sqlite3.Connection, item: Item) -> int:
    assert db is LOCK
    return item.n


def trailing(item: Item, db) -> int:
    assert db is LOCK
    return item.n


def with_default(db: Session, n: int = 0) -> int:
    assert db is LOCK
    return n


def many(db, *items: Item, **more: Item) -> int:
    return sum(item.n for item in (*items, *more.values()))


def plain(item: Item) -> int:
    return item.n


def defaulted(n: int, db: sqlite3.Connection | None = LOCK, log: Session = None) -> int:
    return n if db is LOCK else -n


async def awaited(db: Session, item: Item) -> int:
    return item.n


def keyword_order(a: int = 0, **more: int) -> list[str]:
    return list(more)


class Service:
    def __init__(self) -> None:
        self.base = 10

    def __call__(self, item: Item) -> int:
        return self.base + item.n

    def add(self, a: int, b: int) -> int:
        return self.base + a + b

    add_one = functools.partialmethod(add, 1)

    @supplies(db=LOCK)
    def injected(self, item: Item, db: Session) -> int:
        return self.base + item.n


@dataclass
class AsyncHandler:
    n: int

    async def __call__(self) -> None: ...


def call(*args: Any, **kwargs: Any) -> tuple[tuple[Any, ...], dict[str, Any]]:
    return args, kwargs


CALLS = {
    "first supplied": (supplies(LOCK)(leading), call(Item(1)), '{"item":{"n":1}}'),
    "first supplied, keyword": (supplies(LOCK)(leading), call(item=Item(1)), '{"item":{"n":1}}'),
    "last supplied": (supplies(db=LOCK)(trailing), call(Item(1)), '{"item":{"n":1}}'),
    "call fits by count": (supplies(LOCK)(with_default), call(2), '{"n":2}'),
    "variadic": (
        supplies(LOCK)(many),
        call(Item(1), Item(2), x=Item(3)),
        '{"*":[{"n":1},{"n":2}],"**":{"x":{"n":3}}}',
    ),
    "async": (supplies(LOCK)(awaited), call(Item(1)), '{"item":{"n":1}}'),
    "keyword consumed": (
        consumes_keyword(plain),
        call(Item(2), times=3),
        '{"item":{"n":2},"**kwargs":{"times":3}}',
    ),
    "argument converted": (loads_item(plain), call(4), '{"*args":[4]}'),
    "more arguments": (loads_item(plain), call(4, 2), '{"*args":[4,2]}'),
    "keyword stays": (only_keywords(plain), call(item=Item(1)), '{"item":{"n":1}}'),
    "keyword order": (keyword_order, call(z=1, a=2, b=3), '{"a":2,"**":{"z":1,"b":3}}'),
    "without wraps": (without_wraps(with_default), call(3), '{"*":[3]}'),
    "partial": (functools.partial(trailing, db=LOCK), call(Item(1)), '{"item":{"n":1}}'),
    "partial of decorated": (
        functools.partial(supplies(LOCK)(many), Item(1)),
        call(Item(2)),
        '{"*":[{"n":2}]}',
    ),
    "updated partial": (
        functools.update_wrapper(functools.partial(leading, LOCK), leading),
        call(Item(1)),
        '{"item":{"n":1}}',
    ),
    "partial of a class": (functools.partial(Item), call(1), '{"n":1}'),
    "default": (defaulted, call(1), '{"n":1}'),
    "None is passed": (defaulted, call(1, None), '{"n":1,"db":null}'),
    "object": (Service(), call(Item(1)), '{"item":{"n":1}}'),
    "bound method": (Service().add, call(1, b=2), '{"a":1,"b":2}'),
    "partialmethod": (Service().add_one, call(2), '{"b":2}'),
    "decorated method": (Service().injected, call(Item(1)), '{"item":{"n":1}}'),
    "lru_cache": (functools.lru_cache(defaulted), call(n=1), '{"n":1}'),
    "singledispatch": (functools.singledispatch(plain), call(Item(1)), '{"item":{"n":1}}'),
    "class of async callables": (AsyncHandler, call(1), '{"n":1}'),
    "builtin": (math.gcd, call(4, 6), '{"*":[4,6]}'),
    "builtin class": (int, call("7"), '{"*":["7"]}'),
    "mock": (mock.MagicMock(return_value=5), call(1), '{"*":[1]}'),
}


SINCE_LEVEL_3 = {
    *("first supplied", "first supplied, keyword", "last supplied", "call fits by count"),
    *("variadic", "async", "keyword consumed", "argument converted", "more arguments"),
    *("updated partial", "default", "None is passed", "decorated method", "lru_cache"),
}
"""The cases that an older run refuses, because its code may have caught that error."""
ACCEPTED_LATER = pytest.mark.since_level(
    3, "only the arguments that a call passes must be storable"
)


@pytest.mark.parametrize("retry", [None, Retry(2)], ids=["once", "retried"])
@pytest.mark.parametrize(
    "case",
    [pytest.param(case, marks=[ACCEPTED_LATER] if case in SINCE_LEVEL_3 else []) for case in CALLS],
)
@in_loop
async def test_a_step_returns_what_a_direct_call_returns(case: str, retry: Retry | None) -> None:
    fn, (args, kwargs), recorded = CALLS[case]
    expected = fn(*args, **kwargs)
    expected = await expected if case == "async" else expected

    @workflow
    async def flow(ctx: Context) -> bool:
        return await ctx.options(retry=retry).step(fn, *args, **kwargs) == expected

    async with Engine.open(":memory:", workflows=[flow]) as engine:
        assert await engine.run(flow, "f")
        assert [entry.input for entry in await engine.get(flow, "f").journal()] == [recorded]


@pytest.mark.parametrize("case", CALLS)
def test_a_recorded_call_is_read_back_as_it_was_made(case: str) -> None:
    fn, (args, kwargs), recorded = CALLS[case]
    signature = spec_of(fn).signature

    layout = signature.layout(args, kwargs)

    assert signature.decode_step_call(recorded.encode(), layout) == (args, kwargs)


def test_a_recorded_call_outlives_new_parameters() -> None:
    def inserted(a: int, new: int = 5, b: int = 0) -> None: ...
    def before_rest(a: int, new: int = 5, *rest: int) -> None: ...
    def required(a: int, new: int) -> None: ...

    def read(fn: Any, recorded: bytes, *today: int) -> Any:
        signature = spec_of(fn).signature
        return signature.decode_step_call(recorded, signature.layout(today, {}))

    assert read(inserted, b'{"a":1,"b":2}', 7, 8, 9) == call(1, b=2)
    assert read(before_rest, b'{"a":1,"*":[2]}', 7, 8, 9) == call(1, 5, 2)
    assert read(before_rest, b'{"a":1,"*":[2]}', 7) == call(1, 5, 2)
    with pytest.raises(fusee.DecodeError, match="has no 'new'"):
        read(required, b'{"a":1}', 7, 8)


@pytest.mark.parametrize(
    ("fn", "args", "error", "words"),
    [
        (supplies()(plain), ("x",), EncodeError, "argument 'item'.*expected .*Item"),
        (only_keywords(plain), (1, 2), TypeError, "too many positional"),
        (defaulted, (1, LOCK), EncodeError, "argument 'db'"),
        (with_default, (1,), EncodeError, "'Session' of parameter 'db' cannot be resolved"),
        (supplies(LOCK)(with_default), (LOCK,), EncodeError, "'db'"),
    ],
)
def test_a_wrong_call_is_still_refused(fn: Any, args: Any, error: Any, words: str) -> None:
    with pytest.raises(error, match=words):
        spec_of(fn).signature.snapshot_call(args, {})


def test_a_message_does_not_show_what_a_partial_has_bound() -> None:
    def send(n: int, token: str) -> None: ...

    with pytest.raises(EncodeError) as refused:
        spec_of(functools.partial(send, token="s3cret")).signature.snapshot_call(("x",), {})

    assert "s3cret" not in str(refused.value)


OPTIONS: dict[str, Any] = {"name": "given", "retry": Retry(3), "timeout": 7, "read_only": True}


class Declared:
    @fusee.step(**OPTIONS)
    @staticmethod
    def above_static() -> None: ...

    @staticmethod
    @fusee.step(**OPTIONS)
    def below_static() -> None: ...

    @fusee.step(**OPTIONS)
    @classmethod
    def above_class(cls) -> None: ...

    @classmethod
    @fusee.step(**OPTIONS)
    def below_class(cls) -> None: ...

    @fusee.step(**OPTIONS)
    def __call__(self) -> None: ...


class Frozen(pydantic.BaseModel, frozen=True):
    def __call__(self) -> None: ...


@pytest.mark.parametrize(
    "fn",
    [
        Declared.above_static,
        Declared.below_static,
        Declared.above_class,
        Declared().below_class,
        Declared(),
        fusee.step(**OPTIONS)(functools.partial(plain)),
        fusee.step(timeout=7)(functools.partial(Declared.below_static)),
        fusee.step(**OPTIONS)(Service().add),
        fusee.step(**OPTIONS)(Frozen()),
        fusee.step(**OPTIONS)(math.gcd),
        functools.cache(Declared.below_static),
    ],
)
def test_options_hold_wherever_the_decorator_stands(fn: Any) -> None:
    spec = spec_of(fn)

    assert [spec.name, spec.options.retry, spec.options.timeout_s, spec.options.read_only] == list(
        OPTIONS.values()
    )


def test_a_callable_object_and_a_partial_are_unchanged_and_picklable_after_a_call() -> None:
    service, bound = Service(), functools.partial(plain, Item(3))

    assert spec_of(service).signature is spec_of(Service()).signature
    spec_of(bound)

    assert vars(service) == {"base": 10}
    assert pickle.loads(pickle.dumps(service))(Item(1)) == 11
    assert pickle.loads(pickle.dumps(bound))() == copy.deepcopy(bound)() == 3


def pid(db: Session, item: Item) -> int:
    return os.getpid()


class Worker:
    @fusee.step(process=True)
    def __call__(self) -> int:
        return pid(None, Item(1))

    @fusee.step(process=True)
    @classmethod
    def of_class(cls) -> int:
        return pid(None, Item(1))


@fusee.step(process=True)
@supplies(LOCK)
def injected_pid(db: Session, item: Item) -> int:
    return pid(db, item)


@pytest.mark.real
@in_loop
async def test_such_callables_run_in_worker_processes() -> None:
    @workflow
    async def flow(ctx: Context) -> list[int]:
        return [
            await ctx.step(Worker()),
            await ctx.step(Worker.of_class),
            await ctx.step(injected_pid, Item(1)),
            await ctx.step(functools.partial(injected_pid, item=Item(1))),
            await ctx.step(fusee.step(process=True)(functools.partial(pid, None)), Item(1)),
        ]

    async with Engine.open(":memory:", workflows=[flow], step_processes=1) as engine:
        (worker,) = set(await engine.run(flow, "f"))

    assert worker != pid(None, Item(1))


def weigh(first: Item, second: Item, third: int) -> int:
    return first.n + second.n + third


def test_partials_share_their_signature_and_it_keeps_no_argument_alive():
    item = Item(1)
    alive = weakref.ref(item)
    signature = spec_of(functools.partial(weigh, item)).signature
    del item
    gc.collect()

    assert alive() is None
    assert spec_of(functools.partial(weigh, Item(2))).signature is signature
    assert spec_of(functools.partial(weigh, 1, 2)).signature.encode_call((3,), {}) == b'{"third":3}'
