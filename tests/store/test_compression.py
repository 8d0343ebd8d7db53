"""Which chunks are compressed, and that nothing else depends on it (RS-40, RS-41)."""

from __future__ import annotations

import random
import subprocess
import sys
import zlib
from contextlib import ExitStack, closing
from typing import TYPE_CHECKING

import pytest

from fusee.base.errors import RunStoreDamaged
from fusee.base.format_levels import FormatLevel
from fusee.store.checkpoint.export import StoreBuilder, content_id, read_chunks
from fusee.store.deflate import deflate
from fusee.store.location import FileLocation, MemoryLocation
from fusee.store.rows import PAGE, read_journals
from fusee.store.validation import open_database
from sim.store.run_log import GROUP_ID, RunLog
from sim.store.store_checker import saved_bytes

if TYPE_CHECKING:
    from fusee.store.database import Database

LEVEL = int(FormatLevel.COMPRESSED_CHUNKS)
ORDER = b",".join(b'{"sku":"SKU-%06d","quantity":%d}' % (n, n) for n in range(30))


def add_run(log: RunLog, name: str, payloads: list[bytes], level: int = LEVEL) -> RunLog:
    log.format_level = level
    if not log.is_open(name):
        log.start(name)
    for payload in payloads:
        log.work(name, payload)
    log.seal()
    return log


@pytest.fixture
def store_of(tmp_path):
    """Opens a store, as a new process would, and applies the batches that it lacks."""
    with ExitStack() as stack:

        def store_of(log: RunLog, place=None) -> Database:
            database = open_database(place or FileLocation(tmp_path), GROUP_ID, base_op=0)
            stack.callback(database.close)
            database.apply(log.batches[database.state.applied_op :])
            return database

        yield store_of


def journals(database: Database) -> list[bytes]:
    return [turns for _, turns in read_journals(database.connection, PAGE, (0, 1000))]


def kept_share(database: Database) -> float:
    return 1 - saved_bytes(database.connection) / sum(map(len, journals(database)))


@pytest.mark.parametrize("steps", [10, 31, 32, 1100])
def test_a_compressed_store_has_the_content_and_the_export_of_a_plain_one(store_of, steps):
    log = add_run(RunLog(), "a", [ORDER] * steps)

    compressed, plain = store_of(log), store_of(log, MemoryLocation())

    assert kept_share(compressed) < 0.25
    assert kept_share(plain) == 1
    assert content_id(compressed.state) == content_id(plain.state)
    assert list(read_chunks(compressed.connection)) == list(read_chunks(plain.connection))


@pytest.mark.parametrize("level", [LEVEL - 1, LEVEL])
def test_a_store_that_is_built_from_a_checkpoint_follows_the_level(store_of, tmp_path, level):
    log = add_run(RunLog(), "long", [ORDER] * 1100, level)
    donor = store_of(add_run(log, "short", [ORDER] * 10, level))

    with closing(StoreBuilder(FileLocation(tmp_path, "built.db"))) as builder:
        for chunk in read_chunks(donor.connection):
            builder.add(chunk)
        built = builder.finish()

        assert journals(built) == journals(donor)
        assert (kept_share(built) < 1) is (level == LEVEL)


@pytest.mark.parametrize("level", [LEVEL - 1, LEVEL])
def test_a_reopened_store_finds_the_level_in_a_run_that_goes_on(store_of, level):
    log = add_run(RunLog(), "a", [ORDER] * 2, level)
    store_of(log).close()

    reopened = store_of(add_run(log, "a", [ORDER] * 10, level))

    assert (kept_share(reopened) < 1) is (level == LEVEL)


@pytest.mark.parametrize(
    "payloads", [[ORDER] * 2, [b"1"] * 500, [ORDER * 100]], ids=["few", "small", "large"]
)
def test_turns_that_are_not_worth_the_time_stay_plain(store_of, payloads):
    assert kept_share(store_of(add_run(RunLog(), "a", payloads))) == 1


def test_random_bytes_are_only_sampled_and_later_orders_are_compressed_again(store_of):
    noise = random.Random(1).randbytes
    log = add_run(RunLog(), "noise", [noise(1000) for _ in range(15)])
    for number in range(100):
        add_run(log, str(number), [ORDER] * 10)

    assert 0.1 < kept_share(store_of(log)) < 0.9


@pytest.mark.parametrize(
    "damage",
    [
        "UPDATE chunks SET data = CAST(substr(data, 2) AS BLOB)",
        "UPDATE chunks SET data = CAST(substr(data, 1, length(data) - 1) AS BLOB)",
        "UPDATE chunks SET data = x''",
        f"UPDATE chunks SET data = x'{zlib.compress(ORDER).hex()}'",
        "UPDATE chunks SET start = -start",
        "DELETE FROM chunks WHERE start = 0",
        "DELETE FROM chunks WHERE start > 0",
    ],
    ids=range(7),
)
def test_a_damaged_compressed_chunk_is_noticed(store_of, damage):
    database = store_of(add_run(RunLog(), "a", [ORDER] * 50))
    database.connection.execute(damage)

    with pytest.raises(RunStoreDamaged):
        journals(database)


def test_deflate_returns_a_shorter_stream_or_its_input():
    noise = random.Random(1).randbytes(300)

    for data in (b"", b"a", *(noise + bytes(count) for count in range(200))):
        stored = deflate(data)

        assert data == (zlib.decompress(stored) if len(stored) < len(data) else stored)


WAITING_THREAD = """
import sys, threading
from fusee.store.deflate import deflate

deflate(b"load the library")
sys.setswitchinterval(600)
may_run, order = threading.Event(), []
other = threading.Thread(target=lambda: (may_run.wait(), order.append("other")))
other.start()
may_run.set()
deflate(bytes(20_000_000))
order.append("deflate")
other.join()
print(*order)
"""


@pytest.mark.real
def test_deflate_lets_no_other_thread_take_the_gil():
    assert subprocess.check_output([sys.executable, "-c", WAITING_THREAD]) == b"deflate other\n"
