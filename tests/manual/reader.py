"""Follows a page of the manual in one shell, as its reader would."""

import os
import re
import signal
import subprocess
import sys
from contextlib import contextmanager, suppress
from pathlib import Path

from cluster.local.ports import free_ports
from docs.tabs import TAB, TABS
from tests.examples.test_tutorial import commands_in, fits
from tests.support.children import ROOT, environment
from tests.support.waiting import wait_until

ACTION = re.compile(r'^```(\w+)\n(.*?)^```|change `("\w+")` to `("\w+")`', re.M | re.S)
READS_STATE = re.compile(r"fusee (cluster (check|status)|runs show)|grep ")


def page_in(language, name):
    """Return a page with only one language's tabs, and with free ports."""
    text = (ROOT / "docs" / name).read_text()
    text = TABS.sub(lambda tabs: dict(TAB.findall(tabs["body"]))[language], text)
    ports = set(re.findall(r"127\.0\.0\.1:(\d+)", text))
    for port, free in zip(ports, free_ports(len(ports)), strict=True):
        text = re.sub(rf"\b{port}\b", str(free), text)
    return text


class Reader:
    def __init__(self, shell, output):
        self._shell = shell
        self._output = output

    def try_command(self, command):
        """Return the exit code and the output of a command."""
        self._output.unlink(missing_ok=True)  # A job in the background may still have it open.
        self._shell.stdin.write(f"{{ {command}\n}} < /dev/null > '{self._output}' 2>&1; echo $?\n")
        self._shell.stdin.flush()
        return int(self._shell.stdout.readline()), self._output.read_text()

    def run(self, command):
        code, output = self.try_command(command)
        assert code == 0, f"{command}: {output}"
        return output

    def expect(self, command, shown):
        """Check a command's output. A reader repeats a command that reads a changing state."""
        if READS_STATE.match(command):
            wait_until(lambda: self.try_command(command)[1], lambda output: fits(shown, output))
        else:
            assert fits(shown, output := self.run(command)), f"{command}: {output}"

    def follow(self, text, program):
        """Run the commands of a text, save its files, and make its edits to the program."""
        for kind, block, old, new in ACTION.findall(text):
            if kind == "sh":
                self.run(block)
            elif kind == "console":
                for command, shown in commands_in(block):
                    self.expect(command, shown)
            elif kind == "toml":
                Path(self.run("pwd").strip(), "fusee.toml").write_text(block)
            elif kind:
                program.write_text(block)
            else:
                assert program.read_text().count(old) == 1
                program.write_text(program.read_text().replace(old, new))


@contextmanager
def reading(folder):
    """Open a shell that has this environment's `fusee`, and end all its processes afterwards."""
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    with subprocess.Popen(
        ["bash"],
        cwd=folder,
        env=environment(PATH=path),
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
        start_new_session=True,
    ) as shell:
        try:
            yield Reader(shell, folder / "output")
        finally:
            with suppress(ProcessLookupError):
                os.killpg(shell.pid, signal.SIGKILL)
