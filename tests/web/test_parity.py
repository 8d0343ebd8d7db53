"""The HTTP API has every call of the Python API, with every argument, and nothing else."""

from __future__ import annotations

import inspect

import pytest

from fusee import Engine, Queues, Run, Schedules, UpdateHandle
from fusee.embed.bulk import Bulk
from fusee.embed.limits import Limits
from fusee.web.api.routes import ROUTES
from fusee.web.identity import Role

CLASSES = (Engine, Run, UpdateHandle, Schedules, Limits, Queues, Bulk)
ROUTE_OF = {
    "Engine.start": "start_run",
    "Engine.run": "start_workflow",
    "Engine.options": "start_run",
    "Engine.signal_with_start": "start_run",
    "Engine.update_with_start": "start_run",
    "Engine.runs": "list_runs",
    "Engine.count": "count_runs",
    "Engine.tree": "get_tree",
    "Engine.delete": "delete_run",
    "Engine.complete": "complete",
    "Engine.fail": "fail_completion",
    "Engine.heartbeat": "send_heartbeat",
    "Run.result": "get_result",
    "Run.describe": "describe_run",
    "Run.journal": "get_journal",
    "Run.read": "read_stream",
    "Run.latest": "get_latest_item",
    **{
        f"Run.{verb}": f"{verb}_run"
        for verb in [
            "signal",
            "query",
            "update",
            "cancel",
            "terminate",
            "pause",
            "resume",
            "retry",
            "reset",
        ]
    },
    "Run.start_update": "start_update",
    "Run.get_update": "get_update_result",
    "UpdateHandle.result": "get_update_result",
    **{
        f"Schedules.{verb}": f"{verb}_schedule"
        for verb in ["put", "pause", "resume", "trigger", "backfill", "delete", "describe"]
    },
    "Schedules.options": "put_schedule",
    "Schedules.next": "get_next_times",
    "Schedules.list": "list_schedules",
    "Engine.bulk": "bulk_cancel",
    **{
        f"Bulk.{verb}": f"bulk_{verb}"
        for verb in ["cancel", "terminate", "pause", "resume", "retry", "signal", "delete"]
    },
    "Queues.list": "list_queues",
    **{f"Queues.{verb}": f"{verb}_queue" for verb in ["pause", "resume", "set", "reset"]},
    "Limits.list": "list_limits",
    "Limits.set": "set_limit",
    "Limits.reset": "reset_limit",
}
NOT_CALLS = {"Engine.open", "Engine.close", "Engine.get", "Engine.serve"}
"""They concern the calling process. The routes of step workers do what `serve` does."""
ONLY_IN_HTTP = {"get_types", "get_workflow_result"}
"""Python has the types in its code."""
FIELDS_OF = {
    "args": {"input"},
    "kwargs": {"input"},
    "workflow_id": {"id"},
    "ordinal": {"run"},
    "timeout": {"wait"},
    "note": {"reason"},
    "error": {"message"},
    "progress": {"wait"},
    "match": {"query"},
    "value": {"BODY", "signal", "update"},
    "details": {"BODY"},
    **{name: {"name"} for name in ("signal", "query", "update", "limit", "queue", "workflow")},
    "stream": {"name"},
    **{name: {"KEY"} for name in ("request_id", "signal_id", "update_id")},
}
"""Where an argument goes if the route has no field of its name."""


def python_calls(classes):
    return {
        f"{cls.__name__}.{name}": function
        for cls in classes
        for name, function in inspect.getmembers(cls, inspect.isfunction)
        if not name.startswith("_")
    }


def fields_of(route):
    body = getattr(route.body, "__struct_fields__", ("BODY",) if route.body else ())
    key = ("KEY",) if route.takes_key else ()
    return {*route.variables, *route.parameters.__struct_fields__, *body, *key}


def differences(classes, routes):
    # The routes of step workers are a protocol of their own.
    by_name = {one.handler.__name__: one for one in routes if one.role is not Role.WORK}
    calls = python_calls(classes)
    found = [f"{name} has no call" for name in by_name.keys() - {*ROUTE_OF.values(), *ONLY_IN_HTTP}]
    found += [f"{name} is not in Python" for name in ROUTE_OF.keys() - calls.keys()]
    for name in calls.keys() - NOT_CALLS:
        route = by_name.get(ROUTE_OF.get(name))
        if route is None:
            found.append(f"{name} has no route")
            continue
        for argument, parameter in list(inspect.signature(calls[name]).parameters.items())[1:]:
            if parameter.annotation is None:
                continue  # It exists only to be refused with advice.
            if not {argument, *FIELDS_OF.get(argument, ())} & fields_of(route):
                found.append(f"the route of {name} lacks {argument}")
    return sorted(found)


def test_the_two_apis_are_equal():
    assert differences(CLASSES, ROUTES) == [], "add the route, and its line in ROUTE_OF"


@pytest.mark.parametrize(
    ("added", "difference"),
    [
        ({"freeze": lambda self: None}, "Run.freeze has no route"),
        ({"pause": lambda self, until: None}, "the route of Run.pause lacks until"),
    ],
)
def test_a_new_call_or_argument_is_noticed(added, difference):
    classes = [type("Run", (Run,), added) if cls is Run else cls for cls in CLASSES]

    assert differences(classes, ROUTES) == [difference]
