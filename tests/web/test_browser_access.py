"""A real Chromium signs in and acts: over HTTPS, through a proxy, and in a mounted UI."""

from __future__ import annotations

import base64
import hashlib
import socket
import threading
from contextlib import contextmanager

import pytest
import uvicorn
from starlette.applications import Starlette
from starlette.middleware import Middleware
from starlette.middleware.authentication import AuthenticationMiddleware
from starlette.responses import RedirectResponse
from starlette.routing import Mount, Route

from cluster.local.ports import free_ports
from fusee import Engine, WebConfig
from fusee.io.net.dev_certificates import Authority
from tests.support.apps import ui_shop as shop
from tests.support.browser import chromium, find_chromium
from tests.web.test_mounts import SignedIn
from tests.web.test_nginx import NGINX, running_nginx

playwright = pytest.importorskip("playwright.sync_api")
pytestmark = [
    pytest.mark.real,
    pytest.mark.skipif(find_chromium() is None, reason="there is no Chromium; run .ci/chromium"),
]
HANG_MS = 300_000
PASSWORD = "0123456789abcdef0123"
ROLES = {"anna": ["read", "call", "operate"], "*": ["read"]}


@contextmanager
def pages():
    """Yield a function that opens a page in a new session of one browser."""
    playwright.expect.set_options(timeout=HANG_MS)

    def new_page(user=None):
        credentials = user and {"username": user, "password": PASSWORD}
        page = browser.new_page(ignore_https_errors=True, http_credentials=credentials)
        page.set_default_timeout(HANG_MS)
        return page

    with chromium() as browser:
        yield new_page


def pause_and_terminate(page, url):
    """Send both kinds of form. No request may fail, or leave the UI's address."""
    faults = []
    page.on("pageerror", faults.append)
    page.on(
        "response", lambda one: (one.status < 400 and one.url.startswith(url)) or faults.append(one)
    )

    page.get_by_role("link", name="order/1").click()
    page.get_by_role("link", name="Pause").click()
    page.get_by_role("button", name="Pause the run").click()
    playwright.expect(page.get_by_role("link", name="Resume")).to_be_visible()
    page.get_by_role("link", name="Runs", exact=True).click()
    page.get_by_role("button", name="Terminate").click()
    page.get_by_role("button", name="Terminate 1 run").click()
    playwright.expect(page.locator("#state")).to_have_text("Terminate: finished")

    playwright.expect(page.locator("#theme")).to_be_visible()  # The script has loaded.
    assert faults == []


def check_anna_has_acted(run):
    events = [(one.action, one.by) for one in run.describe().control_events]
    assert events == [("pause", "anna"), ("terminate", "anna")]


def check_only_reads(page, url):
    playwright.expect(page.get_by_role("link", name="order/1")).to_be_visible()
    assert page.get_by_role("button", name="Terminate").count() == 0
    assert page.goto(f"{url}bulk?do=terminate").status == 403


def test_a_user_signs_in_with_a_token_over_https(tmp_path):
    files, tokens = Authority.at(tmp_path, "shop").issue(tmp_path, "web"), tmp_path / "tokens"
    tokens.write_text(f"[named]\nname=anna token={PASSWORD}")
    web = WebConfig(
        actions=True, token_file=tokens, cert_file=files.certificate, key_file=files.key
    )
    with shop.served_ui(web=web) as (engine, port):
        run, url = shop.start_waiting(engine, "order/1"), f"https://127.0.0.1:{port}/"

        with pages() as new_page:
            assert new_page().request.get(url).status == 401
            page = new_page("any name")
            page.goto(url)
            pause_and_terminate(page, url)
            assert {cookie["secure"] for cookie in page.context.cookies()} == {True}

        check_anna_has_acted(run)


@pytest.mark.skipif(not NGINX, reason="run .ci/nginx for nginx")
def test_a_proxy_signs_users_in(tmp_path):
    (outer,), files = free_ports(1), Authority.at(tmp_path, "shop").issue(tmp_path, "web")
    digest = base64.b64encode(hashlib.sha1(PASSWORD.encode()).digest()).decode()
    (tmp_path / "users").write_text(f"anna:{{SHA}}{digest}\nben:{{SHA}}{digest}\n")
    url = f"https://127.0.0.1:{outer}/fusee/"
    web = WebConfig(actions=True, proxy_header="X-User", trusted_proxies=["127.0.0.1"], roles=ROLES)
    with shop.served_ui(web=web, public_url=url.rstrip("/")) as (engine, inner):
        run = shop.start_waiting(engine, "order/1")
        server = f"""server {{
            listen 127.0.0.1:{outer} ssl;
            ssl_certificate {files.certificate};
            ssl_certificate_key {files.key};
            location /fusee/ {{
                auth_basic shop;
                auth_basic_user_file {tmp_path}/users;
                proxy_pass http://127.0.0.1:{inner};
                proxy_set_header Host $http_host;
                proxy_set_header X-User $remote_user;
            }}
        }}"""

        with running_nginx(tmp_path, server, outer), pages() as new_page:
            assert new_page().request.get(url).status == 401
            anna, ben = new_page("anna"), new_page("ben")
            ben.goto(url)
            check_only_reads(ben, url)
            anna.goto(url)
            pause_and_terminate(anna, url)

        check_anna_has_acted(run)


@contextmanager
def application(web):
    """Serve an application that signs users in, and mounts `web`. Yield its URL."""

    async def sign_in(request):
        response = RedirectResponse("/admin/fusee/")
        response.set_cookie("user", request.path_params["name"])
        return response

    app = Starlette(
        routes=[Route("/sign-in/{name}", sign_in), Mount("/admin/fusee", web)],
        middleware=[Middleware(AuthenticationMiddleware, SignedIn())],
    )
    server = uvicorn.Server(uvicorn.Config(app, log_config=None, ws="none"))
    with socket.create_server(("127.0.0.1", 0)) as listener:
        thread = threading.Thread(target=server.run, args=([listener],))
        thread.start()
        try:
            yield f"http://127.0.0.1:{listener.getsockname()[1]}"
        finally:
            server.should_exit = True
            thread.join()


def test_a_mounted_ui_takes_its_users_from_the_application():
    web = WebConfig(actions=True, trust_application=True, roles=ROLES)
    with Engine.open(":memory:", workflows=shop.WORKFLOWS, web=web) as engine:
        run = shop.start_waiting(engine, "order/1")

        with application(engine.web) as site, pages() as new_page:
            anna, ben = new_page(), new_page()
            ben.goto(f"{site}/sign-in/ben")
            check_only_reads(ben, f"{site}/admin/fusee/")
            anna.goto(f"{site}/sign-in/anna")
            pause_and_terminate(anna, f"{site}/admin/fusee/")

        check_anna_has_acted(run)
