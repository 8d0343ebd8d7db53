"""A server's directory, its connections and its log lines hold no plaintext."""

from __future__ import annotations

import asyncio
import logging
from typing import TYPE_CHECKING, Any

import pytest

import fusee
from fusee import Engine
from fusee.server import Server
from fusee.server.coordinator import Coordinator
from fusee.server.session import Session
from fusee.wire.packets import encode_packets
from tests.across_workers.cluster import cluster_of
from tests.encryption.canaries import (
    KEY,
    LOGGED,
    SENT,
    STORED,
    WORKFLOWS,
    canaries_in,
    canaries_in_files,
    canary,
    exercise,
    repeated,
)
from tests.support.waiting import until

if TYPE_CHECKING:
    from pathlib import Path

per_customer = fusee.Limit("customer", 1)


async def charge() -> None:
    """Do nothing."""


@fusee.workflow
async def keyed(ctx: fusee.Context) -> None:
    await ctx.options(limit=per_customer.key(canary("limit-key"))).step(charge)


def record_traffic(patch: pytest.MonkeyPatch) -> bytearray:
    """Return a buffer that collects all bytes that servers receive, and all messages they send."""
    traffic = bytearray()
    on_data, send = Coordinator.on_data, Session.send

    def received(coordinator: Coordinator, session: Session, data: bytes) -> None:
        traffic.extend(data)
        on_data(coordinator, session, data)

    def sent(session: Session, message: Any, size_bytes: int = 0) -> None:
        traffic.extend(encode_packets([message]))
        send(session, message, size_bytes)

    patch.setattr(Coordinator, "on_data", received)
    patch.setattr(Session, "send", sent)
    return traffic


@pytest.mark.parametrize("key", [KEY, None], ids=["encrypted", "control"])
def test_a_server_sees_only_ciphertext(
    key: bytes | None,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    caplog: pytest.LogCaptureFixture,
) -> None:
    async def main() -> None:
        async with (
            cluster_of(tmp_path, [*WORKFLOWS, keyed], key=key) as cluster,
            Engine.open(cluster.server.url, key=key) as client,
        ):
            await exercise(client)
            await client.run(keyed, "keyed")

    caplog.set_level(logging.DEBUG, "fusee")
    traffic = record_traffic(monkeypatch)
    asyncio.run(main())

    stored, sent = canaries_in_files(tmp_path), canaries_in(bytes(traffic))
    if key is None:  # This proves that the test looks in the right places.
        assert stored == STORED
        assert sent >= STORED | SENT
        assert "limit-key" not in sent
        assert canaries_in(caplog.text) == LOGGED
    else:
        assert stored == sent == canaries_in(caplog.text) == set()


def test_a_worker_with_a_key_shuts_out_those_without_one(tmp_path: Path) -> None:
    async def work_without_key(url: str, is_open: asyncio.Event) -> None:
        async with Engine.open(url, workflows=WORKFLOWS):
            is_open.set()
            await asyncio.Event().wait()

    async def main() -> None:
        async with asyncio.timeout(60), Server.open(tmp_path, lease="1s") as server:
            is_open = asyncio.Event()
            keyless = asyncio.create_task(work_without_key(server.url, is_open))
            await is_open.wait()
            async with (
                Engine.open(server.url, workflows=WORKFLOWS, key=KEY) as worker,
                Engine.open(server.url) as client,
            ):
                await worker.start(repeated, "a", canary("input"))
                with pytest.raises(fusee.KeyMissing):
                    await client.start(repeated, "b", canary("input"))
                with pytest.raises(fusee.EngineStopped, match="the engine has no key"):
                    await keyless
                sessions = server.coordinator.sessions
                await until(
                    lambda: sorted(len(one.leases) for one in sessions.values()) == [0, 64],
                    every_s=0.002,
                )
        async with Server.open(tmp_path) as server:
            with pytest.raises(fusee.EngineError, match="the engine has no key"):
                async with Engine.open(server.url, workflows=WORKFLOWS):
                    pass

    asyncio.run(main())

    assert canaries_in_files(tmp_path) == set()
