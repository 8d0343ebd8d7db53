"""The lab's hosts: sets of namespaces that outlive the command which has booted them."""

from __future__ import annotations

import os
import signal
import subprocess
from contextlib import suppress
from functools import partial
from pathlib import Path

from cluster.kubernetes_lab.cache import DIRECTORY
from cluster.lab.cache import ROOT
from cluster.lab.shell import require, run, wait_until

RUN = DIRECTORY / "run"
"""The disks and logs of the hosts. It exists while the lab is up."""
_CGROUPS = RUN / "cgroups"
_BOOT = Path(__file__).with_name("boot.sh")
_NAMESPACES = ("--net", "--mount", "--pid", "--uts", "--ipc", "--cgroup")
_VARIABLES = ("HOME=/root", "PATH=/usr/sbin:/usr/bin:/opt/conda/bin", "KUBECONFIG=/pki/kubeconfig")
_JOIN_CGROUPS = """
while read -r top; do echo $$ > "$top/$1/cgroup.procs" || exit; done < "$0"
shift; exec "$@"
"""


def _cgroups() -> list[Path]:
    return [Path(line) for line in _CGROUPS.read_text().splitlines()] if _CGROUPS.exists() else []


def _create_cgroup(path: Path) -> None:
    path.mkdir(exist_ok=True)
    for name in ("cpuset.cpus", "cpuset.mems"):  # An empty cpuset takes no process.
        if (path / name).exists():
            (path / name).write_text((path.parent / name).read_text())


def create_cgroups() -> None:
    """Create a subtree in each hierarchy. It is below our own group, whose limits still apply."""
    for line in Path("/proc/self/cgroup").read_text().splitlines():
        _, controller, own = line.split(":", 2)
        hierarchy = Path("/sys/fs/cgroup", controller.removeprefix("name=") or "unified")
        if not hierarchy.exists():
            continue
        top = hierarchy / own.lstrip("/") / f"fusee-kubernetes-{os.getpid()}"
        with _CGROUPS.open("a") as file:
            print(top, file=file)
        _create_cgroup(top)
        if (shares := top / "cpu.shares").exists():
            shares.write_text("4096")  # By default, the whole lab has the weight of one process.


def remove_cgroups() -> None:
    """Remove the subtrees, once the kernel has released the processes in them."""

    def is_removed(top: Path) -> bool:
        return not top.exists() or not run("find", top, "-depth", "-type", "d", "-delete")

    for top in _cgroups():
        wait_until(partial(is_removed, top), f"{top} is empty")


class Host:
    """One host. Its disk survives `halt`."""

    def __init__(self, name: str) -> None:
        self.name = name
        self._directory = RUN / name
        self._in_cgroups = ("sh", "-c", _JOIN_CGROUPS, _CGROUPS, name)

    @property
    def pid(self) -> int | None:
        """The machine's ID of the host's process 1, or None if the host is not running."""
        with suppress(OSError, ValueError):
            parent = int((self._directory / "pid").read_text())
            pid = int(Path(f"/proc/{parent}/task/{parent}/children").read_text())
            # The control group proves that no other process has got the ID since.
            if f"/{_cgroups()[0].name}/{self.name}" in Path(f"/proc/{pid}/cgroup").read_text():
                return pid
        return None

    def boot(self) -> None:
        """Start the host, without a network."""
        require(self.pid is None, f"{self.name} is running already")
        logs = self._directory / "log"
        logs.mkdir(parents=True, exist_ok=True)
        (logs / "booted").unlink(missing_ok=True)
        for top in _cgroups():
            _create_cgroup(top / self.name)
        unshare = ("unshare", *_NAMESPACES, "--kill-child", "env", "-i", *_VARIABLES)
        command = (*self._in_cgroups, *unshare, _BOOT, self.name, DIRECTORY, ROOT)
        with (logs / "boot").open("w") as log:
            process = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True
            )
        (self._directory / "pid").write_text(str(process.pid))
        wait_until(lambda: (logs / "booted").exists() or process.poll(), f"{self.name} has booted")
        require(self.pid, f"{self.name} cannot boot: {(logs / 'boot').read_text()}")

    def command(self, *words: object) -> list[str]:
        """Return a command line that runs `words` on the host, without the caller's variables."""
        require(pid := self.pid, f"{self.name} is not running; start the lab with `up`")
        enter = ("nsenter", "--target", pid, *_NAMESPACES)
        clean = ("env", "-i", "--chdir", "/clone" if self.name == "control" else "/", *_VARIABLES)
        return [str(word) for word in (*self._in_cgroups, *enter, *clean, *words)]

    def run(self, *words: object) -> str:
        """Return the output of a command on the host."""
        return run(*self.command(*words))

    def halt(self) -> None:
        """Kill process 1, which ends every process, mount and link of the host."""
        if pid := self.pid:
            os.kill(pid, signal.SIGKILL)
            wait_until(lambda: not Path(f"/proc/{pid}").exists(), f"{self.name} has ended")
