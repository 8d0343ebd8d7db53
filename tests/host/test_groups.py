"""Hosted engines in a group and on a server: failovers, older releases, and deadlines."""

import signal
import threading
import time

import pytest
from click.testing import CliRunner

from cluster.local.ports import free_ports
from fusee.cli.main import cli
from tests.host.driver import HANG_S, Continue, Failure, Program, clock_ms
from tests.support.groups.probes import probe
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.real, pytest.mark.slow]


def command(*arguments):
    done = CliRunner().invoke(cli, list(map(str, arguments)))
    assert done.exit_code == 0, done.output
    return done.stdout


class Replica(Program):
    """A program that can leave an attempt unread for a while, as a blocked event loop would."""

    delays = ()

    def _take(self, kind, message):
        if kind == "attempt" and self.delays:
            self.delays.pop()(self, message)
        super()._take(kind, message)


@pytest.fixture
def open_group(tmp_path):
    """Return a function that starts three replicas, and returns them by their health address."""
    programs = {}

    def start(workflows, silence, *init_options, **timeouts):
        addresses = [f"127.0.0.1:{port}" for port in free_ports(6)]
        replicas = dict(zip("abc", addresses[:3], strict=True))
        for me, health in zip(replicas, addresses[3:], strict=True):
            cluster = {"me": me, "replicas": replicas, "silence_timeout": silence, **timeouts}
            settings = {"cluster": cluster, "health": health}
            programs[health] = Replica(workflows, dir=str(tmp_path / me), settings=settings)
        seeds = "--seed=" + ",".join(replicas.values())
        early = programs[health]
        replies = early._replies[0]
        early.send("call", id=0, method="GET", path="/count")
        command("cluster", "init", seeds, *init_options)
        assert replies.get(timeout=HANG_S)["status"] == 200  # It has waited for a group.
        return programs, seeds

    yield start
    for program in programs.values():
        program.kill()


def primary_of(programs):
    alive = [health for health, one in programs.items() if one.process.poll() is None]
    return programs[wait_until(lambda: [h for h in alive if probe(h, "/primary")[0] == 200])[0]]


def wait_until_it_waits(program, run_id):
    def waits():
        status, info = program.ask("call", method="GET", path=f"/runs/{run_id}")
        return status == 200 and "'go'" in str(info["pending"])

    wait_until(waits)


def test_control_calls_children_and_continuing_work_across_an_upgrade_and_a_failover(open_group):
    keys, is_repaired = [], threading.Event()

    def charge(value, attempt):
        keys.append(attempt.message["key"])
        if value == "fails" and not is_repaired.is_set():
            raise Failure({"type": "Declined", "message": "no"}, non_retryable=True)
        return value

    async def order(ctx, value):
        await ctx.step("reserve", charge, "reserved")
        return [await ctx.step("charge", charge, value), await ctx.op("wait", name="go")]

    async def parent(ctx, rounds):
        done = await ctx.op("child", workflow="order", workflow_id=f"child-{rounds}", input=rounds)
        return Continue(rounds - 1) if rounds else done

    programs, seeds = open_group([order, parent], "4s", "--format-level=8")
    old = primary_of(programs)
    backup = next(one for one in programs.values() if one is not old)
    for run_id in ("fails", "paused", "reset"):
        backup.start(order, run_id, run_id)
    backup.start(parent, "parent", 1)
    assert backup.end("fails")["status"] == "failed"
    for run_id in ("paused", "reset", "child-1"):
        wait_until_it_waits(backup, run_id)
    backup.call("POST", "/runs/paused/pause", {})
    backup.call("POST", "/runs/paused/signals/go", "late")
    command("cluster", "upgrade", "--finalize", seeds)
    before = len(keys)

    old.kill()
    is_repaired.set()
    backup.call("POST", "/runs/fails/retry", {})
    backup.call("POST", "/runs/reset/reset", {"to": 2, "repeat_effects": True})
    assert backup.call("GET", "/runs/paused")["status"] == "running"
    backup.call("POST", "/runs/paused/resume", {})
    for run_id in ("fails", "reset", "child-1", "child-0"):
        wait_until_it_waits(backup, run_id)
        backup.call("POST", f"/runs/{run_id}/signals/go", "now")

    results = [backup.result(run_id) for run_id in ("fails", "paused", "reset", "parent")]
    assert results == [["fails", "now"], ["paused", "late"], ["reset", "now"], [0, "now"]]
    assert sorted(keys[before:]) == ["child-0/1/1", "child-0/1/2", "fails/1/2", "reset/2/2"]


def test_an_attempt_that_expires_in_the_pipe_begins_once_and_only_on_the_primary(open_group):
    calls, stale, delays = [], [], []

    def charge(_value, attempt):
        calls.append(attempt.message)

    async def flow(ctx):
        await ctx.step("charge", charge)

    def wait_for_deadline(_program, message):
        stale.append(message)
        time.sleep(max(0, message["until"] - clock_ms()) / 1000 + 0.01)

    def wait_for_successor(program, message):
        stale.append(message)
        program.process.send_signal(signal.SIGSTOP)
        wait_until(lambda: any(one["key"] == message["key"] for one in calls))
        program.process.send_signal(signal.SIGCONT)

    programs, _ = open_group([flow], "2s")
    for program in programs.values():
        program.delays = delays
    for delay in (wait_for_deadline, wait_for_successor):
        delays.append(delay)
        primary = primary_of(programs)
        primary.start(flow, delay.__name__)
        primary.result(delay.__name__)

    assert [(one["key"], one["attempt"]) for one in calls] == [(one["key"], 1) for one in stale]
    assert len(stale) == 2
    assert not any(one in calls for one in stale)


def test_a_primary_whose_program_hangs_hands_over(open_group):
    has_hung, may_go_on = threading.Event(), threading.Event()

    def hang(program, message):
        has_hung.set()
        may_go_on.wait(HANG_S)

    async def order(ctx, value):
        return await ctx.step("charge", lambda value, attempt: value, value)

    programs, _ = open_group([order], "4s", hang_timeout="1s")
    old = primary_of(programs)
    backup = next(one for one in programs.values() if one is not old)
    old.delays = [hang]
    try:
        backup.start(order, "first", 1)
        assert has_hung.wait(HANG_S)
        backup.start(order, "second", 2)

        assert [backup.result("first"), backup.result("second")] == [1, 2]
    finally:
        may_go_on.set()
