"""The head is seldom written, and readers and later writers find the segments after it."""

from __future__ import annotations

import shutil
import threading
from collections import Counter
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from fusee.archive.archiver import HEAD_LAG_S_MAX, IDLE_ROUND_S, ArchivePolicy, Archiver, EngineView
from fusee.archive.buffer import BatchBuffer
from fusee.archive.client_settings import StoreAddress
from fusee.base.measurements import ArchiveMeasurements
from fusee.io.host.pacer import NoPacer
from tests.archive.helpers import archive_at, archived, document, fusee, open_engine, runs_in
from tests.archive.shop import order
from tests.support.aio import in_loop
from tests.support.waiting import wait_until


async def archive_orders(engine, names):
    ops = []
    for name in names:
        await engine.run(order, name, 1)
        ops.append(await archived(engine))
    return ops


@pytest.fixture
def ops(url):
    """The op of each of three runs. The backup is left as by a kill: its head names no segment."""

    @in_loop
    async def run():
        async with open_engine("data", url) as engine:
            await archived(engine)
            head = archive_at(url).read_head()
            ops.extend(await archive_orders(engine, "abc"))
        assert archive_at(url).read_head().end.op >= ops[-1]
        archive_at(url).update_head(lambda _: head)

    ops = []
    run()
    return ops


def test_a_restore_includes_the_segments_after_the_head(url, ops):
    assert document("backup", "status", "--url", url)["archived_op"] >= ops[-1]
    document("backup", "restore", "newest", "--url", url)
    document("backup", "restore", "earlier", "--url", url, "--to-op", ops[1])

    assert runs_in(Path("newest")) == dict.fromkeys("abc", True)
    assert runs_in(Path("earlier")) == dict.fromkeys("ab", True)


@pytest.mark.parametrize(("index", "content"), [(-1, b"cut"), (-2, b"cut"), (-2, None)])
def test_damage_after_the_head_is_named_and_stops_no_earlier_restore(url, ops, index, content):
    path = sorted(url.glob("*/log/*"))[index]
    path.unlink() if content is None else path.write_bytes(content)

    refused = fusee("backup", "restore", "new", "--url", url)
    earlier = fusee("backup", "restore", "new", "--url", url, "--to-op", ops[0])

    assert (refused.exit_code, str(path) in refused.stderr) == (1, True)
    assert (earlier.exit_code, f"incomplete: {path}" in earlier.stderr) == (0, True)


class Writer:
    """An archiver that gets the batches of an earlier backup one by one, on a manual clock."""

    def __init__(self, url, level):
        self.archive = archive = archive_at(url)
        head = archive.require_head()
        start = head.bases[0].at
        log = archive.read_log(1, head.segment, start, head.end)
        self.batches = [batch for _, batches in log for batch in batches]
        shutil.rmtree(next(url.glob("*/log")))
        archive.update_head(lambda stored: replace(stored, format_level=level))
        self.view, self.now_s = EngineView(True, start.op, level, 0), 0.0
        self.buffer = BatchBuffer(start.op)
        clock = SimpleNamespace(monotonic_ns=lambda: self.now_s * 1e9)
        self.archiver = Archiver(
            StoreAddress(str(url)),
            head.group_id,
            ArchivePolicy(0.01, 1e6, 1e6),
            self,
            self.buffer,
            SimpleNamespace(op=0),
            ArchiveMeasurements(),
            SimpleNamespace(clock=clock, start_long_job=start_thread, pacer=NoPacer()),
        )

    def __enter__(self):
        self.archiver.start()
        return self

    def __exit__(self, *error):
        self.archiver.abort()
        self.archiver.has_ended.wait()

    def request_batches(self):
        pass

    def upload_next(self):
        batch = self.batches.pop(0)
        self.view = self.view._replace(committed_op=batch.op)
        self.buffer.add([batch])
        wait_until(lambda: self.archiver.head and self.archiver.head.end.op == batch.op)
        return batch.op

    def stored_op(self):
        return self.archive.read_head().end.op


def start_thread(job, name):
    threading.Thread(target=job, name=name).start()


def test_the_head_follows_the_segments_within_its_bound(url, ops):
    with Writer(url, 5) as writer:
        first = writer.upload_next()
        wait_until(lambda: writer.stored_op() == first)
        writer.upload_next()  # The round that stored the head must read the clock before it moves.
        writer.now_s += HEAD_LAG_S_MAX - 1
        _, last = writer.upload_next(), writer.upload_next()
        assert writer.stored_op() == first

        writer.now_s += IDLE_ROUND_S
        wait_until(lambda: writer.stored_op() == last)


def test_below_level_5_the_head_names_each_segment_at_once(url, ops):
    with Writer(url, 4) as writer:
        for _ in range(3):
            assert writer.upload_next() == writer.stored_op()


@pytest.mark.parametrize("level", [4, 5])
def test_a_writer_adopts_a_segment_that_another_one_has_just_written(url, ops, level):
    with Writer(url, level) as writer:
        writer.upload_next()
        assert writer.archive.write_segment(2, writer.batches[:1])
        _, last = writer.upload_next(), writer.upload_next()

    assert (writer.archiver.error[0], len([*url.glob("*/log/*")])) == ("", 3)
    assert document("backup", "restore", "new", "--url", url)["op"] == last


@in_loop
async def test_a_segment_costs_one_request(server, credentials):
    settings = {"endpoint": server.endpoint, "credentials_file": credentials}
    async with open_engine("data", "s3://bucket", **settings) as engine:
        await archived(engine)
        await archive_orders(engine, "a")
        server.requests.clear()
        await archive_orders(engine, "bcdefghi")
        paths = [(one.method, one.path) for one in server.requests]

    heads = Counter(method for method, path in paths if path.endswith("/head"))
    assert sum(method == "PUT" and "/log/" in path for method, path in paths) >= 8
    assert heads["PUT"] == 0
    assert heads["GET"] <= 1
