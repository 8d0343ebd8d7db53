"""Give each replica its own network namespace, or loopback ports where that is not possible.

    host                                    replica a                198.18.7.2
      198.18.7.1:7001  a's address   <--->    7001 its group, 8000 its web server
      198.18.7.5:7001  b's address   <--->  replica b                198.18.7.6

Every replica's member address is on the host's side, where the relays of `cluster.local.links`
listen. There is no other route between replicas. A child process holds each namespace, and the
namespace and its veth pair disappear when that process exits, so nothing is ever left behind.
"""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from cluster.local.ports import free_ports

if TYPE_CHECKING:
    from collections.abc import Generator, Sequence

    from cluster.local.links import Address

GROUP_PORT, WEB_PORT = 7001, 8000
COMMAND_S = 60.0


class NoNamespaces(Exception):
    """This machine or this user cannot create network namespaces. The message says why."""


@dataclass(frozen=True)
class Place:
    """The addresses and the namespace of one replica."""

    name: str
    group: Address
    """Its address in the group's table of members."""
    listens: Address
    """The address that it listens on. It equals `group` if there are no relays."""
    web: Address
    outside: str
    """The host's address, as seen from the replica."""
    enter: tuple[str, ...] = ()
    """A prefix that makes a command run in the replica's namespace."""
    root: Path = Path("/")
    """The root of its file system, as seen from this process."""

    def directory(self, parent: Path) -> Path:
        """Return the path of its directory, as seen from this process."""
        return self.root / (parent / self.name).absolute().relative_to("/")


def plain_places(names: Sequence[str], *, has_links: bool = True) -> list[Place]:
    """Return loopback addresses for the replicas, with three ports for each."""
    ports = iter(free_ports(3 * len(names)))
    host = "127.0.0.1"
    places: list[Place] = []
    for name in names:
        group, listens, web = (host, next(ports)), (host, next(ports)), (host, next(ports))
        places.append(Place(name, group if has_links else listens, listens, web, host))
    return places


@contextmanager
def namespaces(names: Sequence[str]) -> Generator[list[Place]]:
    """Create a namespace for each replica. Raises `NoNamespaces`."""
    if sys.platform != "linux" or os.geteuid() != 0:
        raise NoNamespaces("network namespaces need root on Linux")
    programs = {name: shutil.which(name, path=f"{os.environ.get('PATH', '')}:/sbin:/usr/sbin")
                for name in ("ip", "unshare", "nsenter")}  # fmt: skip
    missing = [name for name, path in programs.items() if path is None]
    if missing:
        raise NoNamespaces(f"network namespaces need {missing[0]}, which is not on the PATH")
    net = _free_net()
    with ExitStack() as held:
        yield [held.enter_context(_namespace(net, slot, name)) for slot, name in enumerate(names)]


def _free_net() -> str:
    """Return the first three octets of a network that this host does not use.

    198.18/15 is reserved for benchmarks, so it is not routed on the internet either.
    """
    used = run_command("ip", "-o", "-4", "addr")
    for step in range(256):
        net = f"198.18.{(os.getpid() + step) % 256}"
        if f" {net}." not in used:
            return net
    raise NoNamespaces("every network of 198.18/16 is in use")


@contextmanager
def _namespace(net: str, slot: int, name: str) -> Generator[Place]:
    host, own = f"{net}.{4 * slot + 1}", f"{net}.{4 * slot + 2}"
    cable = f"fz{net.rpartition('.')[2]}-{name}"[:15]
    # The holder exits at the end of its input, which is when this process exits.
    holder = subprocess.Popen(
        ["unshare", "--net", "--mount", "sh", "-c", "echo; read _"],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        start_new_session=True,
    )
    try:
        assert holder.stdout is not None
        if not holder.stdout.readline():
            raise NoNamespaces(holder.communicate()[1].decode().strip())
        enter = ("nsenter", f"--target={holder.pid}", "--net", "--mount", "--wd")
        peer = ("peer", "name", "eth0", "netns", str(holder.pid))
        run_command("ip", "link", "add", cable, "type", "veth", *peer)
        run_command("ip", "addr", "add", f"{host}/30", "dev", cable)
        run_command("ip", "link", "set", cable, "up")
        run_command(*enter, "ip", "link", "set", "lo", "up")
        run_command(*enter, "ip", "addr", "add", f"{own}/30", "dev", "eth0")
        run_command(*enter, "ip", "link", "set", "eth0", "up")
        run_command(*enter, "ip", "route", "add", "default", "via", host)
        group, listens, web = (host, GROUP_PORT), (own, GROUP_PORT), (own, WEB_PORT)
        yield Place(name, group, listens, web, host, enter, Path(f"/proc/{holder.pid}/root"))
    finally:
        holder.send_signal(signal.SIGKILL)
        holder.communicate()


def run_command(*command: str) -> str:
    """Run a system command and return its output. Raises `NoNamespaces` if it fails."""
    try:
        ran = subprocess.run(
            command, capture_output=True, text=True, timeout=COMMAND_S, check=False
        )
    except (OSError, subprocess.SubprocessError) as error:
        raise NoNamespaces(str(error)) from error
    if ran.returncode:
        raise NoNamespaces(f"{' '.join(command)}: {ran.stderr.strip()}")
    return ran.stdout
