"""The manual's stream views for Flask and Django, on real servers behind a real nginx."""

from __future__ import annotations

import http.client
import os
import signal
import subprocess
import sys
from contextlib import ExitStack, closing, contextmanager, suppress
from importlib.util import find_spec

import pytest

from cluster.local.ports import free_ports
from tests.support.apps.talk import parsed, recipes, summary
from tests.support.children import ROOT, environment
from tests.support.waiting import wait_until
from tests.support.web import Client
from tests.web.test_nginx import KINDS_OF_BUFFER, NGINX

pytestmark = [
    pytest.mark.manual,
    *(pytest.mark.real, pytest.mark.slow),
    pytest.mark.skipif(not NGINX, reason="run .ci/nginx for nginx"),
]
EVENTS = "/chats/a/events"
# The old process would wait a day for its responses, so a reload only ends if they end.
GUNICORN = (
    "gunicorn --no-control-socket --graceful-timeout 86400 --timeout 0 --bind 127.0.0.1:{port}"
    " chat_views:flask_app()"
)
SERVERS = {
    "threads": f"{GUNICORN} --threads 4",
    "gevent": f"{GUNICORN} --worker-class gevent",
    "asgi": "uvicorn --port {port} --timeout-graceful-shutdown 1 --factory chat_views:django_app",
}


class Site:
    """An application behind nginx. Its own requests reach the application directly."""

    def __init__(self, directory, stack, command):
        self._directory, self._stack, self._command = directory, stack, command
        outer, self._inner = free_ports(2)
        self.proxy, self.log, self.server = Client(outer, ""), directory / "log", None
        (locations,) = recipes("nginx")
        buffers = "".join(f"{kind}_temp_path {kind};" for kind in KINDS_OF_BUFFER)
        server = f"listen 127.0.0.1:{outer}; {locations.replace('8000', str(self._inner))}"
        (directory / "nginx.conf").write_text(
            "daemon off; master_process off; pid pid; events {}\n"
            f"http {{ access_log off; {buffers} server {{ {server} }} }}"
        )
        (directory / "gunicorn.conf.py").write_text(recipes("python")[1])
        nginx = self._launch(NGINX, "-p", directory, "-c", "nginx.conf", "-e", "stderr")
        wait_until(lambda: self.proxy.get(EVENTS), every_s=0.02, retry_on=OSError, process=nginx)

    def start_server(self):
        arguments = self._command.format(port=self._inner).split()
        self.server = self._launch(sys.executable, "-m", *arguments)
        wait_until(
            lambda: self.do("readers"),
            every_s=0.1,
            retry_on=OSError,
            process=self.server,
            details=self.log.read_text,
        )

    def do(self, word):
        reply = Client(self._inner, "").get(f"/do/{word}")
        assert reply.status == 200, reply.data
        return reply.data.decode()

    @contextmanager
    def lines(self, **headers):
        """Yield the lines of a response that is still being sent."""
        with closing(
            http.client.HTTPConnection("127.0.0.1", self.proxy.port, timeout=300)
        ) as connection:
            connection.request("GET", EVENTS, headers=headers)
            with connection.getresponse() as response:
                assert response.status == 200, response.read()
                yield map(bytes.decode, response)

    def _launch(self, *command):
        variables = environment(FUSEE_DIR=str(self._directory / "data"))
        variables["PYTHONPATH"] += os.pathsep + str(ROOT / "tests" / "web")
        log = self._stack.enter_context(self.log.open("a"))
        process = subprocess.Popen(
            command, cwd=self._directory, env=variables, stdout=log, stderr=log, process_group=0
        )
        self._stack.enter_context(process)
        self._stack.callback(kill, process)
        return process


def kill(process):
    with suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)


@pytest.fixture
def site(tmp_path, request):
    for name in ("django", "flask", "gunicorn", "gevent"):
        if not find_spec(name):
            pytest.skip(f"needs {name}")
    with ExitStack() as stack:
        site = Site(tmp_path, stack, SERVERS[request.param])
        site.start_server()
        site.do("start")
        yield site


@pytest.mark.parametrize("site", SERVERS, indirect=True)
def test_a_browser_gets_each_item_once_across_silences_departures_and_a_crash(site):
    with site.lines() as lines:
        assert [next(lines) for _ in range(3)] == ["retry: 1000\n", "\n", ": keep-alive\n"]
        site.do("one")
        first = next(parsed(lines))
        assert site.do("readers") == "1"
    wait_until(lambda: site.do("readers") == "0", every_s=0.2)
    site.do("two")

    kill(site.server)
    site.server.wait()
    during = wait_until(
        lambda: site.proxy.get(EVENTS), lambda reply: reply.data == b"retry: 1000\n\n", every_s=0.1
    )
    site.start_server()

    with site.lines(**{"Last-Event-ID": first[1]}) as lines:
        second = next(parsed(lines))
        site.do("end")
        assert summary([first, second, *parsed(lines)]) == ["one", "two", "<end>"]
    assert (during.status, during.headers["Content-Type"]) == (200, "text/event-stream")
    assert site.proxy.get(EVENTS, **{"Last-Event-ID": "end"}).status == 204
    assert site.proxy.get("/chats/missing/events").status == 404
    assert "Traceback" not in site.log.read_text()


@pytest.mark.parametrize("site", ["threads", "gevent"], indirect=True)
def test_an_open_response_does_not_keep_gunicorn_from_reloading(site):
    with site.lines() as lines:
        site.do("one")
        first = next(parsed(lines))

        site.server.send_signal(signal.SIGHUP)

        assert list(parsed(lines)) == []
    wait_until(lambda: "Worker exiting" in site.log.read_text(), every_s=0.1)
    with site.lines(**{"Last-Event-ID": first[1]}) as lines:
        site.do("two")
        assert summary([first, next(parsed(lines))]) == ["one", "two"]
    assert "Traceback" not in site.log.read_text()


@pytest.mark.parametrize("site", ["asgi"], indirect=True)
def test_an_open_response_does_not_keep_uvicorn_from_closing_the_engine(site):
    with site.lines() as lines:
        next(lines)

        site.server.terminate()

        site.server.wait()
    assert "Application shutdown complete" in site.log.read_text()
