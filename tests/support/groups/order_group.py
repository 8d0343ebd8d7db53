"""Processes of `tests.support.apps.order_replica`, each on the release or on this tree."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from click.testing import CliRunner, Result

from fusee.cli.main import cli
from tests.support import children
from tests.support.groups.clusters import NAMES, free_addresses
from tests.support.release import ROOT
from tests.support.waiting import wait_until

HANG_S = 180
"""Only ends a test that hangs."""


class OrderGroup:
    """The processes, what they have printed, and the `fusee cluster` commands of this tree."""

    def __init__(self, directory: Path, names: Sequence[str] = NAMES) -> None:
        self.directory = directory
        self.addresses = free_addresses(names)
        self.seeds = ",".join(self.addresses.values())
        self.processes: dict[str, subprocess.Popen[bytes]] = {}

    def start(self, name: str, environment: dict[str, str] | None = None) -> None:
        group = ",".join(f"{one}={address}" for one, address in self.addresses.items())
        command = [
            "-m",
            "tests.support.apps.order_replica",
            str(self.directory / name),
            name,
            group,
        ]
        self.start_python(name, command, environment)

    def start_python(
        self, name: str, command: list[str], environment: dict[str, str] | None = None
    ) -> None:
        with (
            (self.directory / f"{name}.out").open("ab") as out,
            (self.directory / f"{name}.log").open("ab") as log,
        ):
            self.processes[name] = subprocess.Popen(
                [sys.executable, *command],
                cwd=ROOT,
                env=environment or children.environment(),
                stdin=subprocess.PIPE,
                stdout=out,
                stderr=log,
            )

    def tell(self, name: str, command: str) -> None:
        stdin = self.processes[name].stdin
        assert stdin is not None
        stdin.write(f"{command}\n".encode())
        stdin.flush()

    def stop(self, name: str) -> int:
        """Let a replica close in good order; return its exit code."""
        self.processes[name].communicate(timeout=HANG_S)
        return self.processes.pop(name).returncode

    def kill(self, name: str) -> None:
        self.processes[name].kill()
        self.stop(name)

    def log(self, name: str) -> str:
        return (self.directory / f"{name}.log").read_text()

    def logs(self) -> str:
        return "\n".join(
            f"{path.stem}:\n{path.read_text()}" for path in self.directory.glob("*.log")
        )

    def printed(self, word: str) -> list[list[str]]:
        """Return the rest of each whole line that a replica has begun with a word."""
        texts = [path.read_text() for path in self.directory.glob("*.out")]
        lines = [line.split() for text in texts for line in text.split("\n")[:-1]]
        return [line[1:] for line in lines if line[0] == word]

    def results(self) -> dict[str, str]:
        return dict(self.printed("result"))

    def calls(self) -> list[list[str]]:
        """Return the key and the input of each call of a step."""
        return [line.split() for line in (self.directory / "calls").read_text().splitlines()]

    def command(self, *arguments: str) -> Result:
        return CliRunner().invoke(cli, ["cluster", *arguments, "--seed", self.seeds])

    def document(self, *arguments: str) -> Any:
        return json.loads(self.command(*arguments, "-o", "json").stdout)

    def until(self, claim: Callable[[], object]) -> None:
        """Wait for something that the processes do. A failure shows their logs."""
        wait_until(claim, every_s=0.05, details=self.logs)

    def until_blank(self, *names: str) -> None:
        self.until(lambda: all("belongs to no group yet" in self.log(name) for name in names))

    def until_healthy(self) -> None:
        self.until(lambda: self.command("status").exit_code == 0)


@contextmanager
def order_group(directory: Path, names: Sequence[str] = NAMES) -> Iterator[OrderGroup]:
    """Yield a group without processes; kill those that are left in the end."""
    group = OrderGroup(directory, names)
    try:
        yield group
    finally:
        for name in list(group.processes):
            group.kill(name)
