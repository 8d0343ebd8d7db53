"""A step that keeps the interpreter lock keeps its lease, unless its process is unwell (RP-31).

Run as a program, this module is an engine that serves the pool. Its variables say of which kind.
"""

import ctypes
import os
import signal
import subprocess
import threading
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

import fusee
from cluster.local.bootstrap import found
from cluster.local.layout import plain_places
from cluster.local.ports import free_ports
from fusee import Context, Engine, workflow
from fusee.base.addresses import join_address
from fusee.engine.steps.broker import ORPHAN_TICKS, Broker
from fusee.engine.steps.permits import PermitTable
from fusee.io.net.dev_certificates import Authority
from fusee.step_worker.renewer import Renewer
from fusee.step_worker.renewer_process import IDLE_LEASES_MAX, Stall, _tokens_in
from fusee.wire.calls import StepPoll
from tests.support.children import command, environment
from tests.support.waiting import wait_until

MODULE = "tests.step_worker.test_renewer"
LEASE_S = 5
"""A renewer must import its client in two thirds of this, on a busy machine."""


@fusee.step(pool="p")
async def solve(folder: str, seconds: int, keeps_lock: bool) -> str:
    Path(folder, "called").touch()  # noqa: ASYNC240
    (ctypes.PyDLL if keeps_lock else ctypes.CDLL)(None).sleep(seconds)
    return "first"


@fusee.step(name="solve")
def spare(folder: str, seconds: int, keeps_lock: bool) -> str:
    return "repeated"


@workflow
async def plan(ctx: Context, folder: str, seconds: int, keeps_lock: bool = True) -> str:
    return await ctx.step(solve, folder, seconds, keeps_lock)


@contextmanager
def process(*words, **variables):
    with subprocess.Popen(command(*words), env=environment(**variables)) as child:
        try:
            yield child
        finally:
            child.kill()


def over_http(stack, folder, lease_s):
    """Return an engine, and `fusee work` with a client certificate."""
    authority, (port,) = Authority.at(folder, "fusee"), free_ports(1)
    files, own = authority.issue(folder, "api", names=["localhost"]), authority.issue(folder, "w")
    (both := folder / "both.pem").write_text(own.certificate.read_text() + own.key.read_text())
    web = fusee.WebConfig(
        step_lease=lease_s,
        cert_file=files.certificate,
        key_file=files.key,
        client_ca_file=files.authority,
    )
    engine = Engine.open(":memory:", workflows=[plan], api=f"127.0.0.1:{port}", web=web)
    words = f"--url=https://localhost:{port}", f"--ca-file={files.authority}", f"--cert-file={both}"
    work = process("fusee.cli", "work", MODULE, "--pool=p", *words)
    return stack.enter_context(engine), stack.enter_context(work)


def with_server(stack, folder, lease_s):
    """Return a worker, and a client that connects over TLS."""
    authority, address = Authority.at(folder, "fusee"), f"127.0.0.1:{free_ports(1)[0]}"
    files = authority.issue(folder, "server")

    def tls(side):
        named = {"CERT": files.certificate, "KEY": files.key, "CA": files.authority}
        return {f"FUSEE_{side}_{name}_FILE": str(path) for name, path in named.items()}

    settings = {"FUSEE_SERVER_LISTEN": address, "FUSEE_WEB_STEP_LEASE": f"{lease_s}s"}
    words = "server", f"--dir={folder}/data"
    stack.enter_context(process("fusee.cli", *words, **settings, **tls("SERVER")))
    client = stack.enter_context(process(MODULE, FUSEE_DIR=f"fusee://{address}", **tls("WORKER")))
    engine = Engine.open(f"fusee+unix://{folder}/data/server.sock", workflows=[plan])
    return stack.enter_context(engine), client


def in_group(stack, folder, lease_s):
    """Return one of three replicas with TLS, and the process of another."""
    authority, places = Authority.at(folder, "fusee"), plain_places("abc", has_links=False)
    found(places, folder)
    replicas = {place.name: join_address(*place.group) for place in places}
    for name in replicas:
        authority.issue(folder, name)
    child = process(
        MODULE,
        FUSEE_DIR=str(folder / "c"),
        FUSEE_CLUSTER_ME="c",
        FUSEE_CLUSTER_REPLICAS=",".join(map("=".join, replicas.items())),
        FUSEE_CLUSTER_CERTIFICATES=str(folder),
        FUSEE_WEB_STEP_LEASE=f"{lease_s}s",
    )
    serving, web = stack.enter_context(child), fusee.WebConfig(step_lease=lease_s)
    for name in "ba":
        cluster = fusee.Cluster(name, replicas, certificates=folder)
        opening = Engine.open(folder / name, workflows=[plan], cluster=cluster, web=web, drain=0)
        engine = stack.enter_context(opening)
    return engine, serving


def under_supervisor(stack, folder, lease_s):
    """Return a client, and `fusee run --workers`, which kills a worker that is silent for 7 s."""
    settings = {"FUSEE_WORKER_EXIT_AFTER": "2s", "FUSEE_SERVER_LEASE": "2s"}
    settings |= {"FUSEE_DIR": f"{folder}/data", "FUSEE_WEB_STEP_LEASE": f"{lease_s}s"}
    words = "run", f"{MODULE}:plan", "--workers=1", "--pool=p"
    child = stack.enter_context(process("fusee.cli", *words, **settings))
    return stack.enter_context(Engine.open(f"fusee+unix://{folder}/data/server.sock")), child


def result_of(folder, deploy, lease_s, *args, meanwhile=lambda child: None):
    """Return the outcome of a step that a child takes, and that this process would repeat."""
    with ExitStack() as stack:
        engine, child = deploy(stack, folder, lease_s)
        run = engine.sync.start(plan, "r", str(folder), *args)
        wait_until((folder / "called").exists, process=child)
        engine.serve("p", steps=[spare])
        meanwhile(child)
        return run.result(50)  # After 30 lease periods, even a renewer would give up.


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.parametrize("deploy", [over_http, with_server, in_group])
def test_a_step_that_keeps_the_lock_beyond_its_lease_runs_once(tmp_path, deploy):
    assert result_of(tmp_path, deploy, LEASE_S, LEASE_S + 3) == "first"


@pytest.mark.real
@pytest.mark.slow
def test_a_supervisor_spares_a_worker_whose_pooled_step_keeps_the_lock(tmp_path):
    assert result_of(tmp_path, under_supervisor, LEASE_S, 11) == "first"


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.parametrize("number", [signal.SIGSTOP, signal.SIGKILL], ids=["frozen", "dead"])
def test_a_process_that_is_frozen_or_dies_with_the_lock_loses_its_step(tmp_path, number):
    def disturb(child):
        child.send_signal(number)

    assert result_of(tmp_path, over_http, 2, 30, meanwhile=disturb) == "repeated"


@pytest.mark.real
@pytest.mark.slow
def test_an_engine_whose_loop_is_blocked_without_the_lock_loses_its_step(tmp_path):
    assert result_of(tmp_path, with_server, 2, 30, False) == "repeated"


@pytest.mark.parametrize(("cpu_share", "is_deadlock"), [(1, False), (0.1, False), (0.01, True)])
def test_a_process_that_keeps_the_lock_for_long_without_computing_is_deadlocked(
    cpu_share, is_deadlock
):
    stall = Stall(1, 0, 0)

    found = [stall.is_deadlock(at_s, at_s * cpu_share) for at_s in range(1000)]

    assert not any(found[: IDLE_LEASES_MAX + 1])
    assert set(found[IDLE_LEASES_MAX + 1 :]) == {is_deadlock}


@pytest.mark.parametrize("is_stalled", [True, False])
def test_an_attempt_waits_for_an_owner_as_long_as_its_process_keeps_the_lock(is_stalled):
    broker = Broker(PermitTable(lambda: 0, print, print, print))
    renewal = StepPoll("w", running=["a.1"], is_closing=True, is_stalled=is_stalled)

    for _ in range(2 * ORPHAN_TICKS):
        poll = broker.poll(renewal, lambda: None)
        broker.tick()

    assert poll.stop == ([] if is_stalled else ["a.1"])


@pytest.mark.real
def test_the_table_grows_and_a_dead_renewer_is_replaced_and_none_outlives_its_worker(monkeypatch):
    started = []

    class Noted(subprocess.Popen):
        def __init__(self, *args, **kwargs):
            super().__init__(*args, **kwargs)
            started.append(self)

    monkeypatch.setattr(subprocess, "Popen", Noted)
    renewer, tokens = Renewer("w", []), [f"{n}.1" for n in range(9)]
    try:
        for token in tokens:
            renewer.add(token, 1)
        renewer.remove(tokens.pop(0))
        assert sorted(_tokens_in(renewer._table_fd)) == tokens

        started[0].kill()
        wait_until(lambda: not renewer._lease_s)
        renewer.add("9.1", 1)

        assert sorted(_tokens_in(renewer._table_fd)) == [*tokens, "9.1"]
    finally:
        renewer.close()
    assert [one.returncode for one in started] == [-signal.SIGKILL] * 2


if __name__ == "__main__":
    is_replica = "FUSEE_CLUSTER_ME" in os.environ
    with Engine.open(workflows=[plan] if is_replica else []) as serving:
        serving.serve("p", steps=[solve])
        threading.Event().wait()
