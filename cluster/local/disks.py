"""Small disks for replicas, which can fill up, and injected disk failures.

A disk is an ext4 image that is mounted only in the replica's namespace, and is released when that
namespace ends. This process reaches it through `Place.root`.
"""

from __future__ import annotations

import asyncio
import os
import shutil
import subprocess
from contextlib import suppress
from typing import TYPE_CHECKING

from cluster.local.layout import NoNamespaces, run_command

if TYPE_CHECKING:
    from pathlib import Path

    from cluster.local.group import Replica
    from cluster.local.layout import Place

DISK_MIB = 640
"""A new log takes less than 100 MiB, and an engine rejects new runs below 192 MiB of free space."""
FILLER = "filler"
WRITES = "pwritev2,pwrite64,fdatasync"
INJECT_S = 20.0


class NoFault(Exception):
    """This machine or this group does not support the fault. The message says why."""


def attach(place: Place, directory: Path, image: Path) -> None:
    """Mount a new disk at a replica's directory. Raises `NoNamespaces`."""
    if not place.enter:
        raise NoNamespaces("--disks needs namespaces: run as root on Linux, without --plain")
    directory.mkdir()
    with image.open("wb") as file:
        file.truncate(DISK_MIB * 1024 * 1024)
    run_command("mkfs.ext4", "-q", "-m", "0", str(image))
    run_command(*place.enter, "mount", "-o", "loop", str(image), str(directory))


def fill(replica: Replica) -> None:
    """Fill a replica's disk completely. Raises `NoFault`."""
    if not replica.has_own_disk:
        raise NoFault("the replica has no separate disk to fill; start the group with --disks")
    fd = os.open(replica.directory / FILLER, os.O_WRONLY | os.O_CREAT, 0o600)
    try:
        piece = 64 * 1024 * 1024
        while piece >= 4096:
            try:
                os.posix_fallocate(fd, os.fstat(fd).st_size, piece)
            except OSError:
                piece //= 2
    finally:
        os.close(fd)


def empty(replica: Replica) -> None:
    """Free the space that `fill` used."""
    with suppress(FileNotFoundError):
        (replica.directory / FILLER).unlink()


async def fail(replica: Replica) -> None:
    """Make the next write or flush of a running replica fail with EIO. Raises `NoFault`.

    Returns once the failure has happened. If it hit the log, the replica's process exits.
    """
    if shutil.which("strace") is None:
        raise NoFault("this fault needs strace, which is not on the PATH")
    words = ["-e", f"trace={WRITES}", "-e", f"inject={WRITES}:error=EIO:when=1"]
    strace = await asyncio.create_subprocess_exec(
        *("strace", "-f", "-p", str(replica.process.pid), *words),
        stdin=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
    )
    said = ""
    try:
        async with asyncio.timeout(INJECT_S):
            assert strace.stderr is not None
            async for line in strace.stderr:
                said = line.decode(errors="replace").strip()
                if "(INJECTED)" in said:
                    return
    except TimeoutError:
        pass
    finally:
        with suppress(ProcessLookupError):
            strace.terminate()  # The replica keeps running.
        await strace.wait()
    raise NoFault(f"the replica wrote nothing, or strace is not permitted to attach: {said}")
