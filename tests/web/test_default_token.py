"""Without configured authentication, every client needs the token of the engine's user."""

import os
import re
import socket
import stat
import sys
from concurrent.futures import ThreadPoolExecutor

import httpx
import pytest
from starlette.applications import Starlette

from cluster.local.ports import free_ports
from fusee import ConfigError, Engine, WebConfig
from fusee.io.host.user_token import create_token, read_token, token_path
from fusee.io.net.local_users import is_own_listener
from fusee.step_worker.api import StepApi
from fusee.web.access import AccessPolicy
from fusee.web.default_token import LINK_S, DefaultToken
from fusee.web.identity import AccessDenied
from tests.step_worker.test_connection import post
from tests.support.aio import in_loop
from tests.support.web import Client, served_api

NOBODY = 65534
needs_root = pytest.mark.skipif(
    sys.platform != "linux" or os.geteuid() != 0, reason="giving a file away needs root on Linux"
)


@pytest.fixture(autouse=True)
def state(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))


def link_in(capsys):
    return re.search(r"http://\S+\?token=\S+", capsys.readouterr().err)[0]


def test_a_local_client_without_the_token_changes_nothing():
    with served_api() as api:
        api.start_cart()
        stranger = Client(api.port, has_token=False)

        for given in ({}, {"Authorization": "Bearer "}, {"Cookie": "fusee_pass=9999999999-"}):
            assert stranger.post("/runs/cart-1/terminate", {}, **given).status == 401
        assert api.get("/runs/cart-1").json["status"] == "running"


def test_the_printed_link_signs_a_browser_in_and_lacks_the_token(capsys):
    url = f"http://127.0.0.1:{free_ports(1)[0]}"
    engine = Engine.open(":memory:", workflows=[], ui=url.removeprefix("http://"))
    with engine, httpx.Client(trust_env=False, follow_redirects=True) as browser:
        link = link_in(capsys)
        refused = [browser.get(one).status_code for one in (url, link + "0", f"{url}/?token=é")]

        page = browser.get(link + "&status=failed")

        assert (refused, page.status_code, page.url) == ([401] * 3, 200, f"{url}/?status=failed")
        assert browser.get(f"{url}/overview").status_code == 200
        assert read_token() not in link + browser.cookies["fusee_pass"]


@in_loop
async def test_a_mounted_application_prints_its_link_once_and_keeps_its_cookie(capsys):
    app = Starlette()
    async with Engine.open(":memory:", workflows=[]) as engine:
        app.mount("/fusee", engine.web)
        async with httpx.AsyncClient(transport=httpx.ASGITransport(app)) as browser:
            for _ in range(2):
                refused = await browser.get(
                    "http://localhost:8000/fusee/", headers={"Host": "[::2]"}
                )
            (line,) = capsys.readouterr().err.splitlines()

            page = await browser.get(line.split()[-1], follow_redirects=True)

            assert (refused.status_code, page.status_code) == (401, 200)
            assert page.url == "http://localhost:8000/fusee/"
            assert [cookie.path for cookie in browser.cookies.jar] == ["/fusee"]


def test_a_link_expires_and_its_time_cannot_be_changed():
    now = [1000.0]
    token = DefaultToken(lambda: now[0])
    signed = token.new_pass(LINK_S).encode()
    assert DefaultToken(lambda: now[0]).accepts(signed)

    now[0] += LINK_S + 1

    assert not any(map(token.accepts, (signed, b"9" + signed, b"9" * 5000 + b"-", b"-", b"")))


def test_configured_authentication_replaces_the_default_token(tmp_path):
    (tmp_path / "tokens").write_text("0123456789abcdef")

    with served_api(web=WebConfig(token_file=tmp_path / "tokens")) as api:
        assert not token_path().exists()
        assert api.get("/runs").status == 401


def test_fusee_dev_is_open_only_to_its_own_machine():
    policy = AccessPolicy(WebConfig(), is_mounted=False, is_open=True)

    assert policy.authenticate("::ffff:127.0.0.1", {}).name == "localhost"
    for client, headers in (("10.0.0.5", {}), ("127.0.0.1", {"x-forwarded-for": "192.0.2.1"})):
        with pytest.raises(AccessDenied):
            policy.authenticate(client, headers)


def test_processes_that_start_together_agree_on_one_private_file():
    with ThreadPoolExecutor(8) as pool:
        tokens = set(pool.map(lambda _: create_token(), range(8)))

    assert (tokens, stat.S_IMODE(token_path().stat().st_mode)) == ({read_token()}, 0o600)
    assert list(token_path().parent.iterdir()) == [token_path()]


@pytest.mark.parametrize("spoil", [lambda f: f.chmod(0o644), lambda f: f.write_bytes(bytes(64))])
def test_a_token_that_others_may_know_is_replaced(spoil):
    before = create_token()

    spoil(token_path())

    assert read_token() is None
    assert create_token() not in (before, "\0" * 64)


def test_without_a_place_for_the_file_the_process_prints_a_token_of_its_own(tmp_path, capsys):
    (tmp_path / "fusee").write_text("a file in the directory's place")

    with served_api() as api:
        printed = capsys.readouterr().err
        header = re.search(r"Bearer \w+", printed)[0]

        assert api.get("/runs", Authorization=header).status == 200
        assert "set web.token_file" in printed


@needs_root
def test_root_leaves_the_home_of_another_user_alone(tmp_path):
    os.chown(tmp_path, NOBODY, -1)

    with pytest.raises(PermissionError):
        create_token()


def test_a_step_worker_finds_the_token_unless_it_has_its_own():
    body = {"worker": "a", "token": f"{0:032}.{0:016}"}
    with served_api() as api:
        urls = [f"127.0.0.1:{api.port}"]
        assert post(StepApi(urls), "heartbeat", body)[0].attempts == []
        with pytest.raises(ConfigError):
            post(StepApi(urls, "wrong"), "heartbeat", body)


@needs_root
@pytest.mark.parametrize("host", ["127.0.0.1", "0.0.0.0"])
@pytest.mark.parametrize("user", [0, NOBODY])
def test_the_token_is_not_for_a_port_of_another_user(host, user):
    with socket.create_server((host, 0)) as listener:
        os.fchown(listener.fileno(), user, -1)
        with socket.create_connection(("127.0.0.1", listener.getsockname()[1])) as client:
            assert is_own_listener(client) == (user == 0)
