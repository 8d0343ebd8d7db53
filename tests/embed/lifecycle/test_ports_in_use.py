"""`lock_timeout` also waits for the ports that the previous process still holds."""

from __future__ import annotations

import errno
import socket
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from cluster.local.ports import free_ports
from fusee import Cluster, Engine
from fusee.base.addresses import split_address
from fusee.embed import loop_bridge
from tests.embed.lifecycle.test_sync import doubled
from tests.support.groups.clusters import found, free_addresses


@pytest.fixture
def refused(monkeypatch: pytest.MonkeyPatch) -> threading.Event:
    """An event that is set whenever an attempt to open has failed."""
    event, is_in_use = threading.Event(), loop_bridge.is_in_use

    def observe(error: BaseException) -> bool:
        event.set()
        return is_in_use(error)

    monkeypatch.setattr(loop_bridge, "is_in_use", observe)
    return event


def assert_port_is_refused(engine: Engine) -> None:
    with pytest.raises(OSError, match="in use") as caught:
        engine.sync.open(lock_timeout="150ms")
    assert caught.value.errno == errno.EADDRINUSE


@pytest.mark.parametrize("setting", ["api", "ui", "health"])
def test_a_new_engine_waits_for_the_port_of_the_old_one(
    tmp_path: Path, refused: threading.Event, setting: str
) -> None:
    (port,) = free_ports(1)
    old, new = (
        Engine.open(tmp_path / "data", workflows=[doubled], **{setting: f"127.0.0.1:{port}"})
        for _ in "12"
    )
    with ThreadPoolExecutor(1) as pool, old:
        assert_port_is_refused(new)
        old.sync.run(doubled, "d", 2)
        refused.clear()
        opening = pool.submit(new.sync.open, lock_timeout="5m")
        assert refused.wait(300)

    opening.result()
    with new:
        assert new.sync.get(doubled, "d").result() == 4
        socket.create_connection(("127.0.0.1", port)).close()


@pytest.mark.parametrize("has_group", [False, True])
def test_a_replica_waits_for_its_own_port(
    tmp_path: Path, refused: threading.Event, has_group: bool
) -> None:
    addresses = free_addresses()
    if has_group:
        found(tmp_path, addresses)
    engine = Engine.open(tmp_path / "a", workflows=[doubled], cluster=Cluster("a", addresses))
    with ThreadPoolExecutor(1) as pool, socket.create_server(split_address(addresses["a"])):
        assert_port_is_refused(engine)
        refused.clear()
        opening = pool.submit(engine.sync.open, lock_timeout="5m")
        assert refused.wait(300)

    opening.result()
    with engine:
        socket.create_connection(split_address(addresses["a"])).close()
        if has_group:
            cluster = Cluster("b", addresses)
            with Engine.open(tmp_path / "b", workflows=[doubled], cluster=cluster):
                assert engine.sync.run(doubled, "d", 2) == 4
