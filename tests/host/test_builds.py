"""The host judges a program's changed inputs by the digest of the files that it names."""

import os

import pytest

from tests.host.conftest import held
from tests.host.test_diagnostics import LoggingProgram
from tests.support.waiting import wait_until

pytestmark = pytest.mark.real


@pytest.mark.parametrize("is_deploy", [True, False])
def test_a_new_empty_field_is_harmless_only_after_a_deploy(tmp_path, is_deploy):
    order, programs = {"cents": 990}, []

    async def shop(run, *_):
        await run.step("charge", lambda *_: None, order)
        await run.op("wait", name="go")

    def open_with(source):
        (tmp_path / "main.js").write_text(source)
        os.utime(tmp_path / "main.js", (1, 1))
        fields = {"program": [str(tmp_path)], "settings": {"strict": True}}
        programs.append(LoggingProgram([shop], dir=str(tmp_path / "data"), **fields))
        return programs[-1]

    try:
        old = open_with("old")
        old.start(shop, "a")
        wait_until(lambda: old.call("GET", "/runs/a")["journal_operations"] == 2)
        old.close()
        order["coupon"] = None
        new = open_with("new" if is_deploy else "old")
        new.call("POST", "/runs/a/signals/go", {})
        if is_deploy:
            new.result("a")
            assert (len(new.call("GET", "/runs/a")["builds"]), new.codes()) == (2, [])
        else:
            assert "diagnostic:changed-input" in held(new, "a")
    finally:
        for program in programs:
            program.kill()
