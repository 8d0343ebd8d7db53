"""`fusee ui`, and the web UI of `fusee dev`."""

from __future__ import annotations

import asyncio
import json
import socket

import pytest

from cluster.local.ports import free_ports
from fusee import Engine
from tests.support.apps import talk
from tests.support.apps import ui_shop as shop
from tests.support.groups.clusters import NAMES, replicas
from tests.support.trimmed_directories import trim
from tests.support.waiting import wait_until
from tests.support.web import Client
from tests.web.test_actions import followed, outcomes_in
from tests.web.test_ui import Browser

pytestmark = pytest.mark.real
APP = "tests.support.apps.ui_shop:WORKFLOWS"
WITHOUT_EXTRA = f"""
import sys
sys.modules["jinja2"] = None
from fusee.cli.main import main
sys.argv = ["fusee", "dev", "{APP}", "--dir", {{directory!r}}]
sys.stderr = sys.stdout
main()
"""


def browser_of(process):
    line = process.stdout.readline()
    assert "web UI" in line, process.communicate()
    return Browser(int(line.rpartition(":")[2]))


def start_ui(start_fusee, *options):
    (port,) = free_ports(1)
    process = start_fusee("ui", "--listen", f"127.0.0.1:{port}", *options)
    return process, browser_of(process)


def test_it_follows_a_directory_that_is_closed_opened_and_closed(start_fusee, tmp_path):
    with Engine.open(tmp_path, workflows=[*shop.WORKFLOWS, talk.recite]) as engine:
        shop.start_waiting(engine, "a")
        engine.sync.start(talk.recite, "talk", {"words": ["Hel", "lo"]}).latest("words")
    process, browser = start_ui(start_fusee, "--dir", tmp_path, "--actions")

    assert browser.ids() == ["talk", "a"]
    assert ">Hello</dd>" in browser.text("run", id="talk")
    assert "Pending work" in browser.text("run", id="a")
    assert "needs a running engine" in browser.text("limits", expect=503)
    refused = browser.form(id="a", do="signal")(name="approved", value="true")
    assert refused.status == 503
    with Engine.open(tmp_path, workflows=shop.WORKFLOWS) as engine:
        assert browser.form(id="a", do="signal")(name="approved", value="true").status == 303
        engine.sync.get(shop.checkout, "a").result()
        assert "payment-gateway" in browser.text("limits")
        assert ">Hello</dd>" in browser.text("run", id="talk")
        browser.text("run", expect=404, id="b")
        browser.text(expect=400, q="status =")
    assert "parcel-7731" in browser.text("run", id="a")

    process.terminate()
    output, (link,) = (text.splitlines() for text in process.communicate(timeout=300))
    assert (output, "/?token=" in link, process.returncode) == ([], True, 0)


def test_a_bulk_call_tells_skipped_runs_from_refusals(start_fusee, tmp_path):
    with Engine.open(tmp_path, workflows=shop.WORKFLOWS) as engine:
        shop.start_waiting(engine, "ended").terminate()
        shop.start_waiting(engine, "open")
        _, browser = start_ui(start_fusee, "--dir", tmp_path, "--actions")

        for action, outcomes in (("pause", [1, 0, 1, 0]), ("delete", [1, 0, 0, 1])):
            send = browser.form("bulk", do=action, run=["ended/1", "open/1"])

            assert outcomes_in(followed(browser, send(reason="why"))) == outcomes
        assert engine.sync.get(shop.checkout, "open").describe().control_events[0].reason == "why"


def test_a_page_that_needs_an_engine_does_not_call_a_trimmed_directory_damaged(
    start_fusee, shop_dir
):
    assert trim(shop_dir) > 0

    _, browser = start_ui(start_fusee, "--dir", shop_dir)

    page = browser.text("limits", expect=503)
    assert "needs a running engine" in page
    assert "use a backup" not in page


def test_a_form_reaches_a_group_through_another_process(start_fusee, tmp_path):
    def act(engine, seed):
        started = [start_ui(start_fusee, "--seed", seed, "--actions") for _ in range(2)]
        (first, browser), (_, other) = started
        shop.start_waiting(engine, "a")
        pause, terminate = (browser.form("bulk", do=do) for do in ("pause", "terminate"))
        first.kill()

        assert outcomes_in(followed(other, pause(through=other))) == [1, 0, 0, 0]
        engine.sync.get(shop.checkout, "a").terminate()
        shop.start_waiting(engine, "b")
        assert b"not those that you have confirmed" in terminate(through=other).data
        assert engine.sync.count("status = 'running'") == 1

    async def main():
        async with replicas(tmp_path, *shop.WORKFLOWS) as group:
            primary = await group.primary()
            await asyncio.to_thread(act, group.engines[primary], group.addresses[primary])

    asyncio.run(main())


def test_it_shows_a_group_from_one_seed(start_fusee, tmp_path):
    def look(seed):
        _, browser = start_ui(start_fusee, "--seed", seed)
        wait_until(lambda: b"count-1" in browser.get("run?id=a").data)
        wait_until(lambda: b"Healthy" in browser.get("cluster").data)

    async def main():
        async with replicas(tmp_path, *shop.WORKFLOWS) as group:
            primary = await group.primary()
            await group.engines[primary].run(shop.counting, "a", 1)
            await asyncio.to_thread(look, group.addresses[primary])

    asyncio.run(main())


def test_it_asks_the_replicas_of_a_directory_with_the_configured_certificate(
    start_fusee, fusee, tmp_path
):
    def look(name, addresses):
        members = ", ".join(f'{one} = "{address}"' for one, address in addresses.items())
        settings = f'[cluster]\nme = "{name}"\ncertificates = "tls"\nreplicas = {{ {members} }}\n'
        (tmp_path / "fusee.toml").write_text(settings)
        listen = f"127.0.0.1:{free_ports(1)[0]}"
        browser = browser_of(start_fusee("ui", "--listen", listen, "--dir", name, cwd=tmp_path))
        wait_until(lambda: b"Healthy" in browser.get("cluster").data)

    async def main():
        async with replicas(tmp_path, *shop.WORKFLOWS) as group:
            await asyncio.to_thread(look, await group.primary(), group.addresses)

    assert fusee("cluster", "certs", tmp_path / "tls", *NAMES, "--cluster", "fusee").exit_code == 0
    asyncio.run(main())


def test_dev_uses_another_port_if_its_own_is_taken(start_fusee, tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        process = start_fusee("dev", APP, "--dir", tmp_path, "--ui-port", port)

        assert "No runs yet" in browser_of(process).text()

    process.terminate()
    errors = process.communicate(timeout=300)[1]
    assert "the web UI uses another port" in errors
    assert "GET /" not in errors


@pytest.mark.parametrize(
    ("setting", "flags", "served"),
    [
        ("", ["--ui-port", "{port}"], ["ui", "api"]),
        ("", ["--ui-port", "{port}", "--no-api"], ["ui"]),
        ('api = "127.0.0.1:{port}"', ["--no-ui"], ["api"]),
        ('ui = "127.0.0.1:{port}"\napi = false', [], ["ui"]),
    ],
)
def test_dev_serves_the_api_as_its_flags_and_settings_say(
    start_fusee, tmp_path, setting, flags, served
):
    (port,) = free_ports(1)
    (tmp_path / "fusee.toml").write_text(setting.format(port=port))
    flags = [*(flag.format(port=port) for flag in flags), "--dir", tmp_path / "data", "-o", "json"]

    # With an option before it, the fixture does not add its own --ui-port.
    process = start_fusee("--config", tmp_path / "fusee.toml", "dev", APP, *flags)

    banner = json.loads("".join(iter(process.stdout.readline, "}\n")) + "}")
    statuses = {"ui": Browser(port).get("").status, "api": Client(port).get("/runs").status}
    assert [name for name in statuses if statuses[name] == 200] == served
    assert [name for name in statuses if banner[name]] == served


def test_dev_runs_without_the_extra(start_python, tmp_path):
    with start_python(WITHOUT_EXTRA.format(directory=str(tmp_path))) as process:
        assert any("running without the web UI" in line for line in process.stdout)
        assert any(line.startswith("workflows ") for line in process.stdout)
        process.terminate()
        process.communicate(timeout=300)
    assert process.returncode == 0
