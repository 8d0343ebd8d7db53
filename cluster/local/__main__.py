"""Start a group on this machine, and control it from other terminals.

python -m cluster.local up [--size 5] [--rate 20] [--disks] [--plain]
python -m cluster.local status
python -m cluster.local kill primary
python -m cluster.local help
"""

from __future__ import annotations

import argparse
import asyncio
import os
import signal
import sys
from contextlib import AsyncExitStack
from pathlib import Path

from cluster.local.commands import HELP, CommandRunner, UnknownCommand
from cluster.local.disks import NoFault
from cluster.local.group import NotReady, local_group
from cluster.local.layout import NoNamespaces
from cluster.local.load import Customers
from examples.checkout.__main__ import DemoBroken, fresh_directory, shown

OWN_PLACE = Path(__file__).with_name("run")
SOCKET = "verbs.sock"
REFUSED = b"!"
"""The first byte of an error reply."""
END = b"\0"
"""The last byte of every reply."""


async def serve(verbs: CommandRunner, directory: Path) -> asyncio.Server:
    """Accept commands from other terminals, one on each connection."""

    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        line = (await reader.readline()).decode(errors="replace")
        try:
            said = (await verbs.do(line)).encode()
        except (UnknownCommand, NoFault, NotReady) as error:
            said = REFUSED + str(error).encode()
        writer.write(said + END)
        writer.close()

    return await asyncio.start_unix_server(answer, short(directory / SOCKET))


async def tell(line: str, directory: Path) -> int:
    """Send a command to a running group, print the reply, and return the exit code."""
    try:
        reader, writer = await asyncio.open_unix_connection(short(directory / SOCKET))
    except OSError:
        print(f"no group is running in {shown(directory)}; start one with `up`", file=sys.stderr)
        return 1
    writer.write(line.encode() + b"\n")
    try:
        said = (await reader.readuntil(END)).removesuffix(END)
    except asyncio.IncompleteReadError, ConnectionError:
        print("the connection closed before the reply; the command may have run", file=sys.stderr)
        return 1
    finally:
        writer.close()
    print(said.removeprefix(REFUSED).decode(), file=sys.stderr if said[:1] == REFUSED else None)
    return int(said[:1] == REFUSED)


def short(path: Path) -> str:
    """Return a path or its relative form, whichever is shorter, to fit in a socket address."""
    return min(str(path), os.path.relpath(path), key=len)


async def up(directory: Path, given: argparse.Namespace) -> None:
    """Run a group until Ctrl-C or SIGTERM."""
    task = asyncio.current_task()
    assert task is not None
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, task.cancel)
    async with AsyncExitStack() as held:
        group = await held.enter_async_context(
            local_group(directory, size=given.size, isolated=not given.plain, own_disks=given.disks)
        )
        verbs = CommandRunner(group)
        await group.complete()
        server = await serve(verbs, directory)
        held.callback(server.close)
        print(await verbs.do("status"), flush=True)
        print(f"logs: {shown(directory)}/*.log; for commands, run `python -m cluster.local help`")
        if given.rate:
            customers = Customers([replica.place.web for replica in group.replicas.values()])
            await held.enter_async_context(customers.ordering(given.rate))
            print(f"placing {given.rate:g} orders per second", flush=True)
        await asyncio.Event().wait()


def main() -> int:
    """Start a group, or send it a command. Return the exit code."""
    parser = argparse.ArgumentParser(
        prog="python -m cluster.local",
        description="Start a group on this machine, and control it from other terminals.",
        epilog=HELP,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument(
        "verb", nargs="+", metavar="command", help="`up` to start a group, or a command from below"
    )
    parser.add_argument("--dir", type=Path, help="the directory for the group's files")
    parser.add_argument("--size", type=int, choices=(3, 5), default=3, help="number of replicas")
    parser.add_argument("--rate", type=float, default=0, help="orders per second")
    parser.add_argument(
        "--disks", action="store_true", help="give each replica a small disk, for `fill`"
    )
    parser.add_argument("--plain", action="store_true", help="use loopback ports, not namespaces")
    given = parser.parse_args()
    directory: Path = given.dir or OWN_PLACE
    if given.verb != ["up"]:
        return asyncio.run(tell(" ".join(given.verb), directory))
    try:
        asyncio.run(up(fresh_directory(directory, ours=given.dir is None), given))
    except KeyboardInterrupt, asyncio.CancelledError:
        return 0
    except (DemoBroken, NotReady, NoNamespaces) as error:
        print(error, file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
