"""Engines on empty directories wait for `cluster init`, and then form a group."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

from cluster.local.ports import free_ports
from fusee import (
    Cluster,
    Context,
    DirectoryRefused,
    Engine,
    EngineStopped,
    NotInitialised,
    Signal,
    workflow,
)
from fusee.admin.plans.init import carry_out, plan_init
from fusee.admin.status.poll import ask, poll_group
from fusee.admin.status.replies import Reply
from fusee.api.requests import ShowRequest
from fusee.base.clock import Clock
from fusee.io.host.wakeup import Wake
from fusee.runtime.backends.bootstrap import PendingOpen
from fusee.runtime.backends.standalone import (
    OpenProgress,
    StandaloneBackend,
    open_directory_backend,
)
from fusee.sdk.registry import Registry
from tests.support.aio import in_loop, until
from tests.support.groups.clusters import NAMES, free_addresses
from tests.support.groups.clusters import found as made
from tests.support.trimmed_directories import trim

pytestmark = pytest.mark.real
go = Signal[int]("go")


@workflow
async def doubled(ctx: Context, number: int) -> int:
    return number + await ctx.wait_for(go)


async def found(addresses: list[str], log_of: str | None = None) -> None:
    """What `fusee cluster init` does, once every engine listens."""
    asked = await until(
        lambda: poll_group(addresses), lambda asked: all(isinstance(one, Reply) for one in asked)
    )
    plan = plan_init(addresses, asked, b"a fresh identity", log_of)
    await carry_out(plan, lambda address, question: ask(address, question, timeout_s=300))


@pytest.mark.parametrize(("log_of", "is_trimmed"), [(None, False), ("b", False), ("b", True)])
@in_loop
async def test_engines_wait_to_be_founded_and_may_begin_with_the_log_of_one(
    tmp_path, log_of, is_trimmed
):
    if log_of is not None:
        async with Engine.open(tmp_path / log_of, workflows=[doubled], drain=0.2) as alone:
            await alone.start(doubled, "order-1", 5)
    if is_trimmed:
        assert trim(tmp_path / log_of) > 0
    ports = free_ports(3)
    addresses = {name: f"127.0.0.1:{port}" for name, port in zip(NAMES, ports, strict=True)}
    engines = [
        Engine.open(
            tmp_path / name, workflows=[doubled], cluster=Cluster(name, addresses), drain=0.2
        )
        for name in NAMES
    ]
    for engine in engines:
        await engine.__aenter__()  # Which nobody has founded yet.
    early = engines[0].get(doubled, "order-1")
    starting = asyncio.ensure_future(engines[1].start(doubled, "order-2", 1))
    await found(list(addresses.values()), log_of)
    try:
        assert (await starting).id == "order-2"
        if log_of is None:
            await engines[0].start(doubled, "order-1", 5)
        await early.signal(go, 2)
        assert await early.result() == 7
    finally:
        await asyncio.gather(*(engine.close() for engine in engines))


@in_loop
async def test_an_engine_that_belongs_to_no_group_yet_can_be_closed(tmp_path):
    addresses = free_addresses()
    for _ in range(2):  # The second one finds address and directory free.
        async with Engine.open(
            tmp_path, workflows=[doubled], cluster=Cluster("a", addresses)
        ) as engine:
            assert isinstance((await poll_group([addresses["a"]]))[0], Reply)
            run = engine.get(doubled, "order-1")
            with pytest.raises(TimeoutError):
                await run.result(timeout=0.01)
            waiting = asyncio.ensure_future(run.describe())
            await asyncio.sleep(0)
        with pytest.raises(EngineStopped, match="closed"):
            await waiting


@in_loop
async def test_who_gives_up_at_the_moment_of_opening_leaves_nothing_open(tmp_path):
    """As a server does that is stopped while its application starts."""

    async def assemble(clock: Clock, wake: Wake) -> StandaloneBackend:
        backend = await open_directory_backend(tmp_path, clock, wake)
        opening.cancel()  # Too late to end the opening, and too early for who awaits it.
        return backend

    engine = Engine(assemble, Registry([doubled]), joins_group=True)
    opening = asyncio.ensure_future(engine.__aenter__())
    with pytest.raises(asyncio.CancelledError):
        await opening

    async with Engine.open(tmp_path, workflows=[doubled]) as again:
        assert again.stopped is None


@in_loop
async def test_who_asks_for_it_gets_an_engine_that_answers(tmp_path):
    addresses = {"a": f"127.0.0.1:{free_ports(1)[0]}"}
    engine = Engine.open(
        tmp_path, workflows=[doubled], cluster=Cluster("a", addresses), wait="ready"
    )
    opening = asyncio.ensure_future(engine.__aenter__())

    def listens(asked) -> bool:
        assert isinstance(asked[0], Reply) or not opening.done()
        return isinstance(asked[0], Reply)

    await until(lambda: poll_group([addresses["a"]]), listens)
    await found(list(addresses.values()))
    await opening
    assert engine.runtime.controller is not None
    assert engine.runtime.controller.roles.leads
    await engine.close()


class NeverFounded:
    """The life of an engine whose group nobody founds."""

    was_opened = False

    def __init__(self, opening: OpenProgress) -> None:
        self.opening = opening

    async def open(self) -> None:
        assert self.opening.on_blank is not None
        self.opening.on_blank()
        await asyncio.get_running_loop().create_future()


@in_loop
async def test_calls_wait_for_a_group_no_longer_than_for_a_quorum():
    opening = OpenProgress()
    life: Any = NeverFounded(opening)
    founding = PendingOpen(life, opening, call_s=0.01)
    await founding.begin()
    with pytest.raises(NotInitialised, match="fusee cluster init"):
        await founding.call(ShowRequest("order-1", None))
    await founding.end()


@in_loop
async def test_calls_of_a_replica_that_is_open_do_not_wait_for_its_opening():
    class OpensAtOnce:
        async def open(self) -> None:
            pass

    life: Any = OpensAtOnce()
    founding = PendingOpen(life, OpenProgress())
    await founding.begin()

    with pytest.raises(StopIteration) as returned:
        founding.opened().send(None)

    assert returned.value.value is life


@in_loop
async def test_an_engine_that_ran_alone_goes_on_as_a_group_of_one(tmp_path):
    async with Engine.open(tmp_path, workflows=[doubled], drain=0.2) as alone:
        await alone.start(doubled, "order-1", 5)
    addresses = {"a": f"127.0.0.1:{free_ports(1)[0]}"}
    cluster = Cluster("a", addresses)
    async with Engine.open(tmp_path, workflows=[doubled], cluster=cluster) as engine:
        await found(list(addresses.values()), "a")
        await engine.get(doubled, "order-1").signal(go, 2)
        await engine.start(doubled, "order-2", 6)
    async with Engine.open(tmp_path, workflows=[doubled], cluster=cluster) as engine:
        assert await engine.get(doubled, "order-1").result() == 7
        await engine.get(doubled, "order-2").signal(go, 2)
        assert await engine.get(doubled, "order-2").result() == 8


@in_loop
async def test_a_replica_listens_where_its_group_looks_for_it_whatever_the_code_says(tmp_path):
    addresses = await asyncio.to_thread(made, tmp_path)
    moved = {**addresses, "b": f"127.0.0.1:{free_ports(1)[0]}"}
    async with (
        Engine.open(tmp_path / "a", workflows=[doubled], cluster=Cluster("a", addresses)) as a,
        Engine.open(tmp_path / "b", workflows=[doubled], cluster=Cluster("b", moved)),
    ):
        await a.start(doubled, "order-1", 5)  # Takes two of three.


@in_loop
async def test_a_replica_that_is_refused_is_not_to_return_on_a_backup(tmp_path):
    addresses = await asyncio.to_thread(made, tmp_path)
    (tmp_path / "a" / "superblock").write_bytes(bytes(1 << 20))
    with pytest.raises(DirectoryRefused) as refused:
        async with Engine.open(
            tmp_path / "a", workflows=[doubled], cluster=Cluster("a", addresses)
        ):
            pass
    assert "Do not restore a replica's directory" in refused.value.__notes__[0]

    alone = Cluster("a", {"a": addresses["a"]})
    with pytest.raises(DirectoryRefused) as refused:
        async with Engine.open(tmp_path / "a", workflows=[doubled], cluster=alone):
            pass
    assert not hasattr(refused.value, "__notes__")


@in_loop
async def test_an_address_of_another_machine_is_refused_by_name(tmp_path):
    far = {name: f"192.0.2.{n}:7001" for n, name in enumerate(NAMES)}
    with pytest.raises(OSError, match=r"cannot listen at 192\.0\.2\.0:7001.*not of another one"):
        async with Engine.open(
            tmp_path / "a", workflows=[doubled], cluster=Cluster("a", far, plain=True)
        ):
            pass


@in_loop
async def test_a_table_of_other_machines_needs_certificates_whatever_the_code_says(tmp_path):
    here = free_addresses()
    await asyncio.to_thread(made, tmp_path, {**here, "b": "192.0.2.1:7001"})
    with pytest.raises(ValueError, match="b is not on this machine and there are no certificates"):
        async with Engine.open(tmp_path / "a", workflows=[doubled], cluster=Cluster("a", here)):
            pass
