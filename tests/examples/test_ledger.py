"""The ledger example does what its README says."""

import subprocess

import pytest

from tests.support import children
from tests.support.waiting import wait_until


@pytest.mark.real
@pytest.mark.slow
def test_a_transfer_survives_a_kill_and_a_rolled_back_one_has_no_run(tmp_path):
    def begin(*arguments):
        command = children.command("examples.ledger", *arguments)
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        return subprocess.Popen(command, cwd=tmp_path, env=children.environment(), **pipes)

    def output(*arguments):
        return begin(*arguments).communicate()[0]

    def work_until(*words):
        worker = begin("work")
        try:
            shown = wait_until(
                lambda: output("show"),
                lambda shown: any(word in shown for word in words),
                every_s=0.2,
                process=worker,
            )
        finally:
            worker.kill()
            assert worker.communicate()[0] == ""
        return shown

    assert output("order", "ada", "bob", "300") == "transfer 1 is ordered\n"
    assert "no account 'eve'" in output("order", "ada", "eve", "100")
    assert output("order", "bob", "ada", "5000") == "transfer 2 is ordered\n"
    work_until("debited", "done")

    assert work_until("done\ntransfer 2: 5000 from bob is declined").splitlines() == [
        "transfer 1: 300 from ada is done",
        "transfer 2: 5000 from bob is declined",
        "ada has 700",
        "bob has 1300",
    ]
