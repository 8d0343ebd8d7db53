"""Throw-away hosts: each is a set of namespaces with systemd, sshd and a loop device."""

from __future__ import annotations

import os
import shutil
import subprocess
from pathlib import Path

from cluster.lab import cache
from cluster.lab.shell import run, wait_until

WORK = Path("/run/fusee-lab")
"""In a tmpfs that only the session sees."""
SSH_KEY = WORK / "key"
SHARED = WORK / "shared"
"""Every host mounts this directory at /srv/shared. It outlives the hosts."""
CONTROLLER_ADDRESS = "10.77.0.1"
DISK_BYTES = 2 << 30
_BOOT = Path(__file__).with_name("boot.sh")
_JOIN_CGROUP = 'echo $$ > "$0/cgroup.procs" && exec "$@"'


def create_network() -> None:
    """Prepare the session's own mount and network namespaces."""
    run("mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", WORK.parent)
    WORK.mkdir()
    SHARED.mkdir()
    SHARED.chmod(0o1777)
    run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", SSH_KEY)
    run("ip", "link", "set", "lo", "up")
    run("ip", "link", "add", "bridge0", "up", "type", "bridge")
    run("ip", "address", "add", f"{CONTROLLER_ADDRESS}/24", "dev", "bridge0")


class Host:
    """One host. Every boot begins with a blank system and a blank disk."""

    def __init__(self, name: str, number: int, cgroup: Path) -> None:
        self.name = name
        self.address = f"10.77.0.{10 + number}"
        self._mac_address = f"02:00:00:00:00:{number:02x}"
        self._cgroup = cgroup
        self._directory = WORK / name
        self._boots = 0

    @property
    def _link(self) -> str:
        return f"to-{self.name}-{self._boots}"

    def boot(self) -> None:
        """Start the host and connect it to the bridge."""
        self._boots += 1
        self._directory.mkdir()
        cgroup = self._cgroup / f"{self.name}-{self._boots}"
        cgroup.mkdir()
        disk, wheels = self._attach_disk(), cache.dependencies_dir()
        arguments = (self.name, cache.IMAGE, self._directory, disk, f"{SSH_KEY}.pub", wheels)
        boot = (_BOOT, *arguments, SHARED)
        unshare = ("unshare", "--mount", "--pid", "--uts", "--ipc", "--cgroup", "--net")
        command = ("sh", "-c", _JOIN_CGROUP, cgroup, *unshare, "--kill-child", *boot)
        self._process = subprocess.Popen([str(word) for word in command], stdin=subprocess.DEVNULL)
        pid = self._process.pid
        wait_until(self._init_pid, f"{self.name} has its namespaces", 30)
        peer = ("peer", "name", "eth0", "address", self._mac_address, "netns", pid)
        run("ip", "link", "add", self._link, "up", "master", "bridge0", "type", "veth", *peer)
        inside = ("nsenter", "--target", pid, "--net", "ip")
        run(*inside, "address", "add", f"{self.address}/24", "dev", "eth0")
        run(*inside, "link", "set", "eth0", "up")

    def wait_for_ssh(self) -> None:
        """Return when the host has booted."""
        # Until boot.sh has become systemd, the host still sees the machine's own files.
        name = Path(f"/proc/{self._init_pid()}/comm")
        wait_until(lambda: name.read_text() == "systemd\n", f"{self.name} runs systemd", 60)
        wait_until(lambda: self.run("systemctl is-active ssh"), f"{self.name} runs sshd")

    def run(self, script: str) -> str:
        """Run a shell command as root on the host, as at its console."""
        clean = ("env", "-i", "PATH=/usr/local/bin:/usr/sbin:/usr/bin", "LANG=C.UTF-8")
        return run("nsenter", "--target", self._init_pid(), "--all", *clean, "sh", "-c", script)

    def set_connected(self, is_connected: bool) -> None:
        """Plug or unplug the host's network cable."""
        run("ip", "link", "set", self._link, "up" if is_connected else "down")

    def destroy(self) -> None:
        """Kill the host without warning, and discard its system and its disk."""
        self._process.kill()
        self._process.wait()
        os.close(self._disk_descriptor)
        shutil.rmtree(self._directory)

    def _init_pid(self) -> str:
        pid = self._process.pid
        return Path(f"/proc/{pid}/task/{pid}/children").read_text().strip()

    def _attach_disk(self) -> str:
        image = self._directory / "disk"
        with image.open("wb") as file:
            file.truncate(DISK_BYTES)
        device = run("losetup", "--find", "--show", image)
        # Detaching an open device only marks it: the kernel frees it when its last user has gone.
        self._disk_descriptor = os.open(device, os.O_RDONLY)
        run("losetup", "--detach", device)
        return device
