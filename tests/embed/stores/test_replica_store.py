"""Which run store a replica has, and how it gets another one, on real files."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
from msgspec.structs import replace

from fusee.base.errors import DirectoryRefused, EngineError, RunStoreDamaged
from fusee.client.search import SearchService
from fusee.engine.reports.list_types import ListRequest
from fusee.io.host.environment import run_inline
from fusee.log.superblock import Checkpoint, LogBase, Member, Superblock
from fusee.runtime.backends.replica_store import ReplicaStore
from fusee.store.checkpoint.export import checkpoint_at
from fusee.store.location import file_of
from fusee.store.stores import StoreFiles
from fusee.store.validation import open_database
from sim.harness.engine_group import Group, InMemoryReplica
from sim.store.run_log import GROUP_ID, RunLog
from tests.embed.stores.test_damaged_stores import garble_index
from tests.engine.test_roles import core_of
from tests.support.aio import in_loop

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from fusee.engine.projection.fold import StoreState

SUPERBLOCK = Superblock(GROUP_ID, bytes(16), LogBase(1, 0))


def now(call: Callable[[], None]) -> None:
    call()


def built(files: StoreFiles, log: RunLog) -> int:
    """Make a store that ends with the next batch of a log; return its op."""
    log.start(f"{len(log.batches)}")
    log.seal()
    database = open_database(files.place(len(log.batches)), GROUP_ID, base_op=0)
    database.apply(log.batches, is_savepoint=True)
    database.close()
    return len(log.batches)


def open_state(files: StoreFiles, op: int) -> StoreState:
    database = open_database(files.place(op), GROUP_ID, base_op=op)
    database.close()
    return database.state


def test_the_next_store_is_left_alone_while_the_one_before_it_is_taken(tmp_path: Path) -> None:
    files, log = StoreFiles(tmp_path), RunLog()
    store = ReplicaStore(files, SUPERBLOCK, now)
    store.open().close()
    taken = [built(files, log), built(files, log)]
    on_its_way = built(files, log)
    for op in taken:
        store.transfer.install(checkpoint_at(open_state(files, op)))

    assert store.has_new
    stored = store.exchange()

    assert not store.has_new
    assert stored.index.applied_op == taken[-1]
    stored.close()
    left = {path.name for path in tmp_path.iterdir()}
    assert left == {file_of(taken[-1]), file_of(on_its_way)}


def test_damage_that_is_met_is_told_once_and_leaves_with_its_store(tmp_path: Path) -> None:
    files, log = StoreFiles(tmp_path), RunLog()
    taken = built(files, log)
    files.place(taken).connect().execute("UPDATE runs SET status = 2")
    store, damaged = of_three(files, taken)
    stored = store.open()

    for _ in range(2):
        with pytest.raises(RunStoreDamaged):
            stored.index.find("0")
    assert damaged == [taken]

    stored.close()
    another = built(files, log)
    store.transfer.install(checkpoint_at(open_state(files, another)))
    store.exchange().close()
    assert damaged == [taken]
    assert {path.name for path in tmp_path.iterdir()} == {file_of(another)}


def of_three(files: StoreFiles, store_op: int) -> tuple[ReplicaStore, list[int]]:
    """Return the store of a replica that has others, and which stores it says are damaged."""
    members = tuple(Member(slot, "", "", bytes([slot]) * 16) for slot in range(3))
    damaged: list[int] = []
    store = ReplicaStore(files, replace(SUPERBLOCK, members=members, store_op=store_op), now)
    store.on_damaged = damaged.append
    return store, damaged


@pytest.mark.parametrize("has_grown", [False, True])
def test_who_began_alone_asks_for_another_store_once_there_are_others(
    tmp_path: Path, has_grown: bool
) -> None:
    damaged: list[int] = []
    store = ReplicaStore(StoreFiles(tmp_path), SUPERBLOCK, now)
    store.on_damaged = damaged.append
    stored = store.open()
    store.has_others = lambda: has_grown

    stored.index.note(RunStoreDamaged("a row is damaged"))

    assert damaged == ([0] if has_grown else [])
    stored.close()


def test_a_store_that_is_outvoted_is_going_as_a_damaged_one_is(tmp_path: Path) -> None:
    store, damaged = of_three(StoreFiles(tmp_path), 0)
    stored = store.open()

    store.transfer.mark_damaged(Checkpoint())
    assert store.is_going()
    stored.index.note(RunStoreDamaged("and it is damaged"))

    assert damaged == [0]
    stored.close()


@pytest.mark.parametrize("is_replaced", [False, True])
def test_damage_that_is_met_for_another_replica_ruins_that_store_and_no_later_one(
    tmp_path: Path, is_replaced: bool
) -> None:
    files, log = StoreFiles(tmp_path), RunLog()
    taken = built(files, log)
    store, damaged = of_three(files, taken)
    stored = store.open()
    stored.database.connection.execute("UPDATE runs SET status = 2")
    assert store.transfer.export_chunks(Checkpoint()) is None
    checkpoint = store.reach_mark(taken, stored.database.state)
    stored.close()
    if is_replaced:
        store.transfer.install(checkpoint_at(open_state(files, built(files, log))))
        store.exchange().close()

    assert store.transfer.export_chunks(checkpoint) is None

    assert damaged == ([] if is_replaced else [taken])
    assert len(list(tmp_path.glob("*-damaged"))) == len(damaged)


def test_what_the_last_transaction_of_a_store_meets_is_no_news_of_the_next(tmp_path: Path) -> None:
    files, log = StoreFiles(tmp_path), RunLog()
    store, damaged = of_three(files, built(files, log))
    old = store.open()
    store.transfer.install(checkpoint_at(open_state(files, built(files, log))))
    store.exchange().close()
    assert store.transfer.export_chunks(Checkpoint()) is None

    store.reach_mark(old.store_op, old.database.state)
    old.index.note(RunStoreDamaged("a row is damaged"))

    assert store.transfer.is_wanted
    assert damaged == list(tmp_path.glob("*-damaged")) == []
    old.close()


class AllApplied:
    def when_applied(self, op: int, then: Callable[[BaseException | None], object]) -> None:
        then(None)


@in_loop
async def test_damage_that_only_lists_meet_is_told_as_well(tmp_path: Path) -> None:
    log = RunLog()
    log.start("a")
    log.seal()
    files = StoreFiles(tmp_path)
    database = open_database(files.place(0), GROUP_ID, base_op=0)
    database.apply(log.batches, is_savepoint=True)
    database.close()
    garble_index(tmp_path, "runs_by_workflow")
    store, damaged = of_three(files, 0)
    stored = store.open()
    core = core_of(InMemoryReplica(Group(), 0))
    search = SearchService(core, AllApplied(), stored, lambda: None, run_inline, now, code=())

    with pytest.raises(EngineError, match="malformed"):
        await search.count(ListRequest("workflow = 'w'"))

    assert damaged == [0]
    search.close()
    stored.close()


def test_a_store_that_was_taken_and_is_lost_is_not_built_of_a_log_with_gaps(
    tmp_path: Path,
) -> None:
    taken = Superblock(GROUP_ID, bytes(16), LogBase(1, 0), store_op=7)
    with pytest.raises(DirectoryRefused, match="run `fusee cluster replace`"):
        ReplicaStore(StoreFiles(tmp_path), taken, now).open()
