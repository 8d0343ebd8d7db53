"""The program that renews a step worker's leases while none of its threads can run (RP-31).

    standard input   an `Order`, and then signs of life from a thread of the step worker
    a shared file    the tokens of the running attempts, each in a cell of its own

While the signs arrive, the step worker must renew its leases itself, so one whose loop is blocked
still loses them. Most renewers never send a request, and so never import what that needs.
"""

import os
import pickle
import select
import signal
import sys
import time
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from typing import NamedTuple
lazy import asyncio
lazy import logging
lazy import subprocess

lazy from fusee.wire.calls import StepPoll

type Route = Callable[[StepPoll], Awaitable[object]]
"""Takes a poll to the broker through one address, on a new connection. It can be pickled."""

CELL_BYTES = 128
SIGNS_PER_LEASE = 20
"""The renewer takes over once two signs in a row are missing."""
RENEWALS_PER_LEASE = 5
IDLE_LEASES_MAX, BUSY_SHARE_MIN = 30, 0.05
"""A process is deadlocked if it keeps the lock for so long, and uses less than this share of a CPU.
Threads that wait for the lock use a little."""
_SIZE_BYTES = 4


class Order(NamedTuple):
    """What a renewer works for."""

    pid: int
    worker: str
    lease_s: float
    routes: bytes
    """The pickled list of `Route`s."""
    supervisor_fds: list[int]

    def encoded(self) -> bytes:
        """Return the first bytes of the renewer's input."""
        data = pickle.dumps(self)
        return len(data).to_bytes(_SIZE_BYTES) + data


class Stall:
    """One period without signs of life."""

    def __init__(self, lease_s: float, now_s: float, cpu_s: float) -> None:
        self._idle_s_max = IDLE_LEASES_MAX * lease_s
        self._busy_at_s, self._cpu_s = now_s, cpu_s

    def is_deadlock(self, now_s: float, cpu_s: float) -> bool:
        """Take the CPU time of the process. Once this has returned True, it always does."""
        if now_s - self._busy_at_s > self._idle_s_max:
            return True
        if cpu_s - self._cpu_s >= BUSY_SHARE_MIN * self._idle_s_max:
            self._busy_at_s, self._cpu_s = now_s, cpu_s
        return False


def serve(table_fd: int) -> None:
    """Work until the step worker has ended."""
    for number in (signal.SIGINT, signal.SIGTERM):
        # A service manager signals every process, and the step worker then drains.
        signal.signal(number, signal.SIG_IGN)
    if not (size_bytes := int.from_bytes(sys.stdin.buffer.read(_SIZE_BYTES))):
        return
    order: Order = pickle.loads(sys.stdin.buffer.read(size_bytes))
    stall, due_s, has_complained = None, 0.0, False
    while os.getppid() == order.pid:
        if select.select([0], [], [], 2 * order.lease_s / SIGNS_PER_LEASE)[0]:
            if not os.read(0, 4096):
                return
            stall = None
        elif (now_s := time.monotonic()) >= due_s and (tokens := _tokens_in(table_fd)):
            if (cpu_s := _cpu_s_of(order.pid)) is None:
                continue
            stall = stall or Stall(order.lease_s, now_s, cpu_s)
            if stall.is_deadlock(now_s, cpu_s):
                continue
            due_s = now_s + order.lease_s / RENEWALS_PER_LEASE
            for fd in order.supervisor_fds:
                with suppress(OSError):
                    os.write(fd, b".")
            if (error := _renew(order, tokens)) is not None and not has_complained:
                has_complained = True
                text = f"fusee: process {order.pid} keeps the GIL, and a renewal of its leases"
                sys.stderr.write(f"{text} has failed: {error!r}\n")


def _tokens_in(fd: int) -> list[str]:
    table = os.pread(fd, os.fstat(fd).st_size, 0)
    cells = (table[at : at + CELL_BYTES].rstrip(b"\0") for at in range(0, len(table), CELL_BYTES))
    return [cell.decode(errors="replace") for cell in cells if cell]


def _cpu_s_of(pid: int) -> float | None:
    """Return the CPU time of a process, or None if it is stopped or has ended."""
    try:
        if sys.platform == "linux":
            with open(f"/proc/{pid}/stat", "rb") as file:
                fields = file.read().rpartition(b")")[2].split()
            state, cpu_s = fields[0], (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
        else:
            command = ["/bin/ps", "-o", "state=", "-o", "time=", "-p", str(pid)]
            state, used = subprocess.run(command, capture_output=True, check=False).stdout.split()
            cpu_s = sum(float(part) * 60**n for n, part in enumerate(used.split(b":")[::-1]))
    except OSError, ValueError:
        return None
    return None if state[:1] in b"TtZX" else cpu_s


def _renew(order: Order, tokens: list[str]) -> BaseException | None:
    """Send a renewal to every address at once. Return an error if none has taken it."""
    logging.disable()  # The application's configuration does not apply here.
    routes: Sequence[Route] = pickle.loads(order.routes)
    # This also ends the step worker's waiting polls, whose attempts could not begin.
    poll = StepPoll(order.worker, running=tokens, is_closing=True, is_stalled=True)

    async def send() -> list[object]:
        sent = (asyncio.wait_for(route(poll), order.lease_s / 3) for route in routes)
        return await asyncio.gather(*sent, return_exceptions=True)

    errors = [one for one in asyncio.run(send()) if isinstance(one, BaseException)]
    return errors[0] if errors and len(errors) == len(routes) else None
