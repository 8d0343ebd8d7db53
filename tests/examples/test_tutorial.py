"""The tutorial works as written: its files are saved, and the commands of its consoles are run.

In the output that a console shows, `...` stands for any text, and the width of spaces is free.
"""

from __future__ import annotations

import re
import shlex
import subprocess
import sys
from contextlib import ExitStack, contextmanager
from functools import partial
from typing import TYPE_CHECKING

import pytest

from cluster.local.ports import free_ports
from tests.examples.test_manual import TUTORIAL, run_script, without_sleep
from tests.support.children import ROOT, environment
from tests.support.waiting import wait_until

if TYPE_CHECKING:
    from collections.abc import Generator
    from pathlib import Path

pytestmark = [pytest.mark.manual, pytest.mark.real]
SECTIONS = re.split(r"^## ", (ROOT / "docs/tutorial.md").read_text(), flags=re.MULTILINE)
FIRST_SHOP, SHOP, TEST, APPLICATION = TUTORIAL
REPLICA = re.compile(r"FUSEE_CLUSTER_ME=(\w) FUSEE_DIR=(\S+) (.*) & (\w)=\$!")
PROGRAMS = {
    "python": [],
    "fusee": ["-m", "fusee.cli"],
    "pytest": ["-m", "pytest", "-p", "fusee.testing.pytest_plugin"],
}

VISIT = """
import warnings
warnings.simplefilter("ignore")  # Starlette may prefer another library for its test client.
from fastapi.testclient import TestClient
from fusee.io.host.user_token import read_token

with TestClient(app, "http://127.0.0.1:8000", client=("127.0.0.1", 1)) as client:
    for method, url, body in {requests} * 2:
        headers = {{"Content-Type": "application/json"}}
        print(client.request(method, "http://" + url, content=body, headers=headers).text)
    page = client.get("/fusee/", params={{"token": read_token()}})
    print(client.post("/orders/unknown/approval").status_code, page.status_code)
"""


@contextmanager
def running(
    folder: Path, command: str, *, stderr: int | None = None, **variables: str
) -> Generator[subprocess.Popen[str]]:
    """Start a command in the folder, and kill it at the end of the block."""
    program, *arguments = shlex.split(command)
    with subprocess.Popen(
        [sys.executable, *PROGRAMS[program], *arguments],
        cwd=folder,
        env=environment(PYTEST_DISABLE_PLUGIN_AUTOLOAD="1", **variables),
        stdout=subprocess.PIPE,
        stderr=stderr,
        text=True,
    ) as process:
        try:
            yield process
        finally:
            process.kill()


def output_of(folder: Path, command: str) -> str:
    with running(folder, command) as process:
        output = process.communicate()[0]
    assert process.returncode == 0, f"{command}: {output}"
    return output


def console(step: int) -> list[tuple[str, str]]:
    """Return the commands in the console of a numbered step, each with the output shown."""
    (block,) = re.findall(r"```console\n(.*?)```", SECTIONS[step], re.DOTALL)
    return commands_in(block)


def commands_in(block: str) -> list[tuple[str, str]]:
    return re.findall(r"^\$ (.*)\n((?:[^$].*\n)*)", block, re.MULTILINE)


def fits(shown: str, output: str) -> bool:
    parts = [r"\s+".join(map(re.escape, part.split())) for part in shown.split("...")]
    return re.fullmatch(".*".join(parts), output.strip(), re.DOTALL) is not None


def expect(folder: Path, command: str, shown: str) -> None:
    output = output_of(folder, command)
    assert fits(shown, output), f"{command}: {output}"


def follow(folder: Path, step: int) -> None:
    for command, shown in console(step):
        expect(folder, command, shown)


def wait_for_output(folder: Path, command: str, shown: str) -> None:
    """Repeat a command that reports on the group, which may still be settling, until it fits."""
    outputs: list[str] = []

    def is_shown() -> bool:
        with running(folder, command) as process:
            outputs.append(process.communicate()[0])
        return fits(shown, outputs[-1])

    wait_until(is_shown, details=lambda: outputs[-1])


def start_replicas(stack: ExitStack, folder: Path, text: str) -> dict[str, subprocess.Popen[str]]:
    """Start the replicas of a step, and return them under the names of their shell variables."""
    replicas: dict[str, subprocess.Popen[str]] = {}
    for name, directory, command, variable in REPLICA.findall(text):
        log = stack.enter_context((folder / f"{name}.log").open("a"))
        replicas[variable] = stack.enter_context(
            running(
                folder, command, stderr=log.fileno(), FUSEE_CLUSTER_ME=name, FUSEE_DIR=directory
            )
        )
    return replicas


def test_the_first_program_charges_once(tmp_path: Path) -> None:
    outputs = [run_script(tmp_path, FIRST_SHOP.code) for _ in range(2)]

    assert outputs == [FIRST_SHOP.output, "ch_1\n"]


def test_the_killed_program_continues_and_its_journal_is_shown(tmp_path: Path) -> None:
    (tmp_path / "shop.py").write_text(FIRST_SHOP.code)
    with running(tmp_path, "python shop.py") as process:
        assert process.stdout
        assert process.stdout.readline() == "charging 1980\n"
        journal = ""
        while "cool-off" not in journal and process.poll() is None:
            with running(tmp_path, "fusee runs show order-1 --journal --dir data") as show:
                journal = show.communicate()[0]

    follow(tmp_path, 3)
    follow(tmp_path, 4)


def test_an_order_is_approved_from_the_command_line(tmp_path: Path) -> None:
    (tmp_path / "shop.py").write_text(without_sleep(SHOP.code))
    (command,) = re.findall(r"^    (fusee dev .*)", SECTIONS[5], re.MULTILINE)

    with running(tmp_path, f"{command} --ui-port 0") as process:
        assert process.stdout
        assert process.stdout.readline().startswith("fusee ")
        follow(tmp_path, 5)


def test_the_test_passes(tmp_path: Path) -> None:
    (tmp_path / "shop.py").write_text(SHOP.code)
    (tmp_path / "test_shop.py").write_text(TEST.code)

    follow(tmp_path, 6)


def test_the_application_answers_each_request_and_its_repetition(tmp_path: Path) -> None:
    pytest.importorskip("fastapi")
    curls = [shlex.split(command) for command, _ in console(7)]
    requests = [(curl[3], curl[4], curl[-1] if "-d" in curl else "") for curl in curls]

    output = run_script(tmp_path, APPLICATION.code + VISIT.format(requests=requests))

    assert output == "".join(shown for _, shown in console(7)) * 2 + "404 200\n"


def test_an_order_survives_a_failover_and_a_kill_in_a_group_of_three(tmp_path: Path) -> None:
    (config,) = re.findall(r"```toml\n(.*?)```", SECTIONS[8], re.DOTALL)
    ports = free_ports(3)
    (tmp_path / "fusee.toml").write_text(re.sub(r":\d+", lambda _: f":{ports.pop()}", config))
    (tmp_path / "shop.py").write_text(without_sleep(SHOP.code))
    (waiting,) = re.findall(r"Each logs that it `(.*?)`", SECTIONS[8])
    init, healthy = console(8)
    start, failover = console(9)
    degraded, signal, watch = console(10)
    (check,) = console(11)

    with ExitStack() as stack:
        replicas = start_replicas(stack, tmp_path, SECTIONS[8])
        wait_until(lambda: all(waiting in log.read_text() for log in tmp_path.glob("*.log")))
        expect(tmp_path, *init)
        wait_for_output(tmp_path, *healthy)

        expect(tmp_path, *start)
        moved = output_of(tmp_path, failover[0])
        (primary,) = re.findall(r"primary (\w),", moved)
        renamed = partial(re.sub, r"\bc\b", primary)  # The page calls the new primary "c".
        assert fits(renamed(failover[1]), moved)

        (victim,) = re.findall(r"kill -9 \$(\w)", renamed(SECTIONS[10]))
        replicas[victim].kill()
        wait_for_output(tmp_path, degraded[0], renamed(degraded[1]))
        expect(tmp_path, *signal)
        expect(tmp_path, *watch)

        start_replicas(stack, tmp_path, renamed(SECTIONS[11]))
        wait_for_output(tmp_path, *check)


def test_output_that_differs_from_the_page_is_noticed() -> None:
    assert fits("a  b\n...\nz\n", "a b\nc\nz\n")
    assert not fits("a  b\n...\nz\n", "a c\nz\n")
    assert not fits("ch_1\n", "charging 1980\nch_1\n")
