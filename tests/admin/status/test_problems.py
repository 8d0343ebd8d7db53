"""Each problem has a remedy whose command exists, a metric, an alert and a line in the UI."""

from __future__ import annotations

import asyncio
import re
import shlex
from pathlib import Path

import click
import pytest
from click.testing import CliRunner

from cluster.local.ports import free_ports
from fusee import Context, Cron, Engine, workflow
from fusee.admin.messages import AskInfo, OwnerInfo, Refusal, decode_request, encode_message
from fusee.admin.metrics.problems import NOT_EXPORTED
from fusee.admin.status.engine_status import BLOCKED_S, with_engine_status
from fusee.admin.status.evaluate import evaluate_group
from fusee.admin.status.group_view import Reason, ReasonCode
from fusee.admin.status.poll import poll_group
from fusee.admin.status.problems import EngineFacts, problems_of, remedy_of
from fusee.base.certificate_expiry import CertificateExpiry, PortCertificates
from fusee.cli.main import cli
from fusee.wire.admin_messages import RunsAnswer, RunsRequest
from tests.admin.scrapes import scrape
from tests.admin.status.problem_examples import EXAMPLES, healthy
from tests.server.scripted import with_manual_time
from tests.support.aio import in_loop, let_pass, until
from tests.support.fakes.fake_replicas import staged
from tests.support.problems import Surfaces

RULES = Path(__file__).parents[3] / "cluster/deploy/prometheus/fusee.rules.yml"
RUNBOOK = Path(__file__).parents[3] / "docs/monitoring.md"


@pytest.mark.parametrize("code", sorted(set(ReasonCode) - {"runs_held", "clock_apart"}))
def test_a_remedy_ends_with_a_command_that_exists(code):
    remedy = remedy_of(Reason(code, "", "r1"))

    command, words = cli, re.search(r": (?:FUSEE_DIR=\S+ )?fusee (.*)$", remedy)[1].split()
    while isinstance(command, click.Group):
        command = command.get_command(click.Context(command), words.pop(0))
    options = {"--help", *(name for one in command.params for name in one.opts)}
    assert {word for word in words if word.startswith("--")} <= options


@pytest.mark.parametrize("code", [ReasonCode.NO_WORKERS, ReasonCode.WORKER_LOST])
def test_the_remedy_for_a_missing_worker_covers_a_primary_that_it_cannot_reach(code):
    before_any_kill = remedy_of(Reason(code, "")).partition("SIGKILL")[0]

    assert "network path" in before_any_kill
    assert "fusee cluster failover" in before_any_kill


@pytest.mark.parametrize("code", sorted(set(ReasonCode) - set(NOT_EXPORTED)))
def test_each_problem_raises_its_metric(code):
    assert scrape(healthy()).get("fusee_problem", code=code) == 0
    assert scrape(EXAMPLES[code](healthy())).get("fusee_problem", code=code) == 1


@pytest.mark.parametrize("code", sorted(ReasonCode))
@pytest.mark.manual
def test_each_problem_has_the_alert_that_the_manual_names(code):
    rules = RULES.read_text()
    row = re.search(rf"^\| `{code}` \|.*\| \[(\w+)\]\(#\w+\) \|$", RUNBOOK.read_text(), re.M)
    general = rules.partition("alert: FuseeProblem\n")[2].partition("for:")[0]
    is_excluded = any(re.fullmatch(one, code) for one in re.findall(r'code!~"(.*?)"', general))

    assert row is not None, "add the code to the table of problems in docs/monitoring.md"
    assert f"alert: {row[1]}\n" in rules
    assert (row[1] == "FuseeProblem") == (not is_excluded and code not in NOT_EXPORTED)


@workflow(name="order", version="1")
async def order_1(ctx: Context) -> None:
    await ctx.wait_for("go")


@workflow(name="order", version="2")
async def order_2(ctx: Context) -> None:
    await ctx.wait_for("go")


@in_loop
async def test_a_standalone_engine_reports_runs_without_code_until_they_are_ended(tmp_path):
    async with Engine.open(tmp_path, workflows=[order_1]) as engine:
        await engine.start(order_1, "old")

    (port,) = free_ports(1)
    async with Engine.open(tmp_path, workflows=[order_2], health=f"127.0.0.1:{port}") as engine:
        surfaces = Surfaces(engine, port, "--dir", tmp_path)
        text = await surfaces.agree_on("runs_held")
        assert "Open runs need a version of order that is not loaded" in text

        command = [*shlex.split(re.search(r"fusee (runs terminate .*)", text)[1]), "--yes"]
        assert (await asyncio.to_thread(CliRunner().invoke, cli, command)).exit_code == 0
        await surfaces.agree_on()


@workflow
async def report(ctx: Context) -> None:
    pass


@in_loop
async def test_a_schedule_that_cannot_start_is_a_problem_while_it_is_active(tmp_path):
    async with Engine.open(tmp_path, workflows=[report]) as engine:
        for name in ("nightly", "idle"):
            await engine.schedules.put(name, Cron("0 0 29 2 *"), report)

    (port,) = free_ports(1)
    async with Engine.open(tmp_path, workflows=[order_1], health=f"127.0.0.1:{port}") as engine:
        surfaces = Surfaces(engine, port, "--dir", tmp_path)
        await surfaces.agree_on()

        await engine.schedules.trigger("nightly")
        assert "schedule nightly cannot start" in await surfaces.agree_on("schedule_cannot_start")

        await engine.schedules.pause("nightly")
        await surfaces.agree_on()


@in_loop
async def test_a_schedule_that_is_held_counts_among_the_held_runs(tmp_path):
    async with Engine.open(tmp_path, workflows=[report]) as engine:
        await engine.schedules.put("nightly", Cron("0 0 29 2 *"), report)

    (port,) = free_ports(1)
    async with Engine.open(tmp_path, workflows=[], health=f"127.0.0.1:{port}") as engine:
        assert "1 run held" in await Surfaces(engine, port, "--dir", tmp_path).agree_on("runs_held")


def answering(group, **by_name):
    """Let each replica's engine describe itself, with the given fields. They count no runs."""

    def on_question(slot, question):
        info = OwnerInfo(1, "0", [], 9, **{"held_runs": 0, **by_name.get(f"r{slot}", {})})
        is_info = decode_request(question.body) == AskInfo()
        return RunsAnswer(encode_message(info if is_info else Refusal("closing", "")))

    group.on_question = on_question


FAILING = {"backup_failing_s": 60.0, "backup_error": "access denied"}
DUE = CertificateExpiry("", 2e9, True, False)
OLD_WEB = {"certificates": PortCertificates(web=DUE)}
OLD_SERVER = {"certificates": PortCertificates(server=DUE)}


@pytest.mark.parametrize(
    ("engines", "text"),
    [
        ({"r0": FAILING, "r1": FAILING}, "backup failing for 60 s"),
        ({"r1": FAILING}, "backup failing for 60 s on r1"),
        ({"r0": OLD_WEB}, "certificate of the web port expires 2033-05-18 03:33:20Z on r0"),
        ({"r2": OLD_SERVER}, "certificate of the server expires 2033-05-18 03:33:20Z on r2"),
        ({"r0": {"is_paused": True}}, "paused after a restore"),
        ({"r0": {"held_runs": 2}}, "2 runs held"),
    ],
)
def test_a_problem_of_an_engine_degrades_its_group_and_blocks_no_restart(engines, text):
    def run(*arguments):
        return CliRunner().invoke(cli, ["cluster", *arguments, "--seed", group.addresses[0]])

    with staged() as group:
        answering(group, **engines)
        status, check, can_lose = run("status"), run("check"), run("check", "--can-lose", "r0")

    assert f"degraded: {text}\n" in status.stdout
    assert "Losing one more" not in status.stdout
    assert (status.exit_code, check.exit_code, can_lose.exit_code) == (3, 3, 0)


@with_manual_time
async def test_a_primary_whose_engine_does_not_answer_is_blocked():
    with staged() as group:
        group.on_question = lambda slot, question: asyncio.Event().wait()
        view = evaluate_group(await poll_group(group.addresses))
        asking = asyncio.create_task(with_engine_status(view, None))
        await until(
            lambda: any((isinstance(question, RunsRequest) for _, question in group.asked)),
            every_s=0.001,
        )
        let_pass(BLOCKED_S)
        view = await asking

    assert (view.state, [one.code for one in view.reasons]) == ("unavailable", ["engine_blocked"])


@pytest.mark.parametrize("others", [(), ("no-code",)])
def test_the_remedy_for_a_missing_key_names_the_key_and_blames_no_code(others):
    (reason,) = problems_of(EngineFacts(held_runs=2, held_reasons=("key-missing:c5", *others)))

    assert "key-missing:c5. Add each missing key to the key file" in remedy_of(reason)
    assert ("compatible code" in remedy_of(reason)) == bool(others)


def test_a_suggested_command_repeats_the_options_that_chose_the_group(tmp_path):
    (config := tmp_path / "my fusee.toml").touch()
    with staged() as group:
        answering(group, r0={"is_paused": True})
        root, seed = ["--config", str(config)], ["--seed", group.addresses[0]]
        for command in ("status", "check"):
            text = CliRunner().invoke(cli, [*root, "cluster", command, *seed]).stdout

            suggested = text.rpartition("resumed them: ")[2]
            assert shlex.split(suggested) == ["fusee", *root, "backup", "resume", *seed]
