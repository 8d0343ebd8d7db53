"""The features, as programs and calls of the conformance suite, which every SDK can execute."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

Json = dict[str, Any]


class Case(NamedTuple):
    """One operation. `@` stands for the first part of its IDs, and a call's default ID is `@`."""

    main: list[Json]
    calls: list[Json]
    before: Sequence[Json] = ()
    """Calls that are not measured. `ready` waits until a run answers a query."""
    repeats: int = 1
    """How often the calls are made. `#` stands for the number of the repeat."""


class Feature(NamedTuple):
    """An operation for each size of its input."""

    text: str
    small: int
    case: Callable[[int], Case]


START, RESULT, READY = {"call": "start", "input": 0}, {"call": "result"}, {"call": "ready"}
CANCEL = [{"call": "control", "action": "cancel", "reason": ""}, RESULT | {"is_cancelled": True}]
STEP, RETURN = {"do": "step", "name": "a"}, {"do": "return", "value": 0}
ON_QUERY, WAIT = {"do": "on_query", "name": "get"}, {"do": "wait", "signal": "stop"}
HANDLERS = [
    ON_QUERY,
    {"do": "on_signal", "signal": "put", "is_silent": True},
    {"do": "on_update", "name": "set", "is_silent": True},
    WAIT,
]
OTHER_WORKFLOWS = {"quick": [RETURN], "waits": [ON_QUERY, WAIT]}
REPEATS = 20


def _rows(count: int) -> list[Json]:
    return [
        {"city": f"Town {n * 7919}", "at": [n / 8, -n], "open": n % 3 == 0, "tags": {"zone": None}}
        for n in range(count)
    ]


def _all(parts: list[Json]) -> list[Json]:
    """Begin operations, and await each. An interpreter's own `all` may take quadratic time."""
    begun = [part | {"as": str(n)} for n, part in enumerate(parts)]
    return begun + [{"do": "await", "handle": part["as"]} for part in begun]


def _children(workflow: str, count: int) -> list[Json]:
    child = {"do": "child", "workflow": workflow, "input": 0}
    return _all([child | {"id": f"@-{n}"} for n in range(count)])


def _timers(duration: str, count: int) -> list[Json]:
    return _all([{"do": "sleep", "duration": duration}] * count)


def _starts(count: int, **options: object) -> list[Json]:
    return [START | {"id": f"@-{n}", "options": options} for n in range(count)]


def _run(*program: Json) -> Case:
    return Case([*program, RETURN], [START, RESULT])


def _finished(program: list[Json], *calls: Json, repeats: int = 1) -> Case:
    return Case([*program, RETURN], list(calls), [START, RESULT], repeats)


def _with_input(program: list[Json], count: int, repeats: int) -> Case:
    calls = [START | {"id": "@-#", "input": _rows(count)}, RESULT | {"id": "@-#"}]
    return Case([*program, RETURN], calls, (), repeats)


def _message(count: int, **call: object) -> Case:
    return Case(HANDLERS, [call | {"value": _rows(count)}], [START, READY], REPEATS)


def _writes(count: int) -> list[Json]:
    return [STEP | {"writes": [f"word {n}" for n in range(count)]}]


def _queue(count: int) -> Case:
    queue = {"call": "queue", "name": "@-q"}
    calls = [queue | {"action": "resume"}, RESULT | {"id": f"@-{count - 1}"}]
    return Case([RETURN], calls, [queue | {"action": "pause"}, *_starts(count, queue="@-q")])


def _search(count: int) -> Case:
    call = {"call": "list", "query": "Batch = '@'", "count": count}
    return Case([RETURN], [call], _starts(count, search={"Batch": "@"}), 5)


def _cancel_children(count: int) -> Case:
    before = [START, READY | {"id": f"@-{count - 1}"}]
    return Case(_children("waits", count), CANCEL, before)


FEATURES = {
    "start": Feature("a run with an input of N rows", 100, lambda n: _with_input([], n, REPEATS)),
    "step": Feature(
        "a run whose 10 steps take and return N rows",
        100,
        lambda n: _with_input([STEP | {"input": "$input", "echoes": True}] * 10, n, 2),
    ),
    "chain": Feature("a run of N steps in a row", 100, lambda n: _run(*[STEP] * n)),
    "map": Feature("a run of N parallel steps", 200, lambda n: _run(*_all([STEP] * n))),
    "child": Feature("a run with N children", 50, lambda n: _run(*_children("quick", n))),
    "timer": Feature("a run with N parallel timers", 200, lambda n: _run(*_timers("1ms", n))),
    "signal": Feature(
        "a signal of N rows", 100, lambda n: _message(n, call="signal", signal="put")
    ),
    "query": Feature(
        "a query that takes and returns N rows",
        100,
        lambda n: _message(n, call="query", name="get"),
    ),
    "update": Feature(
        "an update of N rows",
        100,
        lambda n: _message(n, call="update", name="set", update_id="#", waits=True),
    ),
    "write": Feature("a run that streams N items", 300, lambda n: _run(*_writes(n))),
    "read": Feature(
        "reading N items",
        300,
        lambda n: _finished(_writes(n), {"call": "read", "count": n}, repeats=5),
    ),
    "queue": Feature("emptying a queue of N runs", 30, _queue),
    "search": Feature("listing N runs by an attribute", 50, _search),
    "describe": Feature(
        "describing a run with N pending timers",
        200,
        lambda n: Case([ON_QUERY, *_timers("1d", n)], [{"call": "describe"}], [START, READY], 5),
    ),
    "cancel": Feature(
        "cancelling a run with N pending timers",
        200,
        lambda n: Case([ON_QUERY, *_timers("1d", n)], CANCEL, [START, READY]),
    ),
    "cancel-tree": Feature("cancelling a run with N children", 50, _cancel_children),
    "reset": Feature(
        "resetting a run to the last of N steps",
        100,
        lambda n: _finished([STEP] * n, {"call": "reset", "to": n}, RESULT),
    ),
}
