"""A mistake in a workflow's source holds the runs of that workflow, and the engine opens."""

import importlib
import re
import sys
from textwrap import indent

import pytest

from fusee import Engine
from tests.guards.acting import accept
from tests.support.run_levels import started_at
from tests.support.waiting import wait_until

HEAD = """
import fusee
from fusee import Context
from . import helpers

CALLS = []
SEEN = {"runs": 0, "shop": "north"}

@fusee.step
async def charge(reference: str = "") -> None:
    CALLS.append(reference)
    SEEN["runs"] += 1

async def twice(ctx, function):
    await ctx.step(function)
    await ctx.step(function)

class Flow:
    async def run(self): await charge()

@fusee.workflow
async def other(ctx: Context) -> str:
    return "done"

@fusee.workflow(
    name="flow",
)
async def flow(ctx: Context):
"""
HELPERS = """
RATES = {}
def fetch_rates(): RATES.update(vat=19)
def renew(ctx): ctx.continue_as_new()
"""
HELD = "diagnostic:unsafe-workflow-code"
DIRECT = "await charge()\nawait ctx.wait_for('go')"


def forget_modules():
    for name in [name for name in sys.modules if name.startswith("linted_shop")]:
        del sys.modules[name]


@pytest.fixture
def deploy(tmp_path, monkeypatch):
    """Return a function that gives `flow` a body, and returns an engine and the module."""
    package = tmp_path / "linted_shop"
    package.mkdir()
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(sys, "dont_write_bytecode", True)

    def deploy(body, **settings):
        forget_modules()
        (package / "helpers.py").write_text(HELPERS)
        (package / "flows.py").write_text(HEAD + indent(body, "    "))
        shop = importlib.import_module("linted_shop.flows")
        workflows = [shop.flow, shop.other]
        return Engine.open(tmp_path / "data", workflows=workflows, **settings), shop

    yield deploy
    forget_modules()


def settled(engine):
    """Return the description of run "a", once it is held, has ended or waits for its signal."""
    return wait_until(
        engine.sync.get("flow", "a").describe,
        lambda info: info.held or info.status != "running" or "go" in str(info.pending),
    )


@pytest.mark.parametrize(
    ("body", "found"),
    [
        ("await charge()", r"flows.py:29: the step charge is called directly.*\[direct-step\]"),
        ("await Flow().run()", r"\[direct-step\]"),
        ("helpers.renew(ctx)", r"helpers.py:4: .*\[missing-return\]"),
        ("a = []\ndef pay(): a.append(1)\nawait ctx.step(pay)\nreturn a", r"\[step-state\]"),
        ("await ctx.step(charge)\nreturn CALLS", "changes CALLS"),
        ("await ctx.step(charge)\nreturn SEEN['runs']", "changes SEEN"),
        ("await ctx.step(helpers.fetch_rates)\nreturn helpers.RATES.get('vat')", "changes RATES"),
        ("@ctx.on_signal('a')\nasync def handle(_): await charge()", r"\[direct-step\]"),
        ("await charge()  # fusee: ignore[io]", r"\[direct-step\]"),
        ("await charge()\n" * 12, "and 2 more"),
    ],
)
def test_a_mistake_holds_only_its_workflow_before_any_code_runs(deploy, caplog, body, found):
    engine, shop = deploy(body)

    with engine:
        assert "[unsafe-workflow-code]" in caplog.text
        engine.sync.start(shop.flow, "a")
        info = settled(engine)

        assert engine.sync.run(shop.other, "b") == "done"
    assert (info.held, shop.CALLS) == (HELD, [])
    assert re.search(found, info.held_text)


@pytest.mark.parametrize(
    "body",
    [
        "await ctx.step(lambda: charge())",
        "await charge()  # fusee: ignore[direct-step]",
        "async def send(): await charge()\nawait twice(ctx, send)",
        "await ctx.step(charge)\nCALLS.append('end')\nSEEN['runs'] -= 1",
        "await ctx.step(charge)\nctx.log.info('%s', len(CALLS))",
        "await ctx.step(charge, SEEN['shop'])",
        "await ctx.step(charge)\nawait ctx.step(CALLS.clear)",
        "CALLS = [1]\nawait ctx.step(charge)\nreturn CALLS",
    ],
)
def test_a_program_that_may_be_correct_runs(deploy, caplog, body):
    engine, shop = deploy(body)

    with engine:
        engine.sync.start(shop.flow, "a")

        assert settled(engine).status == "completed"
    assert "unsafe-workflow-code" not in caplog.text


@pytest.mark.parametrize(
    ("strict", "action", "warns"),
    [(False, None, True), (True, "warn", True), (True, "ignore", False)],
)
def test_the_action_of_the_code_outranks_strict(deploy, caplog, strict, action, warns):
    diagnostics = action and {"unsafe-workflow-code": action}
    engine, shop = deploy("await charge()", strict=strict, diagnostics=diagnostics)

    with engine:
        engine.sync.run(shop.flow, "a")

    assert ("[unsafe-workflow-code]" in caplog.text) == warns


def test_an_operator_lets_a_run_go_on(deploy, tmp_path):
    engine, shop = deploy("await charge()")

    with engine:
        engine.sync.start(shop.flow, "a")
        assert "--accept unsafe-workflow-code" in settled(engine).held_text

        accept(tmp_path / "data", "a", "unsafe-workflow-code")

        assert settled(engine).status == "completed"


def begin(deploy, body, **settings):
    engine, shop = deploy(body, build="1", **settings)
    with engine:
        engine.sync.start(shop.flow, "a")
        assert not settled(engine).held


def outcome(deploy, body, build):
    """Let the run go on, and return why it is held, or else its status."""
    engine, _ = deploy(body, build=build)
    with engine:
        run = engine.sync.get("flow", "a")
        run.signal("go")
        info = wait_until(run.describe, lambda info: info.held or info.status != "running")
    return info.held or info.status


def test_a_run_goes_on_with_the_build_under_which_it_has_recorded_the_mistake(deploy):
    begin(deploy, DIRECT, strict=False)

    assert outcome(deploy, DIRECT, "1") == "completed"


def test_a_run_of_an_earlier_level_goes_on_after_an_upgrade(deploy):
    with started_at(9 - 1):
        begin(deploy, DIRECT, strict=False)

    assert outcome(deploy, DIRECT, "2") == "completed"


def test_a_deploy_with_a_mistake_holds_an_open_run_until_it_is_corrected(deploy):
    begin(deploy, "await ctx.wait_for('go')")

    assert outcome(deploy, DIRECT, "2") == HELD
    engine, _ = deploy("await ctx.wait_for('go')", build="3")
    with engine:
        assert engine.sync.get("flow", "a").result() is None


def test_a_workflow_without_source_runs():
    scope = {"__name__": "prompt"}
    exec("import fusee\n@fusee.workflow\nasync def flow(ctx): return 1", scope)

    with Engine.open(":memory:", workflows=[scope["flow"]]) as engine:
        assert engine.sync.run(scope["flow"], "a") == 1
