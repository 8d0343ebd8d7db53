"""Generated exceptions are the same in a workflow, on replay, from a query and as a result."""

from __future__ import annotations

import dataclasses
from collections import Counter, OrderedDict, defaultdict, deque
from datetime import UTC
from http import HTTPStatus
from types import SimpleNamespace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import fusee
from fusee import Context, Engine, QueryFailed, RetriesExhausted, Retry, WorkflowFailed
from fusee.base.run_rules import call_at_level
from tests.embed.group.test_calls import three
from tests.support import error_fields as app
from tests.support.aio import in_loop
from tests.support.failures import proceed, raise_it, raised_by, round_trip, views_of

TEXTS = st.text(st.characters(exclude_categories=["Cs"], exclude_characters="?&@"), max_size=8)
KEYS = st.one_of(
    TEXTS,
    st.just("$fusee"),
    st.integers(),
    st.sampled_from([*app.Reason, *app.Word, HTTPStatus.GONE, app.Access(3), app.Access(0)]),
    st.tuples(st.integers(), TEXTS),
    st.builds(app.Detail, st.integers()),
)
LEAVES = st.one_of(
    KEYS,
    st.none(),
    st.booleans(),
    st.floats(),
    st.complex_numbers(),
    st.fractions(),
    st.decimals(),
    st.uuids(),
    st.just(b"\x00\xff"),
    st.just(range(1, 9, 2)),
    st.datetimes(timezones=st.sampled_from([None])),
    st.datetimes(timezones=st.just(UTC)).map(lambda moment: moment.replace(fold=0)),
    st.dates(),
    st.timedeltas(),
    st.builds(app.Doubled, st.integers()),
    st.frozensets(KEYS, max_size=3),
)


def errors(values):
    return st.one_of(
        st.builds(app.Declined, values, reason=values),
        st.builds(app.Slotted, reason=values),
        st.builds(KeyError, values),
        st.builds(OSError, st.integers(1, 120), TEXTS, TEXTS),
    )


def containers(values):
    lists, dicts = st.lists(values, max_size=3), st.dictionaries(KEYS, values, max_size=3)
    return st.one_of(
        lists,
        dicts,
        lists.map(tuple),
        lists.map(lambda items: deque(items, 5)),
        dicts.map(OrderedDict),
        dicts.map(lambda items: defaultdict(list, items)),
        st.lists(KEYS, max_size=3).map(Counter),
        st.builds(app.Detail, values),
        st.builds(app.Attributed, values),
        st.builds(app.Structured, values),
        st.builds(app.Model, value=values),
        st.builds(app.Pair, values, st.integers()),
        st.builds(SimpleNamespace, value=values),
        errors(values),
    )


def with_cause(error, cause):
    error.__cause__ = cause
    return error


SINGLE = errors(st.recursive(LEAVES, containers, max_leaves=6))
ERRORS = st.one_of(
    SINGLE,
    st.builds(with_cause, SINGLE, SINGLE),
    st.builds(ExceptionGroup, TEXTS, st.lists(SINGLE, min_size=1, max_size=3)),
)


def visible(value):
    """Return all that code can see of a value, in a form that `==` compares exactly."""
    if isinstance(value, BaseException):
        names = ("args", "reason", "errno", "filename", "exceptions", "__cause__")
        parts = [visible(getattr(value, name, None)) for name in names]
    elif isinstance(value, dict):
        parts = [visible(list(value.items())), getattr(value, "default_factory", None)]
    elif isinstance(value, (list, tuple, deque)):
        parts = [*map(visible, value), getattr(value, "maxlen", None)]
    elif isinstance(value, frozenset):
        parts = [value]
    elif isinstance(
        value, (app.Detail, app.Attributed, app.Structured, app.Model, SimpleNamespace)
    ):
        parts = [visible(value.value), getattr(value, "model_fields_set", None)]
    else:
        parts = [repr(value)]
    return type(value), parts


@settings(max_examples=150)
@given(ERRORS)
def test_a_generated_error_is_the_same_after_one_recording_and_after_two(error):
    once = round_trip(error)

    assert visible(once) == visible(error)
    assert visible(round_trip(once)) == visible(error)


@pytest.mark.since_level(3, "the attributes of an error keep their types")
@settings(max_examples=30)
@given(ERRORS)
def test_a_generated_error_is_the_same_live_on_replay_from_a_query_and_as_a_result(error):
    def fail():
        raise error

    for seen in views_of(fail):
        assert visible(seen) == visible(error)


@pytest.mark.parametrize("reason", [app.Reason.FUNDS, app.Detail(1), {1: 2}, [KeyError("k")]])
def test_the_comparison_notices_a_field_that_became_text(reason):
    error = app.Declined(reason=reason)

    assert visible(call_at_level(2, round_trip, error)) != visible(error)


@pytest.mark.since_level(3, "the attributes of an error keep their types")
def test_a_frozen_dataclass_is_an_error_like_any_other():
    def fail():
        raise app.Frozen(app.Reason.FUNDS)

    for seen in views_of(fail):
        assert dataclasses.astuple(seen) == (app.Reason.FUNDS,)


def decline():
    raise app.Declined(reason={app.Reason.FUNDS: [app.Detail(3), KeyError("k")]})


@fusee.workflow
async def declines(ctx: Context) -> None:
    ctx.on_query(raise_it)(decline)
    await ctx.wait_for(proceed)
    decline()


@pytest.mark.since_level(3, "the attributes of an error keep their types")
@in_loop
async def test_a_caller_on_a_backup_gets_the_fields_of_an_error():
    async with three(declines) as (_, (_, backup, _)):
        run = await backup.engine.start(declines, "run")
        with pytest.raises(QueryFailed) as queried:
            await run.query(raise_it)
        await run.signal(proceed)
        with pytest.raises(WorkflowFailed) as failed:
            await run.result()

    for seen in (queried.value.__cause__, failed.value.__cause__):
        assert visible(seen) == visible(raised_by(decline))


@fusee.step(process=True, retry=Retry(2, initial="1ms"))
def decline_in_a_worker() -> None:
    decline()


@fusee.workflow
async def uses_a_worker(ctx: Context) -> None:
    await ctx.step(decline_in_a_worker)


@pytest.mark.real
@pytest.mark.slow
@in_loop
async def test_the_last_error_of_a_worker_process_keeps_its_fields():
    async with Engine.open(":memory:", workflows=[uses_a_worker]) as engine:
        with pytest.raises(WorkflowFailed) as failed:
            await engine.run(uses_a_worker, "run")

    assert isinstance(failed.value.__cause__, RetriesExhausted)
    assert visible(failed.value.__cause__.last) == visible(raised_by(decline))
