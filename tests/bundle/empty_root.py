"""Runs the bundle in a read-only root that has only the bundle, /proc and three devices.

A root may also get an old glibc. A root for Arm gets qemu, whose libraries for x86-64 are of no use
to the bundle.
"""

import json
import os
import re
import shutil
import subprocess
from pathlib import Path

from bundle.target import BUILDER, GLIBC_LIBRARIES, INTERPRETER
from tests.host.driver import Program
from tests.support.children import ROOT
from tests.support.waiting import HANG_S, wait_until

BUNDLE = "/opt/my apps: é/fusee"
LINK = "/usr/local/bin/fusee"
UNSHARE = ("unshare", "--map-root-user", "--mount")
QEMU = ROOT / ".venv-conda-qemu-execve-aarch64-10.2.2/bin/qemu-execve-aarch64"
"""With QEMU_EXECVE, this build also runs each program that its guest executes. An ordinary qemu
leaves that to the kernel, which would need a handler in binfmt_misc."""
OLD_GLIBC = {"x64": "2.17", "arm64": "2.28"}
"""The oldest glibc of conda-forge that each target supports. The stages install them."""

# Each program replaces itself with the next, so the process of the test becomes Fusee's.
_ENTER = """
set -e
root=$1 data=$2
shift 2
mount --bind "$root" "$root"
mount -o remount,bind,ro "$root"
mount --bind "$data" "$root/data"
mount --bind "$data/etc" "$root/etc"
mount --rbind /proc "$root/proc"
for name in null random urandom; do mount --bind "/dev/$name" "$root/dev/$name"; done
exec env -i "$@"
"""
_EXECUTE = "import os, sys; os.execvp(sys.argv[1], sys.argv[1:])"


class Root:
    """A folder with the unpacked archive, and a link to its command."""

    def __init__(self, path, target, archive):
        self.path, self.target = path, target
        self.bundle = path / BUNDLE[1:]
        for folder in (self.bundle, *(path / name for name in ("proc", "dev", "data", "etc"))):
            folder.mkdir(parents=True)
        subprocess.run(["tar", "-xzf", archive, "-C", self.bundle.parent], check=True)
        for device in ("null", "random", "urandom"):  # Rust needs the second on an old glibc.
            (path / "dev" / device).touch()
        (path / LINK[1:]).parent.mkdir(parents=True)
        (path / LINK[1:]).symlink_to(f"{BUNDLE}/bin/fusee")
        if target != BUILDER:
            loaded = subprocess.check_output(["ldd", QEMU], text=True)
            unwinder = QEMU.parent / "../lib/libgcc_s.so.1"  # qemu loads it when a thread ends.
            for file in (QEMU, unwinder, *re.findall(r"(/.+) \(0x", loaded)):
                self.add(file, os.path.normpath(file))

    def add(self, file, place):
        (copy := self.path / place[1:]).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(file, copy)

    def add_glibc(self):
        installed = ROOT / f".venv-conda-{self.target.sysroot}-{OLD_GLIBC[self.target.cpu]}"
        libraries = installed / self.target.triple / "sysroot/lib64"
        self.add(libraries / self.target.loader_name, self.target.system_loader)
        for name in (*GLIBC_LIBRARIES, "libnss_files.so.2", "libnss_dns.so.2", "libresolv.so.2"):
            self.add(libraries / name, f"/lib64/{name}")


class Machine:
    """One test's use of a root. The folder `data` is its /data, and its working directory."""

    def __init__(self, root: Root, data: Path):
        self.root, self.data, self.etc = root, data, data / "etc"
        self.etc.mkdir(exist_ok=True)
        self.variables = {}
        """The whole environment of the commands."""
        self.network = ()
        """A command that enters another network namespace."""
        self._processes, self._programs = [], []

    def command(self, *arguments, program=LINK):
        variables, emulator = self.variables, ()
        if self.root.target != BUILDER:
            variables, emulator = {**variables, "QEMU_EXECVE": QEMU}, (str(QEMU),)
        return [
            *self.network,
            *(*UNSHARE, "sh", "-c", _ENTER, "sh", str(self.root.path), str(self.data)),
            *(f"{name}={value}" for name, value in variables.items()),
            *(shutil.which("unshare"), f"--root={self.root.path}", "--wd=/data"),
            *(*emulator, program, *arguments),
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
        return self.run("-c", code, program=f"{BUNDLE}/{INTERPRETER}").strip()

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
