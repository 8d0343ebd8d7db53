"""The manual's configuration for nginx, on a real nginx. `.ci/nginx` provides one."""

from __future__ import annotations

import os
import re
import shutil
import socket
import ssl
import subprocess
import tomllib
from contextlib import contextmanager
from urllib.parse import urlencode

import pytest

from cluster.local.ports import free_ports
from fusee import Engine, WebConfig
from fusee.io.net.dev_certificates import Authority
from tests.support.apps import talk
from tests.support.children import ROOT
from tests.support.waiting import wait_until
from tests.support.web import TEA, WORKFLOWS, Client, completion_urls, run_path

NGINX = shutil.which("nginx", path=f"{os.environ['PATH']}:{ROOT}/.venv-nginx/usr/sbin")
pytestmark = [
    pytest.mark.manual,
    pytest.mark.real,
    pytest.mark.skipif(not NGINX, reason="run .ci/nginx for nginx"),
]
TOKEN = "0123456789abcdef0123"
SIGNED_IN = {"Authorization": f"Bearer {TOKEN}"}
KINDS_OF_BUFFER = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")


def block_of(language, replacements):
    section = (ROOT / "docs/run/web-access.md").read_text().partition("## Behind a proxy")[2]
    text = re.search(rf"```{language}\n(.*?)```", section, re.DOTALL)[1]
    return re.sub("|".join(replacements), lambda found: replacements[found[0]], text)


@pytest.fixture(scope="module")
def proxy(tmp_path_factory):
    """A client of nginx, which serves an engine below /fusee on a port other than 443."""
    directory, (outer, inner) = tmp_path_factory.mktemp("nginx"), free_ports(2)
    Authority.at(directory, "shop").issue(directory, "web")
    (directory / "web-tokens").write_text(TOKEN)
    local = {"listen 8443": f"listen 127.0.0.1:{outer}", "8443": str(outer), "7118": str(inner)}
    local["/etc/fusee"] = str(directory)
    settings = tomllib.loads(block_of("toml", local))
    settings["web"] = WebConfig(**settings["web"])
    tls = ssl.create_default_context(cafile=directory / "ca.pem")
    tls.check_hostname = False
    with (
        Engine.open(":memory:", workflows=[*WORKFLOWS, talk.talk], **settings),
        running_nginx(directory, block_of("nginx", local), outer),
    ):
        client = Client(outer, "/fusee/api/v1", tls)
        client.tls = tls
        client.log = directory / "access.log"
        client.pages = Client(outer, "/fusee", tls)
        yield client


@contextmanager
def running_nginx(directory, server, port):
    """Run nginx with one block `server`, which listens at `port`."""
    buffers = "".join(f"{kind}_temp_path {kind};" for kind in KINDS_OF_BUFFER)
    (directory / "nginx.conf").write_text(
        "daemon off; master_process off; pid pid; events {}\n"
        f"http {{ access_log access.log; {buffers}\n{server} }}"
    )
    with subprocess.Popen([NGINX, "-p", directory, "-c", "nginx.conf", "-e", "stderr"]) as nginx:
        try:
            # nginx ends if it refuses the configuration.
            wait_until(lambda: is_listening(port), every_s=0.02, process=nginx)
            yield
        finally:
            nginx.kill()


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def test_a_client_of_the_proxy_needs_a_token(proxy):
    assert (proxy.get("/runs").status, proxy.pages.get("/").status) == (401, 401)


@pytest.mark.parametrize("workflow_id", ["eu/1/result", "a//b", "50% & ?#é", "a%2Fb"])
def test_an_id_arrives_as_it_was_encoded(proxy, workflow_id):
    assert proxy.start_cart(workflow_id, **SIGNED_IN).status == 200

    assert proxy.get(run_path(workflow_id), **SIGNED_IN).json["id"] == workflow_id


def test_the_openapi_document_has_the_prefix(proxy):
    assert proxy.get("/openapi.json", **SIGNED_IN).json["servers"] == [{"url": "/fusee/api/v1"}]


def test_a_large_completion_arrives_at_its_url_and_is_not_logged(proxy):
    proxy.post("/runs", {"id": "ask", "workflow": "approval"}, **SIGNED_IN)
    url = completion_urls.get(timeout=300)
    path = url.removeprefix(f"https://fusee.example.com:{proxy.port}{proxy.prefix}")

    assert proxy.post(path, {**TEA, "sku": "x" * 2_000_000}).status == 200

    assert proxy.get("/runs/ask/result?wait=300", **SIGNED_IN).json["status"] == "completed"
    assert "fct_" not in proxy.log.read_text()


def test_an_event_arrives_while_its_response_is_open(proxy):
    workflow_id = talk.new_id("a")
    proxy.post("/runs", {"id": workflow_id, "workflow": "talk"}, **SIGNED_IN)
    path = f"{proxy.prefix}/runs/{workflow_id}/streams/words"

    with talk.listening(proxy.port, path, proxy.tls, **SIGNED_IN) as events:
        first = next(events)
        talk.say(workflow_id, talk.DONE)

        assert talk.summary([first, *events]) == ["a", "<end>"]


def test_an_action_of_the_ui_takes_effect(proxy):
    authority = f"fusee.example.com:{proxy.port}"
    browser = {**SIGNED_IN, "Host": authority}
    proxy.start_cart("to/cancel", **SIGNED_IN)
    action = "/action?do=terminate&id=to%2Fcancel&run=1"
    page = proxy.pages.get(action, **browser)
    form = dict(re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', page.data.decode()))
    browser["Cookie"] = page.headers["Set-Cookie"].partition(";")[0]

    def submit(origin):
        return proxy.pages.send("POST", action, urlencode(form), Origin=origin, **browser)

    assert submit("https://fusee.example.com:1").status == 403
    done = submit(f"https://{authority}")
    assert done.status == 303
    assert not done.headers["Location"].startswith(("/", "http"))
    assert proxy.get(run_path("to/cancel"), **SIGNED_IN).json["status"] == "terminated"
