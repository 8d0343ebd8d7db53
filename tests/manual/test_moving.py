"""The programs of the pages on Celery and Temporal go on after a kill."""

import gzip
import json
import os
import re
import signal
import subprocess
import sys
import threading
from contextlib import ExitStack
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

import fusee
from tests.examples.test_manual import SCRIPTS
from tests.support.children import ROOT, environment
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.manual, pytest.mark.real]

EXAMPLES = [one for one in SCRIPTS if one.page in ("from-celery.md", "from-temporal.md")]
PROGRAMS = [one for one in EXAMPLES if one.output]

KILLER = """
import os, signal
from pathlib import Path

import fusee


class Killer(fusee.Interceptor):
    def __init__(self):
        self.engine = os.getpid()

    def step(self, step):
        # Parallel steps append at the same time, so each counts only up to its own line.
        with Path("calls").open("ab", buffering=0) as calls:
            calls.write(f"{step.name} {step.key}\\n".encode())
            end = calls.tell()
        if Path("calls").read_bytes().count(b"\\n", 0, end) == int(os.environ["KILL_AT"]):
            os.kill(self.engine, signal.SIGKILL)


def open_with_killer(*args, interceptors=(), open=fusee.Engine.open, **options):
    return open(*args, interceptors=[*interceptors, Killer()], **options)


fusee.Engine.open = open_with_killer
"""


def run_killed(folder, code, call, **variables):
    """Kill a program at a call of a step, and run it again. Return both outputs and all calls."""
    (folder / "killer.py").write_text(KILLER)
    (folder / "script.py").write_text("import killer\n" + code)
    variables = environment(KILL_AT=str(call), PYTHONUNBUFFERED="1", **variables)
    command = [sys.executable, "script.py"]
    first, second = (
        subprocess.run(
            command, cwd=folder, env=variables, capture_output=True, text=True, check=False
        )
        for _ in range(2)
    )
    assert (first.returncode, second.returncode) == (-signal.SIGKILL, 0), second.stderr
    return first.stdout, second.stdout, (folder / "calls").read_text().splitlines()


def program_with(text):
    (found,) = (one for one in EXAMPLES if text in one.code)
    return found


def test_both_pages_have_programs():
    assert {one.page for one in PROGRAMS} == {"from-celery.md", "from-temporal.md"}
    assert [one for one in EXAMPLES if one not in PROGRAMS] == [program_with('pool="gpu"')]


@pytest.mark.parametrize("program", PROGRAMS, ids=str)
def test_a_program_goes_on_after_a_kill(tmp_path, program):
    has_one_call = "def send_report" in program.code or "class Mailer" in program.code

    _, output, calls = run_killed(tmp_path, program.code, 1 if has_one_call else 2)

    assert output.splitlines()[-1] == program.output.splitlines()[-1]
    if "at_most_once" in program.code:
        assert len(calls) == len(set(calls)) == 2
    if "MACHINE" in program.code:
        assert [one.split()[0] for one in calls] == ["download", "encode"] * 2


class Sentry(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        is_gzip = self.headers.get("Content-Encoding") == "gzip"
        items = map(json.loads, (gzip.decompress(body) if is_gzip else body).splitlines())
        self.server.events += (item for item in items if "exception" in item)
        self.send_response(200)
        self.end_headers()

    def log_message(self, *_):
        pass


def test_sentry_gets_a_failed_attempt_and_a_replay_repeats_no_line(tmp_path):
    code = program_with("sentry_sdk").code
    with HTTPServer(("127.0.0.1", 0), Sentry) as server:
        server.events = []
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        dsn = f"http://key@127.0.0.1:{server.server_port}/1"
        first, second, _ = run_killed(tmp_path, code, 1, SHOP_SENTRY_DSN=dsn, no_proxy="*")
        server.shutdown()

    assert (first + second).count("event=begun") == 1
    (event,) = server.events
    assert event["exception"]["values"][-1]["type"] == "ConnectionError"
    assert event["tags"] == {"run": "payment-1", "workflow": "payment", "step": "charge"}
    assert event["contexts"]["arguments"]["cents"] == 990


DIES_ONCE = """    import os, pathlib
    if not pathlib.Path("died").exists():
        pathlib.Path("died").touch()
        os.kill(os.getpid(), 9)
"""


@pytest.mark.slow
def test_the_fleets_and_the_pool_go_on_after_a_kill(tmp_path_factory):
    folder = tmp_path_factory.mktemp("s")  # The path of a socket must be short.
    code = program_with('pool="gpu"').code
    (folder / "studio.py").write_text(code.replace("    return f", DIES_ONCE + "    return f", 1))
    page = (ROOT / "docs/migrate/from-temporal.md").read_text()
    server, export, shop, media = re.findall(r"^    (.*(?:fusee |FUSEE_DIR).*)$", page, re.M)
    path = os.pathsep.join([os.path.dirname(sys.executable), os.environ["PATH"]])
    studio = {}
    exec(code, studio)

    with ExitStack() as stack:

        def start(line):
            process = subprocess.Popen(
                ["bash", "-c", line.replace("fusee ", "exec fusee ")],
                cwd=folder,
                env=environment(PATH=path),
            )
            stack.callback(process.wait)
            stack.callback(process.kill)
            return process

        start(server)
        start(f"{export}; {shop}")
        dying = start(f"{export}; {media}")
        with fusee.Engine.open(f"fusee+unix://{folder}/data/server.sock") as client:
            wait_until(lambda: started(client, studio["release"]))
            assert dying.wait() == -signal.SIGKILL
            start(f"{export}; {media}")

            assert client.sync.get(studio["release"], "tea").result() == "released tea.mp4"


def started(client, workflow):
    try:
        return client.sync.options(request_id="1").start(workflow, "tea", "tea")
    except fusee.UnknownWorkflow:
        return None
