"""A failed write or flush stops the engine: no output leaves, and callers get the reason."""

from __future__ import annotations

import asyncio
import errno
import shutil
import threading
from functools import partial
from itertools import count

import pytest

from fusee import Engine, EngineStopped, StorageFull
from fusee.admin.status.engine_status import standalone_status
from fusee.base.errors import DirectoryLocked
from fusee.base.limits import STORAGE_RESERVE_BYTES
from fusee.io.disk.directory import Directory
from fusee.io.disk.file_device import FileDevice
from fusee.io.disk.write_methods import Method
from fusee.log.device import NoSpace
from fusee.runtime.admin_target import OwnerTarget
from fusee.runtime.backends.standalone import LogMaintenanceService, abandon
from tests.support.aio import until
from tests.support.apps.shop import Shop
from tests.support.engines import engine_on, formatted
from tests.support.fakes.crash_device import CrashDevice, Failure
from tests.support.fakes.ledger import UncheckedService
from tests.support.world import World

FAILURES = [
    pytest.param({"error": errno.EIO}, id="EIO"),
    pytest.param({"error": errno.ENOSPC}, id="ENOSPC"),
    pytest.param({"error": errno.EIO, "landed_bytes": 512}, id="short write"),
    pytest.param({"error": errno.EIO, "landed_bytes": 1 << 20}, id="failed flush"),
]
INLINE_NS, THREAD_NS = 100_000, 500_000


def upkeep_of(engine):
    services = engine.runtime.services
    return next(one for one in services if isinstance(one, LogMaintenanceService))._upkeep


@pytest.mark.slow
@pytest.mark.parametrize("flush_ns", [INLINE_NS, THREAD_NS], ids=["inline", "thread"])
@pytest.mark.parametrize("failure", FAILURES)
def test_a_failed_write_stops_the_engine_and_a_new_process_recovers(failure, flush_ns):
    for call in count(1):
        world = World(Shop(), flush_ns=flush_ns)
        try:
            has_finished = world.live(failure=Failure(call, **failure))
        except OSError:
            assert not world.service.calls, "opening fails as a whole, before anything runs"
            has_finished = False
        else:
            engine = world.engine
            assert has_finished or isinstance(engine.stopped, OSError)
        world.finish()
        if has_finished:
            break
    assert call > 20


def test_after_a_failed_write_no_function_starts_and_nothing_is_released():
    world = World(Shop())
    loop_thread = threading.current_thread()

    def is_engine_dead():
        # A thread may begin a function that it got before the failure, and a slow write fails in a
        # thread too. Only on the loop is the order certain.
        is_on_loop = threading.current_thread() is loop_thread
        return is_on_loop and world.engine.runtime.core.log.stopped is not None

    world.ledger.is_engine_dead = is_engine_dead
    world.live(failure=Failure(17))
    assert world.disk.has_failed
    world.ledger.assert_kept()


@pytest.mark.parametrize("flush_ns", [INLINE_NS, THREAD_NS], ids=["inline", "thread"])
def test_every_waiter_hears_the_cause_and_new_calls_are_refused(flush_ns):
    async def main() -> None:
        shop = Shop()
        device = formatted(CrashDevice(flush_ns=flush_ns))
        async with engine_on(device, shop) as engine:
            run = await engine.start(shop.order, "anna", "anna")
            result = asyncio.ensure_future(run.result())
            await asyncio.sleep(0)
            device.failure = Failure(device.call_count + 1)
            start = asyncio.ensure_future(engine.start(shop.chain, "chain", 1))
            for waiter in (result, start):
                with pytest.raises(EngineStopped) as stopped:
                    await waiter
                assert isinstance(stopped.value.cause, OSError)
            assert isinstance(engine.stopped, OSError)
            for call in (
                engine.start(shop.chain, "other", 1),
                run.result(),
                run.signal("approve", "x"),
                run.query("progress"),
                run.describe(),
                run.journal(),
            ):
                with pytest.raises(EngineStopped, match="injected"):
                    await call
        assert isinstance(engine.stopped, OSError), "leaving the block returns and keeps the cause"

    asyncio.run(main())


@pytest.mark.parametrize("flush_ns", [INLINE_NS, THREAD_NS], ids=["inline", "thread"])
def test_a_write_that_fails_while_the_engine_closes_does_not_keep_close_from_returning(flush_ns):
    async def main() -> None:
        shop = Shop()
        device = formatted(CrashDevice(flush_ns=flush_ns))
        async with engine_on(device, shop) as engine:
            device.failure = Failure(device.call_count + 1)
            start = asyncio.ensure_future(engine.start(shop.chain, "chain", 1))
            await asyncio.sleep(0)
            await engine.close()
            with pytest.raises(EngineStopped):
                await start
        assert isinstance(engine.stopped, OSError)

    asyncio.run(main())


@pytest.mark.parametrize(("is_buffered", "stays_locked"), [(True, True), (False, False)])
def test_only_a_buffered_device_keeps_the_lock_until_the_process_ends(
    tmp_path, is_buffered, stays_locked
):
    directory = Directory.acquire(tmp_path / "log")

    async def main() -> None:
        shop = Shop()
        device = formatted(CrashDevice())
        device.is_buffered = is_buffered
        async with engine_on(device, shop, directory=directory) as engine:
            device.failure = Failure(device.call_count + 1)
            with pytest.raises(EngineStopped):
                await engine.start(shop.chain, "chain", 1)

    asyncio.run(main())
    try:
        if stays_locked:
            with pytest.raises(DirectoryLocked, match="until this process"):
                Directory.acquire(tmp_path / "log")
        else:
            Directory.acquire(tmp_path / "log").release()
    finally:
        directory.withheld_because = ""
        directory.release()


@pytest.mark.parametrize(("method", "stays_locked"), [("BUFFERED", True), ("DIRECT", False)])
def test_an_open_that_fails_keeps_the_lock_where_opening_again_would_believe_a_lie(
    tmp_path, method, stays_locked
):
    directory = Directory.acquire(tmp_path / "log")
    device = FileDevice(directory.path, Method[method], INLINE_NS)
    with pytest.raises(FileNotFoundError):
        device.write("superblock", 0, bytes(4096))

    abandon(directory, device)

    try:
        assert bool(directory.withheld_because) == stays_locked
        if not stays_locked:
            Directory.acquire(tmp_path / "log").release()
    finally:
        directory.withheld_because = ""
        directory.release()


# ---------------------------------------------------------------- files that are gone


def _remove(path):
    shutil.rmtree(path)


def _restore(path):
    backup = path.with_name("backup")
    shutil.copytree(path, backup, ignore=shutil.ignore_patterns("*.sock"))
    for file in backup.iterdir():
        file.rename(path / file.name)


@pytest.mark.parametrize("change", [_remove, _restore])
def test_an_engine_whose_files_are_removed_or_replaced_stops(tmp_path, change):
    async def main() -> None:
        shop = Shop()
        path = tmp_path / "shop"
        async with Engine.open(path, workflows=shop.workflows(UncheckedService())) as engine:
            await engine.run(shop.chain, "before", 1)
            path.rename(tmp_path / "moved")  # To move them is no harm.
            upkeep_of(engine)._recheck_space()
            await engine.run(shop.chain, "moved", 1)
            change(tmp_path / "moved")
            upkeep_of(engine)._recheck_space()
            with pytest.raises(EngineStopped, match="was removed, or replaced, while an engine"):
                await engine.run(shop.chain, "after", 1)

    asyncio.run(main())


# ---------------------------------------------------------------- little space


def test_starts_are_refused_before_the_disk_is_full_and_open_runs_finish():
    async def main() -> None:
        shop = Shop()
        device = formatted(CrashDevice())
        async with engine_on(device, shop) as engine:
            await engine.start(shop.book, "book", 1)
            run = await engine.start(shop.order, "anna", "anna")
            device.free = STORAGE_RESERVE_BYTES - 1
            upkeep_of(engine)._check_space()
            with pytest.raises(StorageFull, match="192 MiB free"):
                await engine.start(shop.chain, "chain", 1)
            await run.signal("approve", "yes")
            assert (await run.result())[-2] == "yes"
            device.free = STORAGE_RESERVE_BYTES
            upkeep_of(engine)._check_space()
            await engine.run(shop.chain, "chain", 1)

    asyncio.run(main())


def test_each_shortage_of_space_is_logged_once_with_its_remedy(caplog):
    async def main() -> None:
        device = formatted(CrashDevice())
        device.free = 0
        async with engine_on(device, Shop()) as engine:
            for free, shortages in ((0, 1), (1, 1), (STORAGE_RESERVE_BYTES, 1), (0, 2), (0, 2)):
                device.free = free
                upkeep_of(engine)._check_space()
                assert caplog.text.count("[disk-full]") == shortages

    with caplog.at_level("INFO", "fusee"):
        asyncio.run(main())
    assert "Free space on the disk or enlarge it" in caplog.text
    assert caplog.text.count("has room again") == 1


class _Quota(CrashDevice):
    """A device with free space, of which its user gets no more."""

    is_spent = False

    def create(self, file, chunks):
        if self.is_spent:
            raise NoSpace(errno.EDQUOT, "Disk quota exceeded", file)
        super().create(file, chunks)


def test_a_quota_that_ends_before_the_disk_refuses_starts_and_stops_nothing(caplog):
    async def main() -> None:
        shop = Shop()
        device = formatted(_Quota())
        async with engine_on(device, shop) as engine:
            await engine.start(shop.book, "book", 1)
            run = await engine.start(shop.order, "anna", "anna")
            device.is_spent = True
            refused = None
            while refused is None:
                try:
                    await engine.run(shop.chain, f"chain-{engine.runtime.pump.iterations}", 1)
                except StorageFull as error:
                    refused = error
                # These segments are so small that runs could fill one while a thread starts.
                await until(lambda: not upkeep_of(engine)._working)
            await run.signal("approve", "yes")
            assert (await run.result())[-2] == "yes"
            assert caplog.text.count("[disk-full]") == 1
            device.is_spent = False
            upkeep_of(engine)._plan_again()
            await until(lambda: not engine.runtime.core.storage_full)
            await engine.run(shop.chain, "chain", 1)

    asyncio.run(main())


def test_an_engine_opened_on_a_full_disk_takes_starts_again_once_there_is_space():
    async def main() -> None:
        shop = Shop()
        device = formatted(CrashDevice())
        device.free = 0
        async with engine_on(device, shop) as engine:
            with pytest.raises(StorageFull):
                await engine.start(shop.chain, "chain", 1)
            device.free = STORAGE_RESERVE_BYTES
            run = partial(engine.run, shop.chain, "chain", 1)
            await until(run, lambda _: True, every_s=0.05, retry_on=StorageFull)

    asyncio.run(main())


def test_an_idle_engine_tells_an_operator_that_its_disk_has_become_full():
    async def main() -> None:
        device = formatted(CrashDevice())
        async with engine_on(device, Shop()) as engine:
            target = OwnerTarget(engine.runtime)
            assert not target.info().is_storage_full

            device.free = 0
            upkeep_of(engine)._space_due_ns = 0  # A second has passed.

            status = await standalone_status(target.info(), *[lambda _: asyncio.sleep(0)] * 2)
            assert [one.code for one in status.reasons] == ["disk_full"]

    asyncio.run(main())
