"""Deaths, changed code, closing, bad messages and the modes, on real directories."""

import asyncio
import signal
import subprocess
import sys
import threading
import time

import pytest

import fusee
from cluster.local.ports import free_ports
from tests.host.conftest import held
from tests.host.driver import HANG_S, Failure, Stopped, Until, clock_ms
from tests.support.groups.probes import probe
from tests.support.waiting import wait_until

pytestmark = pytest.mark.real
COMMAND = [sys.executable, "-m", "fusee.cli"]


def command(*arguments):
    done = subprocess.run([*COMMAND, *map(str, arguments)], capture_output=True, check=False)
    assert done.returncode == 0, done.stderr


def echo(value, _attempt):
    return value


def order_with(charge, seen):
    """Return a workflow that draws values and has a race before it charges."""

    async def order(ctx):
        drawn = [ctx.draw(kind) for kind in ("now", "random", "uuid", "random")]
        wait, quote = ctx.op("wait", name="never"), ctx.step("quote", echo, drawn)
        await Until(lambda: wait.result or quote.result)
        ctx.cancel(wait)
        seen.append(drawn)
        return await ctx.step("charge", charge, len(seen))

    return order


def test_a_host_with_a_directory_does_not_ignore_a_variable_for_its_backup(
    open_host, tmp_path, monkeypatch
):
    monkeypatch.setenv("FUSEE_BACKUP_URL", str(tmp_path / "ignored"))

    refused = open_host([], dir=str(tmp_path / "a"))
    opened = open_host(
        [], dir=str(tmp_path / "b"), settings={"backup": {"url": str(tmp_path / "c")}}
    )

    assert "ignore FUSEE_BACKUP_URL and have no backup" in str(refused.first)
    assert opened.first["type"] != "fatal"


def test_after_the_death_of_either_side_a_step_repeats_with_its_key_and_input(open_host, tmp_path):
    calls, seen = [], []

    def charge(value, attempt):
        calls.append((attempt.message["key"], attempt.message["attempt"], value))
        if len(calls) < 3:
            assert attempt.stop.wait(HANG_S)
        return len(calls)

    order = order_with(charge, seen)
    # Each replay passes the step another input.
    options = {"dir": str(tmp_path), "settings": {"diagnostics": {"changed-input": "ignore"}}}
    first = open_host([order], **options)
    first.start(order, "o")
    wait_until(lambda: calls)

    first.kill()
    second = open_host([order], **options)
    wait_until(lambda: len(calls) == 2)
    assert second.die() != 0

    assert open_host([order], **options).result("o") == 3
    assert calls == [("o/1/7", 1, 1)] * 3
    assert seen == [seen[0]] * 3


def versions():
    """Return a workflow, a patched form of it, one without the old branch, and a wrong one."""

    def version(body):
        async def flow(ctx):
            async def ignore(_):
                pass

            ctx.on("signal", "early", ignore)
            first = await body(ctx)
            await ctx.op("wait", name="go")
            return [first, await body(ctx)]

        return flow

    return (
        version(lambda ctx: ctx.step("old", echo, "old")),
        version(lambda ctx: ctx.step(name := "new" if ctx.patched("p") else "old", echo, name)),
        version(lambda ctx: (ctx.patched("p", retired=True), ctx.step("new", echo, "new"))[1]),
        version(lambda ctx: ctx.step("other", echo)),
    )


def start_until_it_waits(program, flow, run_id):
    program.start(flow, run_id, signal={"name": "early"})
    wait_until(lambda: "'go'" in str(program.call("GET", f"/runs/{run_id}/journal")))


@pytest.mark.slow
def test_changed_code_is_held_with_its_line_and_a_patch_lets_it_go_on(open_host, tmp_path):
    old, patched, retired, wrong = versions()
    data, exported = str(tmp_path / "data"), tmp_path / "exported"
    program = open_host([old], dir=data)
    start_until_it_waits(program, old, "a")
    assert program.close() == 0

    program = open_host([wrong], dir=data)
    assert "app:1 in flow" in held(program, "a")
    program.kill()
    program = open_host([patched], dir=data)
    start_until_it_waits(program, patched, "b")
    program.call("POST", "/runs/a/signals/go")
    assert program.result("a") == ["old", "new"]
    assert program.close() == 0

    command("export", exported, "--dir", data)
    assert open_host([patched], replay=str(exported)).first["same"] == 2
    replayed = open_host([retired], replay=str(exported)).first
    assert (replayed["same"], list(replayed["different"])) == (1, ["a/1"])

    shared = tmp_path / "group.toml"  # The replicas' common file does not say which one this is.
    shared.write_text('[cluster.replicas]\na = "127.0.0.1:7101"\n')
    assert open_host([patched], replay=str(exported), config=str(shared)).first["same"] == 2


@fusee.step(name="double")
async def double(input):
    return input * 2


@fusee.workflow(name="twin")
async def python_twin(ctx, input):
    ctx.set_search(fusee.SearchKey[int]("N").set(1))
    value = await ctx.step(double, input["n"])
    await ctx.sleep(0.001, name="nap")
    return [value, await ctx.wait_for("go")]


async def twin(ctx, given):
    ctx.do("search", attributes={"N": 1})
    value = await ctx.step("double", lambda n, _: n * 2, given["n"])
    await ctx.op("sleep", duration=0.001, name="nap")
    return [value, await ctx.op("wait", name="go")]


def test_python_continues_a_hosted_run_and_writes_the_same_journal(open_host, tmp_path):
    program = open_host([twin], dir=str(tmp_path))
    for run_id in ("hosted", "mixed"):
        program.start(twin, run_id, {"n": 2})
    program.call("POST", "/runs/hosted/signals/go", "x")
    assert program.result("hosted") == [4, "x"]
    assert program.close() == 0

    async def journals():
        async with fusee.Engine.open(tmp_path, workflows=[python_twin]) as engine:
            await engine.start(python_twin, "python", {"n": 2})
            found = []
            for run_id in ("hosted", "mixed", "python"):
                run = engine.get(python_twin, run_id)
                if run_id != "hosted":
                    await run.signal("go", "x")
                assert await run.result() == [4, "x"]
                entries = await run.journal()
                found.append(
                    [(e.kind, e.name, e.kind == "sleep" or e.input, e.outcome) for e in entries]
                )
            return found

    hosted, mixed, python = asyncio.run(journals())

    assert hosted == mixed == python
    assert len(python) == 4


@pytest.mark.slow
def test_signals_leave_the_drain_to_the_program(open_host, tmp_path):
    began, release = threading.Barrier(5), threading.Event()

    def work(kind, attempt):
        if release.is_set():
            return "again"
        began.wait(HANG_S)
        assert (attempt.stop if kind == "stubborn" else attempt.closing).wait(HANG_S)
        if kind == "calls":
            _, refusal = program.ask("call", method="GET", path="/count")
            raise Failure({"type": "Wrapped", "message": "no count", "cause": refusal["error"]})
        if kind != "finishes":
            raise Stopped
        return "drained"

    async def flow(ctx, kind):
        return await ctx.step("work", work, kind)

    kinds = ("finishes", "gives-up", "stubborn", "calls")
    program = open_host([flow], dir=str(tmp_path))
    for kind in kinds:
        program.start(flow, kind, kind)
    began.wait(HANG_S)

    for name in ("SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT", "SIGUSR1", "SIGUSR2"):
        program.process.send_signal(signal.Signals[name])
    assert program.call("GET", "/count")["total"] == 4
    assert program.close(drain=3) == 0
    assert program.news.get() == {"type": "closed"}

    release.set()
    program = open_host([flow], dir=str(tmp_path))
    assert [program.result(kind) for kind in kinds] == ["drained", "again", "again", "again"]


async def waiter(ctx):
    return await ctx.op("wait", name="go")


@pytest.mark.slow
def test_a_bad_message_ends_the_host_and_loses_nothing(open_host, tmp_path):
    cases = {
        b'{"type":"finish","token":"x"}\n': "malformed message (Expected `int`",
        b"x" * (65 << 20): "over 64 MiB",
        b'{"type":"commands","run":1}\n': "commands",
    }
    for number, (data, words) in enumerate(cases.items()):
        program = open_host([waiter], dir=str(tmp_path))
        program.start(waiter, f"w{number}")

        program.write(data)

        assert words in program.news.get(timeout=HANG_S)["error"]["message"]
        assert program.wait() == 1
    program = open_host([waiter], dir=str(tmp_path))
    for number in range(len(cases)):
        program.call("POST", f"/runs/w{number}/signals/go", number)
        assert program.result(f"w{number}") == number


@pytest.mark.parametrize(
    ("fields", "words"),
    [
        ({"protocol": 2, "limits": 5}, "version 2 of the host protocol, and Fusee"),
        ({"dir": ":memory:", "settings": {"drian": 1}}, "did you mean 'drain'"),
    ],
)
def test_opening_fails_with_the_reason(open_host, fields, words):
    program = open_host([waiter], **fields)

    assert program.first["type"] == "fatal"
    assert words in program.first["error"]["message"]
    assert program.wait() == 1


HOST_THAT_PARKS_EARLY = """
import functools
from fusee.cli.main import cli
from fusee.host import session

session.Environment = functools.partial(session.Environment, park_after_s=0.1)
cli(["host"])
"""


def test_encryption_probes_and_the_command_work_and_a_parked_run_is_evicted(
    open_host, tmp_path, monkeypatch
):
    monkeypatch.setattr("tests.host.driver.Program.arguments", ("-c", HOST_THAT_PARKS_EARLY))
    (port,) = free_ports(1)
    key = tmp_path / "key"
    key.touch(0o600)
    key.write_text("ab" * 32)
    settings = {"encryption_key_file": str(key), "health": f"127.0.0.1:{port}"}
    program = open_host([waiter], dir=str(tmp_path / "data"), settings=settings)

    program.start(waiter, "w")
    wait_until(lambda: any(message["type"] == "evict" for message in program.received))
    assert not program.runs
    command("runs", "signal", "w", "go", '"CANARY"', "--dir", tmp_path / "data", "--key-file", key)

    assert program.result("w") == "CANARY"
    assert probe(f"127.0.0.1:{port}", "/readyz")[0] == 200
    assert program.close() == 0
    files = [path for path in (tmp_path / "data").rglob("*") if path.is_file()]
    assert not any(b"CANARY" in path.read_bytes() for path in files)


def charging(calls):
    """Return a workflow whose step hangs in its first call."""

    def charge(_value, attempt):
        calls.append((attempt, clock_ms()))
        if len(calls) == 1:
            assert attempt.stop.wait(HANG_S)
            raise Stopped
        return attempt.message["key"]

    async def flow(ctx):
        return await ctx.step("charge", charge)

    return flow


@pytest.mark.slow
def test_a_group_goes_on_after_its_primary_is_killed(open_host, tmp_path):
    calls = []
    flow = charging(calls)
    replicas = {name: f"127.0.0.1:{port}" for name, port in zip("abc", free_ports(3), strict=True)}
    programs = [
        open_host(
            [flow], dir=str(tmp_path / me), settings={"cluster": {"me": me, "replicas": replicas}}
        )
        for me in replicas
    ]
    command("cluster", "init", *(f"--seed={address}" for address in replicas.values()))
    wait_until(lambda: programs[0].ask("call", method="GET", path="/count")[0] == 200)
    programs[0].start(flow, "o")
    attempt, began_ms = wait_until(lambda: calls)[0]
    primary = next(one for one in programs if attempt in one.attempts.values())

    primary.kill()

    assert next(one for one in programs if one is not primary).result("o") == "o/1/1"
    assert began_ms - 1000 < attempt.message["until"] < began_ms + 60_000


@pytest.mark.slow
def test_the_shards_of_a_killed_hosted_worker_wait_for_its_deadline(open_host, tmp_path):
    (tmp_path / "fusee.toml").write_text('dir = "data"\n[server]\nlease = "4s"\nsocket = "s"\n')
    calls, url = [], {"dir": f"fusee+unix://{tmp_path}/s", "settings": {"wait": "ready"}}
    flow = charging(calls)
    server = subprocess.Popen([*COMMAND, "server", "--config", tmp_path / "fusee.toml"])
    try:
        client, workers = open_host(None, **url), [open_host([flow], **url) for _ in range(2)]
        client.start(flow, "o")
        attempt, _ = wait_until(lambda: calls)[0]

        next(one for one in workers if attempt in one.attempts.values()).kill()

        assert client.result("o") == "o/1/1"
        assert calls[1][1] > attempt.message["until"]
    finally:
        server.kill()
        server.wait()


def test_turns_that_are_sent_ahead_keep_each_runs_order_live_and_on_replay(open_host, tmp_path):
    together = threading.Barrier(12)

    def add(value, _attempt):
        together.wait(HANG_S)
        return value + 1

    async def chain(ctx, value):
        for _ in range(5):
            value = await ctx.step("add", add, value)
            ctx.draw("random")
        return [value, await ctx.op("wait", name="go")]

    ids = [str(100 * number) for number in range(together.parties)]
    program = open_host([chain], dir=str(tmp_path))
    for run_id in ids:
        program.start(chain, run_id, int(run_id))
    for run_id in ids:
        wait_until(lambda: "'go'" in str(program.call("GET", f"/runs/{run_id}/journal")))  # noqa: B023
    assert program.close() == 0

    program = open_host([chain], dir=str(tmp_path))
    for run_id in ids:
        program.call("POST", f"/runs/{run_id}/signals/go", run_id)

    assert [program.result(one) for one in ids] == [[int(one) + 5, one] for one in ids]
    assert program.most_turns_in_a_read > 1


def test_a_blocked_program_is_logged_and_holds_no_run_and_spans_are_exported(
    open_host, capfd, monkeypatch
):
    pytest.importorskip("opentelemetry.sdk", reason="this extra is not installed")
    monkeypatch.setenv("OTEL_TRACES_EXPORTER", "console")
    monkeypatch.setenv("OTEL_METRICS_EXPORTER", "none")

    async def slow(ctx):
        for _ in range(5):
            time.sleep(0.2)  # noqa: ASYNC251
            await ctx.step("s", echo)
        return "done"

    program = open_host([slow], dir=":memory:", settings={"blocked_after": 0.04})
    program.start(slow, "s")

    wait_until(lambda: (info := program.call("GET", "/runs/s"))["held"] or info["closed_at"])
    assert program.call("GET", "/runs/s")["status"] == "completed"
    assert program.close() == 0
    log, trace = capfd.readouterr().err, program.attempts[1].message["trace"]["traceparent"]
    assert "has been blocked in a turn" in log
    assert trace.split("-")[2] in log  # The program gets the span of its attempt.
