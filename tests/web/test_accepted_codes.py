"""An operator lets held runs go on past a diagnostic from the web UI (DG-7)."""

from cluster.local.ports import free_ports
from fusee import Engine, WebConfig
from tests.cli.runs.test_reset import hasty
from tests.support.waiting import wait_until
from tests.web.test_actions import followed
from tests.web.test_ui import Browser

CODE = "unawaited-operation"


def test_the_form_of_a_retry_accepts_the_code_for_its_run_or_for_all(tmp_path):
    (port,) = free_ports(1)
    settings = {"ui": f"127.0.0.1:{port}", "web": WebConfig(actions=True)}
    with Engine.open(tmp_path, workflows=[hasty], **settings) as engine:
        browser = Browser(port)
        runs = [engine.sync.start(hasty, name, name == "d") for name in "abcd"]
        wait_until(lambda: engine.sync.count("held IS NOT NULL") == 4)
        assert 'name="accept"' not in browser.form(id="d", run=1, do="retry").page

        send = browser.form(id="a", run=1, do="retry")
        assert f"do=retry&amp;accept={CODE}" in send.page
        assert f"{CODE} accepted" in followed(browser, send(accept=CODE))
        assert runs[0].result() == "done"
        wait_until(lambda: engine.sync.count("held IS NOT NULL") == 3)

        send = browser.form("bulk", do="retry", accept=CODE)
        assert "Retry 2 runs?" in send.page
        followed(browser, send())

        assert [run.result() for run in runs[1:3]] == ["done", "done"]
        assert runs[3].describe().held == "hold_on:KeyError"
