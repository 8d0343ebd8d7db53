"""The primary writes a mark each time the log has grown by the configured amount."""

from __future__ import annotations

import asyncio
from typing import Any, cast

from fusee.base.errors import RunStoreDamaged
from fusee.engine.projection.retention import Expired
from fusee.runtime.store_sync.marks import MarkScheduler
from fusee.testing.world.host_loop import HostLoop
from fusee.testing.world.scheduler import Scheduler
from tests.support.aio import in_loop


class Node:
    """Counts the marks that were wanted."""

    stopped = None

    def __init__(self) -> None:
        self.leads = True
        self.marks = 0

    def mark(self, content) -> bool:
        self.marks += self.leads
        return self.leads


class NothingOver:
    """A store without closed runs."""

    def first_expiry_us(self) -> None:
        return None


class NoJump:
    def expired(self) -> Expired:
        return Expired(1)


def marking(node: Node) -> MarkScheduler:
    loop = asyncio.get_running_loop()
    return MarkScheduler(
        cast("Any", node), cast("Any", NothingOver()), cast("Any", NoJump()), loop, mark_bytes=100
    )


@in_loop
async def test_a_mark_is_wanted_once_and_again_behind_it_however_fast_the_log_grows() -> None:
    node = Node()
    marks = marking(node)
    seen: list[int] = []
    for fed_bytes, marked_bytes in (
        (99, 0),
        (100, 0),
        (250, 0),
        (360, 255),
        (400, 255),
        (600, 410),
    ):
        marks.on_store_changed(fed_bytes, marked_bytes)
        seen.append(node.marks)

    assert seen == [0, 1, 1, 2, 2, 3]


@in_loop
async def test_who_follows_wants_a_mark_when_it_leads() -> None:
    node = Node()
    node.leads = False
    marks = marking(node)
    marks.on_store_changed(100, 0)
    node.leads = True
    marks.on_store_changed(120, 0)

    assert node.marks == 1


class Unreadable:
    """A store on a disk that fails."""

    def first_expiry_us(self) -> None:
        raise RunStoreDamaged("the run store cannot be read: disk I/O error")


def test_a_store_that_cannot_be_read_is_told_of_once_and_asked_again(caplog) -> None:
    scheduler, raised = Scheduler(None), []
    loop = HostLoop(scheduler, raised.append, lambda: None)
    marks = MarkScheduler(
        cast("Any", Node()), cast("Any", Unreadable()), cast("Any", NoJump()), loop, None
    )

    assert all(scheduler.run_next() for _ in range(10))

    assert raised == []
    assert [record.levelname for record in caplog.records] == ["ERROR"]
    marks.close()
