"""Runs the bundle in a read-only root that has only the bundle, glibc, /proc and two devices."""

import json
import re
import shutil
import subprocess
from pathlib import Path

from bundle.target import GLIBC_LIBRARIES
from tests.host.driver import Program
from tests.support.waiting import HANG_S, wait_until

BUNDLE = "/opt/my apps é/fusee"
LINK = "/usr/local/bin/fusee"
UNSHARE = ("unshare", "--map-root-user", "--mount")

# Each program replaces itself with the next, so the process of the test becomes Fusee's.
_ENTER = """
set -e
root=$1 data=$2
shift 2
mount --bind "$root" "$root"
mount -o remount,bind,ro "$root"
mount --bind "$data" "$root/data"
mount --rbind /proc "$root/proc"
mount --bind /dev/null "$root/dev/null"
mount --bind /dev/urandom "$root/dev/urandom"
exec env -i "$@"
"""
_EXECUTE = "import os, sys; os.execvp(sys.argv[1], sys.argv[1:])"


def create(root, archive):
    """Fill a folder with the unpacked archive, a link to its command, and this machine's glibc."""
    folder = root / BUNDLE[1:]
    for path in (folder.parent, *(root / name for name in ("proc", "dev", "data", "lib64"))):
        path.mkdir(parents=True)
    subprocess.run(["tar", "-xzf", archive, "-C", folder.parent], check=True)
    (root / "dev/null").touch()
    (root / "dev/urandom").touch()
    (root / LINK[1:]).parent.mkdir(parents=True)
    (root / LINK[1:]).symlink_to(f"{BUNDLE}/bin/fusee")

    loaded = subprocess.check_output(["ldd", folder / "libexec/python"], text=True)
    libraries = Path(re.search(r"libc\.so\.6 => (\S+)", loaded)[1]).parent
    (copies := root / libraries.relative_to("/")).mkdir(parents=True, exist_ok=True)
    for name in GLIBC_LIBRARIES:
        shutil.copy(libraries / name, copies)
    shutil.copy("/lib64/ld-linux-x86-64.so.2", root / "lib64")


class Machine:
    """One test's use of the root. The folder `data` is its /data, and its working directory."""

    def __init__(self, root, data):
        self.root, self.data = root, data
        self.variables = {}
        """The whole environment of the commands."""
        self._processes, self._programs = [], []

    def command(self, *arguments, program=LINK):
        return [
            *(*UNSHARE, "sh", "-c", _ENTER, "sh", str(self.root), str(self.data)),
            *(f"{name}={value}" for name, value in self.variables.items()),
            *(shutil.which("unshare"), f"--root={self.root}", "--wd=/data", program, *arguments),
        ]

    def attempt(self, *arguments, program=LINK):
        command = self.command(*arguments, program=program)
        return subprocess.run(command, capture_output=True, text=True, timeout=HANG_S, check=False)

    def run(self, *arguments, program=LINK):
        done = self.attempt(*arguments, program=program)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def report(self, *arguments):
        return json.loads(self.run(*arguments, "--output", "json"))

    def python(self, code):
        return self.run("-c", code, program=f"{BUNDLE}/libexec/python").strip()

    def begin(self, *arguments):
        self._processes.append(subprocess.Popen(self.command(*arguments)))
        return self._processes[-1]

    def serve(self, directory, *arguments):
        """Start a server, and return its process once it accepts workers."""
        server = self.begin("server", "--dir", directory, *arguments)
        wait_until((self.data / directory / "server.sock").exists, process=server)
        return server

    def host(self, workflows, **fields):
        class Bundled(Program):
            arguments = ("-c", _EXECUTE, *self.command("host"))

        self._programs.append(program := Bundled(workflows, **fields))
        assert program.first["type"] == "opened", program.first
        return program

    def stop(self):
        for program in self._programs:
            program.kill()
        for process in self._processes:
            process.kill()
            process.wait()
