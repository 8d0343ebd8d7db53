"""The messages `start`, `result` and `read`, and the parking of runs above `loaded_max`."""

import pytest

from tests.host.driver import HANG_S, Continue, Failure, Program
from tests.support.waiting import wait_until

pytestmark = pytest.mark.real
LOADED_MAX = 8


async def echo(_ctx, *value):
    if value == ("fail",):
        raise Failure({"type": "Declined", "message": "no", "stack": "at app:1", "data": {"a": 1}})
    return Continue("next") if value == ("continue",) else list(value)


async def waits(ctx):
    return await ctx.op("wait", name="end")


async def long_lived(ctx):
    for _ in range(20):
        await ctx.step("work", lambda *_: None)
    return await waits(ctx)


async def writes(ctx, left):
    ctx.do("write", stream="out", value=await ctx.op("wait", name="item"))
    return Continue(left - 1) if left else None


@pytest.fixture(scope="module")
def program():
    opened = Program([echo, writes], dir=":memory:", features=["run_calls", "read"])
    yield opened
    opened.kill()


@pytest.mark.parametrize(
    "given", [[], [None], [{"$fusee": 1}], [{"$js": 1}], ["fail"], ["continue"]]
)
def test_a_start_and_its_result_have_the_answers_of_the_routes(program, given):
    run_id, fields = f"direct-{given}", {"input": given[0]} if given else {}
    program.start(echo, "routed" + run_id.encode().hex(), *given)

    started = program.ask("start", workflow="echo", workflow_id=run_id, **fields)
    end = program.ask("result", workflow_id=run_id, ordinal=1)

    assert started == (200, {"id": run_id, "ordinal": 1, "started": True, "input_differs": False})
    assert end == (200, program.end("routed" + run_id.encode().hex()))


def test_a_start_is_repeated_by_its_key_also_through_the_route(program):
    fields = {"workflow": "echo", "workflow_id": "once", "input": 1}
    body = {"workflow": "echo", "id": "once", "input": {"input": 1}}
    first = program.ask("start", key="k", **fields)
    program.result("once")

    assert program.ask("start", key="k", **fields) == first
    headers = {"Idempotency-Key": "k"}
    assert program.ask("call", method="POST", path="/runs", headers=headers, body=body) == first
    refused = program.ask("start", **fields)
    assert refused == program.ask("call", method="POST", path="/runs", body=body)
    assert refused[0] == 409


@pytest.mark.parametrize(
    ("kind", "fields", "status"),
    [
        ("start", {"workflow": "unknown", "workflow_id": "a"}, 404),
        ("start", {"workflow": "echo", "workflow_id": "a", "version": "2"}, 404),
        ("start", {"workflow": "echo", "workflow_id": ""}, 400),
        ("start", {"workflow": "echo", "workflow_id": "a", "key": ""}, 400),
        ("start", {"workflow": "echo", "workflow_id": "a", "input": "x" * 2**22}, 413),
        ("result", {"workflow_id": "unknown"}, 404),
        ("result", {"workflow_id": "a", "ordinal": 0}, 400),
        ("read", {"workflow_id": "unknown", "stream": "out"}, 404),
        ("read", {"workflow_id": "a", "stream": ""}, 400),
        ("read", {"workflow_id": "a", "stream": "out", "after": -1}, 400),
    ],
)
def test_a_bad_call_fails_alone(program, kind, fields, status):
    assert program.ask(kind, **fields)[0] == status


def test_each_read_waits_for_the_next_item_along_the_chain(program):
    program.start(writes, "chain", 2)
    place, values = {"workflow_id": "chain", "stream": "out"}, []
    replies = program._replies[0]
    for item in ("a", None, "c"):
        program.send("read", id=0, **place)
        program.call("POST", "/runs/chain/signals/item", item)
        page = replies.get(timeout=HANG_S)
        place |= {"ordinal": page["ordinal"], "after": page["after"]}
        values.append([(entry["ordinal"], entry["value"]) for entry in page["entries"]])
    _, last = program.ask("read", **place)

    assert values == [[(1, "a")], [(2, None)], [(3, "c")]]
    assert (last["entries"], last["status"]) == ([], "completed")


def test_a_feature_that_the_host_lacks_ends_it(open_host):
    refused = open_host([echo], dir=":memory:", features=["flying"])

    assert "batches" in refused.hello["features"]
    assert "'flying'" in refused.first["error"]["message"]


def test_waiting_runs_above_the_limit_are_parked_and_go_on(open_host):
    # While time skips, nothing else parks a run.
    program = open_host([waits], dir=":memory:", skip_time=True, loaded_max=LOADED_MAX)
    ids = [f"waits-{number}" for number in range(3 * LOADED_MAX)]
    for run_id in ids:
        program.start(waits, run_id)
    wait_until(lambda: len(program.runs) <= LOADED_MAX)
    loaded = [run.begin["id"] for run in list(program.runs.values())]
    for run_id in ids:
        program.call("POST", f"/runs/{run_id}/signals/end", run_id)

    assert ids[0] not in loaded
    assert [program.result(run_id) for run_id in ids] == ids


def test_the_limit_drops_the_cached_code_of_a_parked_run_first(open_host, tmp_path):
    program = open_host([waits, long_lived], dir=str(tmp_path), loaded_max=2)

    def loaded():
        return {run.begin["id"] for run in list(program.runs.values())}

    program.start(long_lived, "cached")
    wait_until(lambda: len(program.attempts) == 20)
    # A short run keeps no code. After two of them are parked in turn, so is the older run.
    for run_id in ("short-1", "short-2"):
        program.start(waits, run_id)
        wait_until(lambda: len(loaded()) == 2)
        wait_until(lambda: loaded() == {"cached"})
    for run_id in ("new-1", "new-2"):
        program.start(waits, run_id)
    wait_until(lambda: "cached" not in loaded())

    assert loaded() == {"new-1", "new-2"}
    program.call("POST", "/runs/cached/signals/end", "woken")
    assert program.result("cached") == "woken"
