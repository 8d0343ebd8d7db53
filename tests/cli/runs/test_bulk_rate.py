"""At a high rate, a bulk command overlaps its requests, and reports what it would one at a time."""

from __future__ import annotations

import asyncio
import json

import pytest

from fusee import Context, Signal, workflow
from fusee.admin import messages
from fusee.admin.socket.client import OwnerClient
from fusee.admin.status import poll
from fusee.api.requests import ControlRequest
from fusee.base.errors import NoQuorum, StorageFull
from fusee.runtime.admin_target import OwnerTarget
from tests.support.aio import in_loop
from tests.support.fakes.owners import live
from tests.support.groups.clusters import replicas

RUNS = 211
QUERY = "--query", "run = 1 ORDER BY started", "--yes"
FAST = *QUERY, "--rate", "10000/s"
go = Signal[None]("go")


@workflow
async def waits(ctx: Context) -> None:
    await ctx.wait_for(go)


async def start_runs(engine, count=RUNS):
    await asyncio.gather(*(engine.start(waits, f"r{number:03}") for number in range(count)))


@pytest.fixture
def owner(tmp_path):
    with live(tmp_path, [waits]) as engine:
        engine.call(lambda: start_runs(engine.engine))
        yield engine


@pytest.fixture
def runs(fusee, owner, tmp_path):
    return lambda *words: fusee("runs", *words, "--dir", tmp_path)


@pytest.fixture
def sizes(monkeypatch):
    """How many changes each message to an engine has carried."""
    found, ask = [], OwnerClient.ask

    def counted(client, message):
        if isinstance(message, messages.SendCalls):
            found.append(len(message.requests))
        elif isinstance(message, messages.SendCall) and message.request.changes:
            found.append(1)
        return ask(client, message)

    monkeypatch.setattr(OwnerClient, "ask", counted)
    return found


def before_each_request(monkeypatch, act):
    call = OwnerTarget.call

    async def called(target, request):
        if isinstance(request, ControlRequest):
            await act(request)
        return await call(target, request)

    monkeypatch.setattr(OwnerTarget, "call", called)


def test_the_first_run_goes_alone_and_then_a_hundred_are_in_flight(runs, sizes, monkeypatch):
    hundred = asyncio.Barrier(100)

    async def meet(request):
        if "r001" <= request.workflow_id <= "r200":
            await hundred.wait()

    before_each_request(monkeypatch, meet)
    done = runs("terminate", *FAST)

    assert (done.stdout, sizes) == (f"terminated {RUNS} runs (durable)\n", [1, 100, 100, 10])


@pytest.mark.parametrize(
    ("rate", "expected"), [((), [1, 1, 1, 1, 1]), (("--rate", "100/s"), [1, 2, 2])]
)
def test_the_rate_sets_the_size_of_a_message_and_the_pauses(
    runs, sizes, monkeypatch, rate, expected
):
    class Clock:
        now_s = 0.0

        def monotonic(self):
            return self.now_s

        def sleep(self, pause_s):
            self.now_s += pause_s

    monkeypatch.setattr("fusee.cli.runs.bulk.time", clock := Clock())
    runs("pause", "--query", "id < 'r005'", "--yes", *rate)

    assert sizes == expected
    assert clock.now_s == pytest.approx(0.03 if rate else 0.08)


def test_refusals_and_results_are_in_the_order_of_the_query(runs, monkeypatch):
    async def refuse(request):
        number = int(request.workflow_id[1:])
        for _ in range(RUNS - number):  # The later requests end first.
            await asyncio.sleep(0)
        if number % 50 == 7:
            raise StorageFull("no room")

    before_each_request(monkeypatch, refuse)
    listed = runs("list", *QUERY[:2], "-o", "tsv").stdout.splitlines()[1:]
    order = [line.split("\t")[0] for line in listed]
    refused = runs("pause", *FAST)
    reset = runs("reset", *FAST, "--to", "1", "--dry-run", "-o", "tsv")

    assert refused.exit_code == 1
    assert refused.stderr.splitlines() == [
        *(f"note: {name}/1: no room" for name in order if int(name[1:]) % 50 == 7),
        f"fusee: {RUNS - 5} runs done, 5 refused; to continue, repeat the command",
    ]
    assert [line.split("\t")[0] for line in reset.stdout.splitlines()[1:]] == order


def test_an_error_ends_the_command_and_the_other_runs_of_its_message_count(runs, monkeypatch):
    async def fail(request):
        if request.workflow_id == "r050":
            raise NoQuorum("no primary")

    with monkeypatch.context() as patch:
        before_each_request(patch, fail)
        failed = runs("terminate", *FAST)

    assert failed.exit_code == 4
    assert "after 100 runs, at r050/1: no primary; to continue" in failed.stderr
    assert runs("terminate", *FAST).stdout == f"terminated {RUNS - 100} runs (durable)\n"


def test_an_interruption_says_which_runs_are_in_doubt_and_how_to_resume(runs, monkeypatch):
    ask = OwnerClient.ask

    def interrupted(client, message):
        answer = ask(client, message)
        if isinstance(message, messages.SendCalls):
            raise KeyboardInterrupt
        return answer

    with monkeypatch.context() as patch:
        patch.setattr(OwnerClient, "ask", interrupted)
        first = runs("signal", *FAST, "other", "--id", "x")
    second = runs("signal", *FAST, "other", "--id", "x")

    assert first.exit_code == 130
    assert "interrupted after 1 runs; the next 100 runs may be done too; to resume" in first.stderr
    assert second.stdout == f"signalled {RUNS} runs (durable)\n"
    assert json.loads(runs("show", "r050", "-o", "json").stdout)["run"]["unread_signals"] == {
        "other": 1
    }


@pytest.mark.real
@in_loop
async def test_a_group_gets_all_requests_on_one_connection(fusee, tmp_path, monkeypatch):
    connected, connect = [], poll._connect

    def counted(address, context):
        connected.append(address)
        return connect(address, context)

    async with replicas(tmp_path, waits) as group:
        primary = await group.primary()
        await group.until_connected()
        await start_runs(group.engines[primary])
        monkeypatch.setattr(poll, "_connect", counted)
        monkeypatch.setattr("fusee.cli.target.replicas.BRIEF_S", 300)
        monkeypatch.setattr("fusee.cli.target.replicas._obstacle", lambda _: "")
        seed = next(address for name, address in group.addresses.items() if name != primary)

        done = await asyncio.to_thread(fusee, "runs", "terminate", *FAST, "--seed", seed)

    assert done.stdout == f"terminated {RUNS} runs (durable)\n"
    assert connected == [seed, seed]  # At its end, the command asks whether the engine is paused.
