"""The good messages and commands, from which the bad ones are made."""

import uuid

_SHORT = "wait=0.01"
VALUE = {"amount": [1.5, "a"]}
ERROR = {
    "type": "Declined",
    "message": "no",
    "stack": "Declined: no\n at pay",
    "data": VALUE,
    "cause": {"type": "Error", "message": "why"},
}
PLAIN_STEP = {"type": "step", "name": "plain", "input": VALUE}
FAILING_STEP = {"type": "step", "name": "fails", "retry": {"attempts": 2, "initial": "1ms"}}
WRITING_STEP = {"type": "step", "name": "writes", "heartbeat": "1h"}
POOL_STEP = {**WRITING_STEP, "pool": "p", "pool_timeout": "1h"}
SERVE = {"type": "serve", "pools": ["p"], "steps": ["writes"], "slots": 1}
OPERATIONS = [
    PLAIN_STEP,
    FAILING_STEP,
    WRITING_STEP,
    {"type": "step", "name": "limited", "timeout": "1h", "limits": [{"name": "l", "size": 2}]},
    {"type": "sleep", "name": "nap", "duration": 0.001},
    {"type": "wait", "name": "go", "schema": 0, "timeout": "1h"},
    {"type": "completion", "name": "c", "timeout": "5ms"},
    {"type": "send", "name": "go", "workflow_id": "a", "value": VALUE},
    {"type": "cancel_run", "workflow_id": "nobody"},
    {
        "type": "child",
        "workflow": "leaf",
        "workflow_id": "kid",
        "input": VALUE,
        "options": {"memo": VALUE, "search": {"n": 1}, "timeout": "1h", "reuse": "allow"},
    },
]
OTHER_COMMANDS = [
    {"type": "now", "value": 1_800_000_000_000_000},
    {"type": "random", "value": 0.5},
    {"type": "uuid", "value": str(uuid.UUID(int=1, version=4))},
    {"type": "patched", "name": "p", "value": True},
    {"type": "search", "attributes": {"n": 1, "tags": ["a"]}},
    {"type": "write", "stream": "s", "value": VALUE},
    {"type": "status", "text": "busy"},
    {"type": "log", "level": "debug", "text": "a line"},
]
HANDLERS = [
    {"type": "on_signal", "name": "poke"},
    {"type": "on_query", "name": "ask"},
    {"type": "on_update", "name": "add", "validates": True},
]
RETURN = {"type": "return", "value": VALUE}
ENDS = [
    RETURN,
    {"type": "fail", "error": ERROR},
    {"type": "fail", "error": ERROR, "hold": True},
    {"type": "continue", "input": VALUE},
]


def _call(method, path, body=None):
    return {"type": "call", "method": method, "path": path, "headers": {"a": "b"}, "body": body}


def starts_of(run_id):
    """Return the two forms of a start."""
    return [
        _call("POST", "/runs", {"id": run_id, "workflow": "main", "input": {"input": VALUE}}),
        {"type": "start", "workflow": "main", "workflow_id": run_id, "input": VALUE},
    ]


def messages_to(run_id):
    return [
        _call("POST", f"/runs/{run_id}/queries/ask", VALUE),
        _call("POST", f"/runs/{run_id}/updates/add?{_SHORT}", VALUE),
        _call("POST", f"/runs/{run_id}/signals/poke", VALUE),
        _call("POST", f"/runs/{run_id}/signals/go", VALUE),
        _call("POST", f"/runs/{run_id}/cancel", {"reason": "enough"}),
    ]


def reports_of(run_id):
    return [_call("GET", f"/runs/{run_id}{part}") for part in (f"/result?{_SHORT}", "", "/journal")]


LIST = _call("GET", "/runs")
SIMULATION_CALLS = [
    {"type": "crash"},
    {"type": "skip", "duration": "2h"},
    {"type": "report", "replays": 1},
    {"type": "reseed", "seed": 1},
]
