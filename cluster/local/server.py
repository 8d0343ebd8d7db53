"""A standalone `fusee server` in a child process, and its view of its workers."""

from __future__ import annotations

import asyncio
import time
from contextlib import suppress
from typing import TYPE_CHECKING

from cluster.local.children import Child
from cluster.local.group import NotReady
from fusee.admin.messages import AskInfo, OwnerInfo
from fusee.admin.socket.client import NoOwner, OwnerClient, OwnerLost
from fusee.wire.worker_messages import SERVER_SOCKET_FILE

if TYPE_CHECKING:
    from pathlib import Path

    from fusee.base.worker_report import WorkerReport

READY_S = 120.0
POLL_S = 0.05


class LocalServer:
    """A server whose data and output are in `directory`. Start it with `process.start`."""

    def __init__(self, directory: Path, lease_s: float) -> None:
        self.data = directory.absolute() / "data"
        self.url = f"fusee+unix://{self.data / SERVER_SOCKET_FILE}"
        self.process = Child(
            "cluster.local.fusee_command",
            *("server", "--dir", str(self.data)),
            log=directory / "server.log",
            FUSEE_SERVER_LEASE=f"{lease_s:g}s",
        )

    async def report(self) -> WorkerReport | None:
        """Return the server's workers and leases, or None if it does not answer."""
        return await asyncio.to_thread(self._ask)

    def _ask(self) -> WorkerReport | None:
        with suppress(NoOwner, OwnerLost), OwnerClient.connect(self.data, 5.0) as client:
            info = client.ask(AskInfo())
            return info.workers if isinstance(info, OwnerInfo) else None
        return None

    async def balanced(self, workers: int) -> WorkerReport:
        """Wait until that many workers hold all shards in equal shares. Raises `NotReady`."""
        deadline = time.monotonic() + READY_S
        while (report := await self.report()) is None or not _is_balanced(report, workers):
            if time.monotonic() > deadline:
                raise NotReady(
                    f"{workers} workers do not share the shards after {READY_S:g} s: {report}\n"
                    + self.process.last_words()
                )
            await asyncio.sleep(POLL_S)
        return report


def _is_balanced(report: WorkerReport, workers: int) -> bool:
    shares = [len(worker.leases) for worker in report.workers]
    is_settled = report.shards["held"] == sum(report.shards.values())
    return is_settled and len(shares) == workers and max(shares) - min(shares) <= 1
