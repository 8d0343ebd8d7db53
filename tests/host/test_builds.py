"""The host judges a program's changed inputs by the digest of the files that it names."""

import os
from uuid import uuid4

import pytest

from tests.host.conftest import held
from tests.host.test_diagnostics import LoggingProgram
from tests.support.waiting import wait_until

pytestmark = pytest.mark.real


@pytest.fixture
def open_with(tmp_path):
    """Return a function that opens a program of one workflow, whose build is that of a text."""
    programs = []

    def open_with(workflow, source):
        (tmp_path / "main.js").write_text(source)
        os.utime(tmp_path / "main.js", (1, 1))
        fields = {"program": [str(tmp_path)]}
        programs.append(LoggingProgram([workflow], dir=str(tmp_path / "data"), **fields))
        return programs[-1]

    yield open_with
    for program in programs:
        program.kill()


def begin(program, workflow):
    program.start(workflow, "a")
    wait_until(lambda: program.call("GET", "/runs/a")["journal_operations"] == 2)
    program.close()


@pytest.mark.parametrize(("source", "codes"), [("new", []), ("old", ["changed-input"])])
def test_a_new_empty_field_is_a_warning_unless_a_deploy_explains_it(open_with, source, codes):
    order = {"cents": 990}

    async def shop(run, *_):
        await run.step("charge", lambda *_: None, order)
        await run.op("wait", name="go")

    begin(open_with(shop, "old"), shop)
    order["coupon"] = None
    new = open_with(shop, source)
    new.call("POST", "/runs/a/signals/go", {})
    new.result("a")

    assert (len(new.call("GET", "/runs/a")["builds"]), new.codes()) == (2 - len(codes), codes)


@pytest.mark.parametrize("source", ["new", "old"])
def test_an_input_that_differs_at_each_replay_holds_the_run(open_with, source):
    async def shop(run, *_):
        await run.step("charge", lambda *_: None, {"reference": str(uuid4())})
        await run.op("wait", name="go")

    begin(open_with(shop, "old"), shop)
    new = open_with(shop, source)
    new.call("POST", "/runs/a/signals/go", {})

    assert "diagnostic:changed-input" in held(new, "a")


def test_a_loop_with_another_page_size_is_held(open_with):
    sizes = [2]

    async def export(run, *_):
        for page in range(2):
            await run.step("send", lambda *_: None, {"page": page, "size": sizes[-1]})
            await run.op("wait", name="go")

    begin(open_with(export, "old"), export)
    sizes.append(4)
    new = open_with(export, "new")
    new.call("POST", "/runs/a/signals/go", {})

    assert "diagnostic:changed-loop" in held(new, "a")
