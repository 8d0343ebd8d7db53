"""As the first process of a container, every long-running command ends at SIGTERM.

Linux drops a signal to that process unless it has a handler.
"""

from __future__ import annotations

import os
import signal
import subprocess
from contextlib import contextmanager
from pathlib import Path

import pytest

from cluster.local.ports import free_ports
from tests.real.capabilities import AS_PID_1, needs
from tests.support.children import command, environment
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.real, pytest.mark.slow, needs("namespaces")]

APP = """
import fusee

@fusee.step(pool="gpu")
def embed(text: str) -> str:
    return text

@fusee.workflow
async def job(ctx: fusee.Context) -> None:
    pass
"""
ENDLESS_IMPORT = """
import pathlib, time
pathlib.Path("reached").touch()
time.sleep(3600)
"""
ENDLESS_EXIT = """
import atexit, pathlib, time
atexit.register(time.sleep, 3600)
atexit.register(pathlib.Path("reached").touch)
"""


@contextmanager
def first_process(directory, source, *arguments, **variables):
    (directory / "app.py").write_text(source)
    with subprocess.Popen(
        [*AS_PID_1, *command("fusee.cli", *arguments)],
        cwd=directory,
        env=environment(**{"FUSEE_DIR": "data"} | variables),
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    ) as container:
        try:
            yield container
        finally:
            container.kill()


def terminate(container):
    pid = Path(f"/proc/{container.pid}/task/{container.pid}/children").read_text()
    os.kill(int(pid), signal.SIGTERM)


def wait_for_line(container, part):
    while part not in (line := container.stdout.readline()):
        assert line, "the command has exited"


@pytest.mark.parametrize(
    ("arguments", "code"),
    [
        (["work", "app", "--pool=gpu"], 143),
        (["run", "app:job"], 143),
        (["dev", "app:job", "--no-ui", "--no-api"], 143),
        (["run", "app:job", "--workers=1"], 0),
    ],
)
def test_sigterm_ends_a_command_that_still_imports_the_application(tmp_path, arguments, code):
    with first_process(tmp_path, ENDLESS_IMPORT, *arguments) as container:
        wait_until((tmp_path / "reached").exists, every_s=0.05)

        terminate(container)

        assert container.wait(240) == code


@pytest.mark.parametrize("arguments", [["run", "app:job"], ["server"]])
def test_sigterm_stops_a_command_that_has_started_in_order(tmp_path, arguments):
    with first_process(tmp_path, APP, *arguments) as container:
        wait_for_line(container, "pid 1")

        terminate(container)

        assert container.wait(240) == 0


def test_sigterm_stops_a_step_worker_whose_api_does_not_answer(tmp_path):
    url = f"--url=http://127.0.0.1:{free_ports(1)[0]}"
    with first_process(tmp_path, APP, "work", "app", "--pool=gpu", url) as container:
        wait_for_line(container, "WARNING")

        terminate(container)

        assert container.wait(240) == 0


def test_a_second_sigterm_ends_a_command_whose_exit_hangs(tmp_path):
    with first_process(tmp_path, APP + ENDLESS_EXIT, "run", "app:job") as container:
        wait_for_line(container, "pid 1")
        terminate(container)
        wait_until((tmp_path / "reached").exists, every_s=0.05)

        terminate(container)

        assert container.wait(240) == 143
