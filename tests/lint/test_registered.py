"""Under `strict`, an engine opens only if the reliable rules accept its workflows."""

import importlib
import sys
from textwrap import indent

import pytest

from fusee import ConfigError, Engine

HEAD = """
import asyncio, os, random, time, uuid
import fusee
from fusee import Context
from . import helpers

@fusee.step
async def charge(reference: str = "") -> None: ...

async def twice(ctx, function):
    await ctx.step(function)
    await ctx.step(function)

@fusee.workflow
async def unregistered(ctx: Context) -> None:
    await ctx.step(charge, str(uuid.uuid1()))

@fusee.workflow(
    name="flow",
)
async def flow(ctx: Context):
"""
HELPERS = "import uuid\ndef reference():\n    return str(uuid.uuid4())\n"


@pytest.fixture
def open_with(tmp_path, monkeypatch):
    """Return a function that opens and closes an engine whose workflow has a given body."""
    package = tmp_path / "linted_shop"
    package.mkdir()
    monkeypatch.syspath_prepend(tmp_path)

    def open_with(body, **settings):
        (package / "helpers.py").write_text(HELPERS)
        (package / "flows.py").write_text(HEAD + indent(body, "    "))
        flow = importlib.import_module("linted_shop.flows").flow
        with Engine.open(tmp_path / "data", workflows=[flow], **settings):
            pass

    yield open_with
    for name in [name for name in sys.modules if name.startswith("linted_shop")]:
        del sys.modules[name]


@pytest.mark.parametrize(
    ("body", "found"),
    [
        ("return time.time()", r"flows.py:22: time.time\(\) reads the clock.*\[clock\]"),
        ("await ctx.step(charge, helpers.reference())", r"helpers.py:3: .*\[randomness\]"),
        ("open('mail', 'w')", r"\[io\]"),
        ("await asyncio.to_thread(print)", r"\[thread\]"),
        ("await charge()", r"\[direct-step\]"),
        ("ctx.continue_as_new()", r"\[missing-return\]"),
        ("a = []\ndef pay(): a.append(1)\nawait ctx.step(pay)\nreturn a", r"\[step-state\]"),
        ("@ctx.on_signal('a')\ndef handle(_): random.random()", r"\[randomness\]"),
        ("return time.time()  # fusee: ignore[io]", r"\[clock\]"),
        ("random.random()\n" * 12, "and 2 more"),
    ],
)
def test_a_mistake_refuses_the_opening_before_anything_is_written(open_with, tmp_path, body, found):
    with pytest.raises(ConfigError, match=rf"(?s){found}.*unsafe-workflow-code"):
        open_with(body, strict=True)

    assert not (tmp_path / "data").exists()


@pytest.mark.parametrize(
    "body",
    [
        "await ctx.step(charge, str(ctx.uuid4()))",
        "await ctx.step(lambda: helpers.reference())",
        "return time.time()  # fusee: ignore[clock]",
        "ctx.log.info('%s', time.time())",
        "def send(): open('mail', 'w')\nawait twice(ctx, send)",
        "for number in set(ctx.info.memo['numbers']):\n    await ctx.step(charge, str(number))",
        "await ctx.step(charge, os.getenv('SHOP', ''))",
    ],
)
def test_a_program_that_may_be_correct_opens(open_with, caplog, body):
    open_with(body, strict=True)

    assert "unsafe-workflow-code" not in caplog.text


def test_a_mistake_that_earlier_releases_did_not_find_does_not_refuse_the_opening(open_with):
    open_with("class Flow:\n    def run(self): return time.time()\nFlow().run()", strict=True)


@pytest.mark.parametrize(
    ("strict", "action", "warns"),
    [(False, None, False), (False, "warn", True), (True, "warn", True), (True, "ignore", False)],
)
def test_the_action_of_the_code_outranks_strict(open_with, caplog, strict, action, warns):
    diagnostics = action and {"unsafe-workflow-code": action}

    open_with("return time.time()", strict=strict, diagnostics=diagnostics)

    assert ("[unsafe-workflow-code]" in caplog.text) == warns


def test_a_workflow_without_source_opens():
    scope = {"__name__": "prompt"}
    exec("import fusee, time\n@fusee.workflow\nasync def flow(ctx): return time.time()", scope)

    with Engine.open(":memory:", workflows=[scope["flow"]], strict=True) as engine:
        assert engine.sync.run(scope["flow"], "a") > 0
