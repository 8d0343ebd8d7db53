"""Step workers over HTTP: the routes, and the step worker of `fusee work`."""

import asyncio
import json
import os
import queue
import signal
import socket
import subprocess
import sys
import threading
import time
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime
from decimal import Decimal

import pytest
from click.testing import CliRunner

import fusee
from cluster.local.ports import free_ports
from fusee import Context, Engine, Retry, workflow
from fusee.base.limits import STEP_LOSSES_MAX
from fusee.cli.main import cli
from fusee.io.encryption.keys import cipher_of
from fusee.io.net.dev_certificates import Authority
from fusee.runtime.config import EngineConfig, WebConfig
from fusee.sdk.step import pool_steps_in, spec_of
from fusee.server import Server
from fusee.step_worker.api import StepApi
from fusee.step_worker.http_worker import HttpWorker
from fusee.step_worker.slots import Slots
from tests.support.aio import in_loop
from tests.support.children import environment
from tests.support.waiting import wait_until
from tests.support.web import Client
from tests.support.web_token import header_line

KEY = bytes(range(32))
SECRET = "canary-4711"
begun = queue.Queue()


@dataclass
class Price:
    amount: Decimal
    label: str = ""


class Declined(Exception):
    pass


@fusee.step(pool="shop", retry=Retry(3, initial=0.001, on=Declined))
def tax(price: Price, rate: int = 1, *, failures: int = 0) -> Price:
    step = fusee.current_step()
    if step.attempt <= failures:
        step.heartbeat(price.label)
        raise Declined(price.label)
    return Price(price.amount * rate, f"{step.key} {step.details}")


@fusee.step(pool="shop")
async def wait_for_stop() -> str:
    begun.put(fusee.current_step().key)
    try:
        await asyncio.Event().wait()
    except asyncio.CancelledError:
        return "stopped"


@fusee.step(pool="shop")
def resume() -> str:
    step = fusee.current_step()
    if step.details is not None:
        return f"attempt {step.attempt} resumed at {step.details}"
    step.heartbeat(5)
    begun.put(step.key)
    wait_until(lambda: step.closing)
    return "half of it"


@fusee.step(pool="shop")
def nest(depth: int) -> list:
    return [nest(depth - 1)] if depth else []


@fusee.step(pool="shop", name="double")
def double_here(number: int) -> int:
    return 2 * number


@fusee.step(pool="shop", heartbeat="10m")
def beat() -> None:
    step = fusee.current_step()
    while not step.cancelled:
        step.heartbeat(SECRET)
        time.sleep(0.001)


@fusee.step(pool="shop")
def current_span() -> str:
    from opentelemetry import trace

    context = trace.get_current_span().get_span_context()
    return f"{context.trace_id} {context.span_id}"


@fusee.step(pool="shop")
def fill(size: int) -> str:
    return "x" * size


out = fusee.Stream[object]("out")


@fusee.step(pool="shop", retry=Retry(2, initial=0))
async def talk(count: int) -> None:
    if fusee.current_step().attempt == 1:
        await asyncio.to_thread(out.write_sync, Decimal("9.90"))
        raise ConnectionError
    for number in range(count):
        await out.write(f"{SECRET} {number}")


@fusee.step(pool="shop")
def write_nested(depth: int) -> None:
    for levels in range(60, depth):
        out.write_sync(nest(levels))


@fusee.step(pool="shop", retry=Retry(2, initial=0))
def export(fails: bool) -> int:
    step = fusee.current_step()
    if step.details is None:
        step.heartbeat(0)
        out.write_sync("row")
        step.heartbeat(1)
        if fails:
            raise ConnectionError
        wait_until(lambda: step.cancelled)
    return step.details


double = fusee.remote_step[int, int]("double", pool="shop")


@workflow
async def taxing(ctx: Context, label: str, failures: int) -> Price:
    try:
        return await ctx.step(tax, Price(Decimal("9.90"), label), failures=failures)
    except fusee.RetriesExhausted as error:
        return Price(Decimal(0), f"{type(error.last) is Declined} {error.last}")


@workflow
async def stopping(ctx: Context) -> str:
    op = ctx.step(wait_for_stop)
    await ctx.wait_for("stop")
    op.cancel()
    return await op.outcome()


@workflow
async def resuming(ctx: Context) -> str:
    return await ctx.step(resume)


@workflow
async def nesting(ctx: Context) -> list:
    return await ctx.step(nest, 80)


@workflow
async def sending_tags(ctx: Context) -> list:
    tags = [["bigint", str(2**53 + 1)], ["date", "2030-01-01T00:00:00.000Z"], ["bytes", "aGk="]]
    steps = [fusee.remote_step[list, object](name, pool="shop") for name in ("show", "count_tags")]
    return [await ctx.step(step, [{"$js": tag} for tag in tags]) for step in steps]


@workflow
async def doubling(ctx: Context, count: int) -> list[int]:
    return list(await asyncio.gather(*(ctx.step(double, n) for n in range(count))))


@workflow
async def tracing(ctx: Context) -> str:
    return await ctx.step(current_span)


@workflow
async def beating(ctx: Context) -> None:
    await ctx.step(beat)


@workflow
async def filling(ctx: Context, size: int, options: dict) -> str:
    @fusee.step(pool="shop", name="fill")
    def newer_fill(size: int, dry_run: bool = False) -> str:
        raise AssertionError("no step worker has this code yet")

    return await ctx.step(newer_fill, size, **options)


@workflow
async def talking(ctx: Context, count: int) -> None:
    await (ctx.step(talk, count) if count else ctx.step(write_nested, 80))


@workflow
async def exporting(ctx: Context, fails: bool) -> int:
    return await ctx.step(export, fails)


@fusee.step(pool="shop")
def is_prefetched(number: int) -> tuple[int, bool]:
    return number, not fusee.current_step().is_counted


@workflow
async def bursting(ctx: Context) -> list[tuple[int, bool]]:
    return await asyncio.gather(*(ctx.step(is_prefetched, number) for number in range(200)))


def moved_archive(module=__name__):
    @fusee.step(pool="shop", name="archive")
    def moved() -> str:
        return "new pool"

    moved.__module__ = module
    return moved


@workflow
async def archiving(ctx: Context, module: str = __name__) -> str:
    return await ctx.step(moved_archive(module))


WORKFLOWS = [talking, filling, tracing, beating, taxing, stopping, resuming, nesting, doubling]
WORKFLOWS += [bursting, exporting, archiving, sending_tags]
PATIENT = {"step_lease": "10m"}


@contextmanager
def served(web=None, **settings):
    (port,) = free_ports(1)
    web = WebConfig(**PATIENT, **web or {})
    with Engine.open(
        ":memory:", workflows=WORKFLOWS, api=f"127.0.0.1:{port}", web=web, **settings
    ) as engine:
        yield engine.sync, Client(port)


@contextmanager
def working(*ports, slots=2, keys=(), token="", drain_s=60, steps=()):
    """Run a step worker in this process, and yield the queue of its failures."""
    failures = queue.Queue()
    api = StepApi([f"127.0.0.1:{port}/api/v1/" for port in ports], token)
    steps = steps or pool_steps_in(sys.modules[__name__])
    cipher = cipher_of(keys) if keys else None
    worker = HttpWorker.in_thread(steps, api, slots=slots, cipher=cipher, on_failure=failures.put)
    try:
        yield failures
    finally:
        worker.close_thread(drain_s)


# ---------------------------------------------------------------- the step worker


def test_values_errors_and_details_arrive_as_they_do_from_a_local_step():
    with served() as (engine, client), working(client.port):
        retried = engine.start(taxing, "a", "tea", 1).result()
        failed = engine.start(taxing, "b", "no tea", 3).result()

    assert retried == Price(Decimal("9.90"), "a/1/1 tea")
    assert failed.label == "True no tea"


def test_a_step_worker_skips_a_dead_address_and_runs_the_function_of_a_remote_step():
    with served() as (engine, client), working(*free_ports(1), client.port, slots=3):
        assert engine.start(doubling, "a", 40).result() == [2 * n for n in range(40)]


@fusee.step(pool="shop")
def show(values: tuple[int, datetime, bytes]) -> str:
    return " ".join(map(str, values))


@fusee.step(pool="shop")
def count_tags(values: list[dict]) -> int:
    return sum("$js" in value for value in values)


def test_typescripts_tags_become_the_declared_types_unless_those_take_them():
    with served() as (engine, client), working(client.port):
        shown, tags = engine.run(sending_tags, "a")

    assert (shown, tags) == ("9007199254740993 2030-01-01 00:00:00+00:00 b'hi'", 3)


@fusee.step(pool="store")
def archive() -> str:
    return "old pool"


def test_a_step_that_has_changed_its_pool_waits_for_a_step_worker_with_the_new_code(caplog):
    with served() as (engine, client), working(client.port, slots=1):
        runs = [engine.start(archiving, name) for name in "abcde"]
        wait_until(lambda: "only in another pool than 'shop'" in caplog.text)
        assert engine.run(doubling, "other", 2) == [0, 2]

        with working(client.port, steps=[spec_of(moved_archive())]):
            assert {run.result() for run in runs} == {"new pool"}


@pytest.mark.parametrize("keys", [(), (KEY,)], ids=["plain", "encrypted"])
def test_a_step_worker_that_cannot_read_an_input_hands_the_step_back(keys, caplog):
    calls = []

    def release(annotation, *, is_up):
        @fusee.step(name="pay", pool="shop", retry=Retry(None, initial=0.02, factor=1))
        def pay(account):
            calls.append(account)
            if not is_up:
                raise Declined
            return "paid"

        pay.__annotations__["account"] = annotation
        return pay

    @workflow
    async def payout(ctx: Context) -> str:
        return await ctx.step(old, SECRET)

    old, (port,) = release(str, is_up=False), free_ports(1)
    settings = {"api": f"127.0.0.1:{port}", "key": list(keys) or None}
    with Engine.open(":memory:", workflows=[payout], **settings) as engine:
        run = engine.sync.start(payout, "a")
        with working(port, keys=keys, steps=[spec_of(old)]):
            wait_until(lambda: len(calls) > 1)
        with working(port, keys=keys, steps=[spec_of(release(Price, is_up=True))]):
            wait_until(lambda: "step-handed-back" in caplog.text)
            info = run.describe()
        with working(port, keys=keys, steps=[spec_of(release(str, is_up=True))]):
            assert run.result() == "paid"

    assert not info.held
    assert info.pending[0].waits_for_pool
    assert "Price" in info.pending[0].last_error
    assert ("Price" in caplog.text) == (not keys)


def test_a_run_is_held_if_two_modules_have_a_step_of_one_name():
    with served() as (engine, client), working(client.port, steps=[spec_of(moved_archive())]):
        engine.run(archiving, "a", "images")
        with pytest.raises(fusee.RunHeld, match="images and videos both have a step 'archive'"):
            engine.run(archiving, "b", "videos")
        assert engine.get(archiving, "b").describe().held == "diagnostic:ambiguous-remote-step"


def test_a_cancellation_reaches_an_async_function_without_waiting_for_a_poll():
    with served() as (engine, client), working(client.port, slots=1):
        run = engine.start(stopping, "a")
        assert begun.get() == "a/1/1"

        run.signal("stop", None)

        assert run.result() == "stopped"


def test_a_closing_step_worker_gives_its_attempt_back_and_the_next_resumes_it():
    with served() as (engine, client):
        run = engine.start(resuming, "a")
        wait_until(lambda: [op.waits_for_pool for op in run.describe().pending] == [True])
        with working(client.port):
            assert begun.get() == "a/1/1"  # An attempt that has not begun has no details.
            (op,) = run.describe().pending
            assert (op.pool, op.waits_for_pool) == ("shop", False)
        with working(client.port):
            assert run.result() == "attempt 1 resumed at 5"


@pytest.mark.parametrize("keys", [(), [KEY]], ids=["clear", "encrypted"])
def test_heartbeats_reach_the_owner_while_the_function_runs(keys):
    with served(key=keys or None) as (engine, client), working(client.port, keys=keys):
        run, runner = engine.start(beating, "a"), engine._engine.runtime.runner

        wait_until(
            lambda: (
                [one.sent_details for one in runner._remote or ()] == [b'"%b"' % SECRET.encode()]
            )
        )

        run.cancel()
        with pytest.raises(fusee.WorkflowCancelled):
            run.result()


@pytest.mark.parametrize(("key", "keys"), [(None, ()), (KEY, ()), (KEY, [KEY])])
def test_a_step_writes_more_than_its_buffer_holds_and_its_retry_is_marked(key, keys):
    with (
        served({"decrypt": not keys}, key=key) as (engine, client),
        working(client.port, keys=keys),
    ):
        first, restart, *items = engine.start(talking, "a", 3_000).read(out)

    assert (first.value, type(restart)) == (Decimal("9.90"), fusee.StreamRestart)
    assert [item.value for item in items] == [f"{SECRET} {number}" for number in range(3_000)]


def test_a_writer_that_passes_the_bound_is_stopped_and_an_item_that_is_refused_fails_its_step():
    with served(stream_bytes=200_000) as (engine, client), working(client.port):
        with pytest.raises(fusee.WorkflowFailed, match="StreamLimitExceeded"):
            engine.run(talking, "a", 10**9)
        with pytest.raises(fusee.WorkflowFailed, match="EncodeError: an item of stream 'out'"):
            engine.run(talking, "b", 0)
        assert [item.value for item in engine.get(talking, "b").read(out)] == [nest(60), nest(61)]


def test_an_outcome_has_the_details_that_waited_for_its_last_items():
    with served() as (engine, client), working(client.port):
        assert engine.run(exporting, "a", True) == 1


@pytest.mark.slow
def test_details_do_not_overtake_a_write_that_never_arrives(monkeypatch):
    post, beats = StepApi.post, []

    async def lose_writes(api, route, body):
        if route == "write":
            await asyncio.Event().wait()
        elif route == "heartbeat":
            beats.append(bytes(body["details"]))
        return await post(api, route, body)

    monkeypatch.setattr(StepApi, "post", lose_writes)
    with served() as (engine, client):
        run = engine.start(exporting, "a", False)
        with working(client.port, drain_s=0):
            wait_until(lambda: beats)
        with working(client.port):
            assert (run.result(), set(beats)) == (0, {b"0"})


@pytest.mark.parametrize("keys", [(), (KEY,)], ids=["plain", "encrypted"])
def test_short_steps_are_prefetched(keys, monkeypatch):
    monkeypatch.setattr(Slots, "mean_ns", lambda *_: 0)  # A busy machine must not make them long.
    with served(key=list(keys) or None) as (engine, client), working(client.port, keys=keys):
        numbers, were_prefetched = zip(*engine.run(bursting, "a"), strict=True)

    assert numbers == tuple(range(200))
    assert any(were_prefetched)


def test_a_value_that_the_api_refuses_holds_the_run():
    refusal = pytest.raises(fusee.RunHeld, match="nested more than")
    with served() as (engine, client), working(client.port), refusal:
        engine.start(nesting, "a").result()


def test_an_argument_that_the_step_workers_function_lacks_is_not_dropped():
    with served() as (engine, client), working(client.port):
        assert engine.run(filling, "a", 1, {}) == "x"
        run = engine.start(filling, "b", 1, {"dry_run": True})
        info = wait_until(run.describe, lambda info: info.pending and info.pending[0].last_error)

    assert "there is no parameter 'dry_run'" in info.pending[0].last_error


# ---------------------------------------------------------------- the routes


def test_the_api_does_not_look_for_an_sdk_in_a_step_workers_requests(monkeypatch):
    scanned = []
    monkeypatch.setattr("fusee.web.api.app._is_from_sdk", scanned.append)
    with served() as (engine, client), working(client.port):
        assert engine.run(filling, "a", 1, {}) == "x"
    assert scanned == []


def test_only_the_role_work_may_poll_and_it_may_do_nothing_else(tmp_path):
    tokens = tmp_path / "tokens"
    tokens.write_text(
        f"[named]\nname=app roles=read,call token={'c' * 20}\nname=gpu roles=work token={'w' * 20}"
    )
    with served({"token_file": tokens}) as (engine, client):
        with working(client.port) as failures:
            assert "--token-file" in str(failures.get())
        with working(client.port, token="c" * 20) as failures:
            assert "needs the role 'work'" in str(failures.get())
        with working(client.port, token="w" * 20):
            assert engine.start(doubling, "a", 1).result() == [0]
        assert client.get("/runs/a", Authorization=f"Bearer {'w' * 20}").status == 403


@pytest.mark.parametrize(
    ("route", "body", "text"),
    [
        ("poll", {"slots": 1}, "pools"),
        ("poll", {"pool": "shop"}, "pool"),
        ("poll", {"running": ["made-up"]}, "running"),
        ("finish", {}, "outcome"),
        ("finish", {"outcome": {"valeu": 1}}, "valeu"),
        ("finish", {"outcome": {"value": 1, "failure": {"message": "x"}}}, "not both"),
        ("finish", {"outcome": {"failure": {"message": "x", "retry_after": -1}}}, "retry_after"),
        ("finish", {"encrypted": "e30="}, "ciphertext"),
        ("heartbeat", {"details": "x" * 20_000}, "over the limit"),
        ("write", {"items": [{"stream": "out", "value": 1}]}, '"first"'),
        ("write", {"first": 0, "items": [{"stream": "out"}]}, "value"),
        ("write", {"first": 0, "items": [{"stream": " ", "value": 1}]}, "stream name is blank"),
        ("write", {"first": 0, "items": [{"stream": "a", "value": "x" * 2**20}]}, "over the limit"),
    ],
)
def test_a_bad_request_is_refused_and_the_attempt_stays_open(route, body, text):
    with served() as (engine, client):
        run = engine.start(doubling, "a", 1)
        (given,) = client.post("/steps/poll", {"worker": "w", "pools": ["shop"], "slots": 1}).json[
            "attempts"
        ]
        named = {"worker": "w"} | ({} if route == "poll" else {"token": given["token"]})

        refusal = client.post(f"/steps/{route}", named | body)
        finish = {"worker": "w", "token": given["token"], "outcome": {"value": 7}}

        assert (refusal.status in (400, 413), text in refusal.json["error"]["message"]) == (
            True,
            True,
        )
        assert client.post("/steps/finish", finish).json["status"] == "recorded"
        assert run.result() == [7]


def test_the_page_and_the_command_name_the_pool_for_which_a_step_waits(tmp_path):
    (port,) = free_ports(1)
    with Engine.open(tmp_path, workflows=WORKFLOWS, ui=f"127.0.0.1:{port}") as engine:
        run = engine.sync.start(resuming, "a")
        wait_until(lambda: [op.waits_for_pool for op in run.describe().pending] == [True])

        page = Client(port, prefix="").get("/run?id=a").data.decode()
        shown = CliRunner().invoke(cli, ["runs", "show", "a", "--dir", str(tmp_path)]).output

    assert "Waits for a step worker of the pool <code>shop</code>" in page
    assert "1 waits for a step worker of pool shop" in shown


def test_the_poll_of_a_step_worker_that_has_gone_takes_no_attempt():
    body = json.dumps({"worker": "gone", "pools": ["shop"], "slots": 1})
    head = f"POST /api/v1/steps/poll HTTP/1.1\r\nHost: localhost\r\n{header_line()}"
    head += f"Content-Length: {len(body)}"
    with served() as (engine, client):
        local = engine._engine.runtime.local
        with socket.create_connection(("127.0.0.1", client.port)) as gone:
            gone.sendall(f"{head}\r\n\r\n{body}".encode())
            wait_until(lambda: local.waiters)
        wait_until(lambda: not local.waiters)

        with working(client.port):
            assert engine.start(doubling, "a", 1).result() == [0]


# ---------------------------------------------------------------- encryption


def test_a_step_worker_without_the_key_needs_a_process_that_may_decrypt():
    with served(key=KEY) as (_, client), working(client.port) as failures:
        assert "web.decrypt" in str(failures.get())
    with served({"decrypt": True}, key=KEY) as (engine, client), working(client.port):
        assert engine.start(taxing, "a", SECRET, 1).result().label == f"a/1/1 {SECRET}"


def test_an_encrypted_result_may_have_3_mib():
    with served(key=KEY) as (engine, client), working(client.port, keys=[KEY]):
        assert len(engine.run(filling, "a", 3 * 2**20 - 2, {})) == 3 * 2**20 - 2
        with pytest.raises(fusee.RunHeld, match=r"step 'fill' has run, .*: PayloadTooLarge"):
            engine.run(filling, "b", 3 * 2**20, {})


@in_loop
async def test_a_server_sees_only_ciphertext_and_serves_only_step_workers_with_the_key(tmp_path):
    (port,), seen = free_ports(1), []
    config = EngineConfig(api=f"127.0.0.1:{port}", web=WebConfig(**PATIENT))

    async def observe(handler, request):
        seen.append(repr(request))
        seen.append(repr(result := await handler(request)))
        return result

    async with Server.open(tmp_path / "data", config=config, lease=600) as server:
        server.runtime.local.wrap(observe)
        async with Engine.open(server.url, workflows=WORKFLOWS, key=KEY) as engine:
            run = await engine.start(taxing, "a", SECRET, 1)

            def work():
                with working(port) as failures:
                    assert "--key-file" in str(failures.get())
                for _ in range(STEP_LOSSES_MAX):  # Each gives the attempt back, so none is lost.
                    with working(port, keys=[bytes(range(1, 33))]) as failures:
                        assert isinstance(failures.get(), fusee.KeyMissing)
                with working(port, keys=[bytes(range(1, 33)), KEY]):  # It is ahead in a rotation.
                    done.wait()

            done = threading.Event()
            working_thread = asyncio.ensure_future(asyncio.to_thread(work))
            try:
                assert (await run.result()).label == f"a/1/1 {SECRET}"
                assert await (await engine.start(talking, "b", 1)).result() is None
            finally:
                done.set()
                await working_thread

    assert any("StepReport" in text for text in seen)
    assert not [text for text in seen if SECRET in text]


# ---------------------------------------------------------------- the command


@pytest.mark.parametrize(
    ("arguments", "text"),
    [
        ([__name__, "--pool", "shpo"], "pools there: shop"),
        (["no_such_module", "--pool", "shop"], "there is no module"),
        ([__name__, "--pool", "shop", "--url", "fusee://a"], "http or https URL"),
        ([__name__, "--pool", "shop", "--drain", "soon"], "--drain"),
        ([__name__, "--pool", "shop", "--token-file", __file__], "only the token"),
        ([__name__, "--pool", "shop", "--ready-file", "/no/such/ready"], "that you can write to"),
    ],
)
def test_the_command_says_what_is_wrong(arguments, text):
    result = CliRunner().invoke(cli, ["work", *arguments])

    assert (result.exit_code != 0, text in result.stderr) == (True, True), result.stderr


def test_the_command_refuses_a_token_with_control_characters(tmp_path):
    (tmp_path / "token").write_bytes(bytes(32))
    arguments = [__name__, "--pool", "shop", "--token-file", str(tmp_path / "token")]

    result = CliRunner().invoke(cli, ["work", *arguments])

    assert (result.exit_code != 0, "control characters" in result.stderr) == (True, True)


@pytest.mark.real
def test_the_command_connects_with_a_client_certificate_and_says_when_it_is_ready(tmp_path):
    authority = Authority.at(tmp_path, "shop")
    authority.issue(tmp_path, "server", names=["localhost"])
    server = [tmp_path / name for name in ("server.pem", "server.key", "ca.pem")]
    authority.issue(tmp_path, "gpu")
    both = tmp_path / "both.pem"
    both.write_text((tmp_path / "gpu.pem").read_text() + (tmp_path / "gpu.key").read_text())
    tls = {"cert_file": server[0], "key_file": server[1], "client_ca_file": server[2]}
    systemd, name = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM), os.urandom(8).hex()
    with served(tls) as (engine, client), systemd:
        systemd.bind(f"\0{name}")
        command = [sys.executable, "-m", "fusee.cli", "work", __name__, "--pool=shop"]
        command += [f"--url=https://localhost:{client.port}", f"--ca-file={server[2]}"]
        variables = environment(NOTIFY_SOCKET=f"@{name}")
        with subprocess.Popen([*command, f"--cert-file={both}"], env=variables) as child:
            try:
                assert systemd.recv(100).startswith(b"READY=1")
                assert engine.start(doubling, "a", 2).result() == [0, 2]
            finally:
                child.terminate()


def test_the_command_removes_no_file_with_contents_for_a_ready_file(tmp_path):
    (tmp_path / "notes").write_text("kept")
    arguments = [__name__, "--pool", "shop", "--ready-file", str(tmp_path / "notes")]

    result = CliRunner().invoke(cli, ["work", *arguments])

    assert ("name another" in result.stderr, (tmp_path / "notes").read_text()) == (True, "kept")


@pytest.mark.real
def test_the_ready_file_exists_only_while_the_api_has_accepted_the_command(tmp_path):
    ready = tmp_path / "ready"
    (tmp_path / "tokens").write_text("w" * 20)
    with served({"token_file": tmp_path / "tokens"}) as (_, client):
        command = [sys.executable, "-m", "fusee.cli", "work", __name__, "--pool=shop"]
        command += [f"--url=http://127.0.0.1:{client.port}", f"--ready-file={ready}"]
        ready.touch()  # A crash has left it.
        refused = subprocess.run(command, env=environment(), capture_output=True, check=False)
        assert (refused.returncode != 0, ready.exists()) == (True, False)

        command.append(f"--token-file={tmp_path / 'tokens'}")
        with subprocess.Popen(command, env=environment()) as child:
            try:
                wait_until(ready.exists, every_s=0.05)
            finally:
                child.terminate()

    assert (child.returncode, ready.exists()) == (0, False)


@pytest.mark.real
def test_the_command_runs_steps_and_gives_them_back_at_sigterm():
    with served() as (engine, client):
        command = ["work", __name__, "--pool", "shop", "--url", f"http://127.0.0.1:{client.port}"]
        with subprocess.Popen(
            [sys.executable, "-m", "fusee.cli", *command], env=environment()
        ) as child:
            try:
                assert engine.start(doubling, "a", 2).result() == [0, 2]
                run = engine.start(resuming, "b")
                wait_until(lambda: [op.waits_for_pool for op in run.describe().pending] == [False])
            finally:
                os.kill(child.pid, signal.SIGTERM)

        assert child.returncode == 0
        wait_until(lambda: run.describe().pending[0].waits_for_pool)
