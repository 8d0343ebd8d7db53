"""Check the machine, fill the cache, and run the session inside namespaces of its own.

The session is process 1 of a PID namespace with private mounts and a private network. However it
ends, the kernel ends every host and releases every mount, link and loop device. Only the control
groups would stay, so a separate process removes them.
"""

from __future__ import annotations

import argparse
import fcntl
import os
import shutil
import subprocess
import sys
from collections.abc import Generator
from contextlib import contextmanager
from pathlib import Path

from cluster.lab import cache
from cluster.lab.shell import DemoFailed, require, run
from cluster.lab.stages import STAGES

PACKAGES = {
    "ip": "iproute2",
    "ssh": "openssh-client",
    "ssh-keygen": "openssh-client",
    "openssl": "openssl",
    "losetup": "mount",
    **dict.fromkeys(("unshare", "nsenter", "setpriv", "findmnt"), "util-linux"),
}
NAMESPACES = ("unshare", "--pid", "--net", "--mount-proc", "--kill-child")
# `read` returns when this process closes the pipe or dies.
REMOVE_CGROUPS = """
read -r _
for _ in $(seq 300); do find "$0" -depth -type d -delete 2> /dev/null && exit; sleep 0.1; done
echo "cannot remove the control group $0" >&2
"""


def check_machine() -> None:
    """Name everything that this machine lacks."""
    require(sys.platform == "linux", "it needs Linux")
    needs: list[str] = []
    os.environ["PATH"] += ":/usr/sbin:/sbin"  # Only root has these by default.
    programs = PACKAGES | ({} if cache.IMAGE.exists() else {"mmdebstrap": "mmdebstrap"})
    if missing := {package for program, package in programs.items() if not shutil.which(program)}:
        needs.append(f"more programs: apt install {' '.join(sorted(missing))}")
    if not (cache.IMAGE / cache.IMAGE_PYTHON).exists() and not shutil.which("micromamba"):
        needs.append(f"micromamba, to give the hosts Python {cache.PYTHON} from conda-forge")
    if os.geteuid() != 0:
        needs.append("root, for namespaces and loop devices: sudo make demo-ansible")
    if not Path("/dev/loop-control").exists():
        needs.append("loop devices: modprobe loop, or a privileged container")
    if " cgroup2 " not in Path("/proc/mounts").read_text():
        needs.append("a mounted cgroup2 file system")
    require(not needs, "it needs\n  - " + "\n  - ".join(needs))
    try:
        run(*NAMESPACES, "true")
    except DemoFailed as error:
        raise DemoFailed(f"it needs the right to create namespaces. {error}") from None


@contextmanager
def control_group() -> Generator[Path]:
    """Create a control group below our own, which goes away even if this process is killed."""
    root = run("findmnt", "--noheadings", "--first-only", "--types=cgroup2", "--output=TARGET")
    own = Path("/proc/self/cgroup").read_text().partition("0::")[2].split("\n")[0]
    path = Path(root + own) / f"fusee-lab-{os.getpid()}"
    command = ["sh", "-c", REMOVE_CGROUPS, str(path)]
    try:
        path.mkdir()
    except OSError as error:
        raise DemoFailed(f"it needs a writable control group: {error}") from None
    with subprocess.Popen(command, stdin=subprocess.PIPE, start_new_session=True):
        yield path


def run_session(arguments: list[str]) -> int:
    """Return the exit code of the session."""
    session = [sys.executable, "-m", "cluster.lab.session"]
    with control_group() as cgroup:
        command = ["setpriv", "--pdeathsig=KILL", *NAMESPACES, *session, str(cgroup), *arguments]
        process = subprocess.Popen(command, cwd=cache.ROOT, start_new_session=True)
        try:
            return process.wait()
        finally:
            process.kill()
            process.wait()


def main() -> int:
    """Return 0 if every stage passes, 1 if one fails, and 2 if the demo cannot run."""
    parser = argparse.ArgumentParser(prog="python -m cluster.lab")
    parser.add_argument("stages", nargs="*", metavar="STAGE", help=f"of: {', '.join(STAGES)}")
    parser.add_argument(
        "--stay",
        action="store_true",
        help="keep the hosts afterwards, and read further stage names from standard input",
    )
    options = parser.parse_args()
    if unknown := [name for name in options.stages if name not in STAGES]:
        parser.error(f"no stage is named {unknown[0]}; there are: {', '.join(STAGES)}")
    try:
        check_machine()
        cache.DIRECTORY.mkdir(exist_ok=True)
        with (cache.DIRECTORY / "lock").open("w") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                raise DemoFailed("another demo runs in this clone; wait for it") from None
            cache.fill()
            return run_session(sys.argv[1:])
    except DemoFailed as error:
        print(f"The demo cannot run: {error}", file=sys.stderr)
        return 2
    except KeyboardInterrupt:
        return 130


if __name__ == "__main__":
    sys.exit(main())
