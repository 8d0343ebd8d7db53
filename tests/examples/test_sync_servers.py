"""The Flask and Django examples, under gunicorn and under their development servers."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
from contextlib import contextmanager, suppress

import pytest

from cluster.lab.load import request
from cluster.local.ports import free_ports
from tests.support.children import environment
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.real, pytest.mark.slow]
FLASK, DJANGO = "examples.flask_expenses", "examples.django_signup"
GUNICORN = "gunicorn --no-control-socket --workers 1 --threads 4 --bind 127.0.0.1:{port}"
CLAIM = {"employee": "ada", "cents": 4200}
PAID = {"status": "completed", "outcome": "paid 4200 cents to ada, reference 1/1/2"}


class Server:
    def __init__(self, port, process, log):
        self.port, self.process, self.log = port, process, log

    def ask(self, method, path, body=None):
        status, content = request("127.0.0.1", self.port, method, path, body)
        return status, json.loads(content) if content.startswith(b"{") else None


def variables(folder):
    return environment(FUSEE_DIR=str(folder / "data"), DJANGO_SETTINGS_MODULE=f"{DJANGO}.settings")


@contextmanager
def serving(folder, command):
    """Run a server, and kill all of its processes at the end."""
    (port,) = free_ports(1)
    log = folder / "server.log"
    with (
        log.open("w") as output,
        subprocess.Popen(
            [sys.executable, "-m", *command.format(port=port).split()],
            env=variables(folder),
            cwd=folder,
            stdout=output,
            stderr=output,
            start_new_session=True,
        ) as process,
    ):
        try:
            server = Server(port, process, log)
            wait_until(
                lambda: server.ask("GET", "/"),
                every_s=0.1,
                retry_on=OSError,
                process=process,
                details=log.read_text,
            )
            assert process.poll() is None, log.read_text()
            yield server
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


def test_a_flask_claim_survives_a_kill_and_a_reload_and_is_paid_once(tmp_path):
    with serving(tmp_path, f"flask --app {FLASK}.app run --debug --port {{port}}") as server:
        assert server.ask("PUT", "/claims/1", CLAIM) == (202, {"id": "1"})
        assert server.ask("PUT", "/claims/2", {"cents": "many"})[0] == 400
        assert server.ask("GET", "/claims/2")[0] == 404

    with serving(tmp_path, f"{GUNICORN} {FLASK}.wsgi") as server:
        assert server.ask("GET", "/claims/1") == (200, {"status": "running", "outcome": None})
        server.process.send_signal(signal.SIGHUP)
        wait_until(lambda: "Worker exiting" in server.log.read_text())
        assert server.ask("PUT", "/claims/1/decision", True)[0] == 204
        wait_until(
            lambda: server.ask("GET", "/claims/1") == (200, PAID), every_s=0.1, retry_on=OSError
        )
        assert server.ask("PUT", "/claims/1", CLAIM)[0] == 202
        assert server.ask("GET", "/claims/1") == (200, PAID)

        server.process.terminate()
        assert server.process.wait() == 0
        assert "Traceback" not in server.log.read_text()


def test_an_engine_that_gunicorn_preloads_is_refused_with_advice(tmp_path):
    with serving(tmp_path, f"{GUNICORN} --preload {FLASK}.wsgi") as server:
        assert server.ask("PUT", "/claims/1", CLAIM)[0] == 503
        assert "without --preload" in server.log.read_text()


def test_a_django_signup_survives_a_kill_and_commands_run_beside_the_server(tmp_path):
    def manage(command):
        arguments = [sys.executable, "-m", "django", command]
        subprocess.run(arguments, env=variables(tmp_path), cwd=tmp_path, check=True)

    manage("migrate")
    with serving(tmp_path, "django runserver 127.0.0.1:{port}") as server:
        assert server.ask("POST", "/signups/ada")[0] == 202
        wait_until(
            lambda: server.ask("GET", "/accounts/ada")[0] == 200, every_s=0.1, retry_on=OSError
        )
        assert server.ask("GET", "/accounts/ada") == (200, {"active": False})
        manage("check")

    with serving(tmp_path, f"{GUNICORN} {DJANGO}.wsgi") as server:
        assert server.ask("POST", "/signups/ada/confirmation") == (200, {"active": True})
        assert server.ask("GET", "/accounts/ada") == (200, {"active": True})
        assert server.ask("POST", "/signups/ada")[0] == 409
        assert server.ask("POST", "/signups/bob/confirmation")[0] == 404
