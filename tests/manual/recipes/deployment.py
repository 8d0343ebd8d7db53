"""Starts and kills `application.py`, and calls its HTTP API."""

import json
import os
import re
import subprocess
import sys
from urllib.parse import quote

import httpx

from cluster.local.ports import free_ports
from tests.examples.test_manual import joined
from tests.support.children import ROOT, environment
from tests.support.waiting import HANG_S, wait_until

TOKEN = "a-token-for-the-tests"
_OUTSIDE_SETTINGS = re.compile(r"(AWS|AZURE|GOOGLE)_.*|.*_proxy", re.IGNORECASE)


class Deployment:
    def __init__(self, folder, workflows, variables):
        (port,) = free_ports(1)
        (page,) = joined(ROOT / "docs/integrate/recipes.md")
        folder.mkdir()
        (folder / "recipes.py").write_text(page.code)
        (folder / "tokens").touch(0o600)
        (folder / "tokens").write_text(
            f"[named]\nname=shop roles=call,read,operate token={TOKEN}\n"
        )
        self.folder, self.workflows = folder, workflows
        self.url = f"http://127.0.0.1:{port}/api/v1"
        self.variables = {
            "FUSEE_DIR": "data",
            "FUSEE_API": f"127.0.0.1:{port}",
            "FUSEE_WEB_TOKEN_FILE": "tokens",
            **variables,
        }
        self.process = None
        self.http = httpx.Client(
            base_url=self.url,
            headers={"Authorization": f"Bearer {TOKEN}"},
            timeout=HANG_S,
            trust_env=False,
            limits=httpx.Limits(max_keepalive_connections=0),
        )

    def start(self):
        inherited = {k: v for k, v in environment().items() if not _OUTSIDE_SETTINGS.fullmatch(k)}
        with (self.folder / "log").open("a") as log:
            self.process = subprocess.Popen(
                [sys.executable, "-m", "tests.manual.recipes.application", *self.workflows],
                cwd=self.folder,
                env=inherited | self.variables,
                stdout=log,
                stderr=log,
            )

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def restart(self):
        self.kill()
        self.start()
        self.until(lambda: self.http.get("/runs").is_success)

    def restart_after_its_kill(self):
        """Wait until the process has killed itself after a step, and start the next one."""
        assert self.process.wait(HANG_S) == -9, self.log()
        self.start()

    def until(self, probe, accept=bool):
        return wait_until(
            probe,
            accept,
            every_s=0.05,
            retry_on=httpx.TransportError,
            process=self.process,
            details=self.log,
        )

    def log(self):
        return (self.folder / "log").read_text()

    def turn_on(self, fault):
        (self.folder / fault).touch()

    def turn_off(self, fault):
        os.remove(self.folder / fault)

    def calls(self, step):
        """Return the key and the arguments of each call of a step, in all processes so far."""
        path = self.folder / "calls"
        lines = path.read_text().split("\n")[:-1] if path.exists() else []
        return [call for call in map(json.loads, lines) if call["step"] == step]

    def start_run(self, workflow, id, reuse=None, /, **input):
        body = {"id": id, "workflow": workflow, "input": input, "reuse": reuse}
        reply = self.http.post("/runs", json=body)
        assert reply.is_success, reply.text

    def post(self, id, action, body=None):
        reply = self.http.post(f"/runs/{quote(id, safe='')}/{action}", json=body or {})
        assert reply.is_success, reply.text

    def get(self, id, part=""):
        return self.http.get(f"/runs/{quote(id, safe='')}{part}").json()

    def runs(self):
        return self.http.get("/runs").json().get("runs", [])

    def end_of(self, id):
        """Wait until the newest run of an ID has ended, and return its outcome."""
        return self.until(
            lambda: self.get(id, "/result?wait=1s"),
            lambda end: end.get("status", "running") != "running",
        )
