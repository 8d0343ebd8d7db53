"""Build a directory with very many runs in a minute, by copying a few real ones.

An engine parks and finishes a few runs. Its store is then exported as chunks and rebuilt, as from a
checkpoint, with many copies of each run under other IDs. The log is unchanged, so an engine opens
the directory as usual.

    python -m bench.harness.filled DIR PARKED FINISHED
"""

from __future__ import annotations

import asyncio
import sys
from itertools import islice
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec
from msgspec.structs import replace

from bench.parked import id_of, impatient, until_parked, waits
from fusee import Context, SearchKey, WorkflowFailed, workflow
from fusee.base.checksum import shard_of
from fusee.base.limits import SHARD_COUNT
from fusee.store.checkpoint.export import StoreBuilder, StoreChunk, read_chunks
from fusee.store.location import FILE, FileLocation

if TYPE_CHECKING:
    from collections.abc import Iterator

    from fusee.engine.projection.fold import RunRow, StoreState

CUSTOMERS = 100
"""So many runs of each workflow are real; those that end have a customer each."""
CHUNK_RUNS = 4_000

customer = SearchKey[str]("Customer")

Journaled = tuple["RunRow", int, bytes]
"""A run as chunks have it."""


@workflow
async def ends(ctx: Context, fails: bool) -> None:
    if fails:
        raise ValueError("one in a hundred")


WORKFLOWS = [waits, ends]


async def run_some(directory: Path) -> None:
    """Let an engine make the runs that are copied."""
    async with impatient(directory, WORKFLOWS) as engine:
        for number in range(CUSTOMERS):
            await engine.start(waits, id_of("waits", number))
            found_by = engine.options(search=[customer.set(f"c-{number}")])
            try:
                await found_by.run(ends, id_of("ends", number), number == 0)
            except WorkflowFailed:
                assert number == 0
        await until_parked(engine)


def read(directory: Path) -> tuple[StoreState, dict[str, list[Journaled]]]:
    """Return where the store is, and its runs by workflow."""
    connection = FileLocation(directory).connect()
    connection.execute("BEGIN")
    chunks = [msgspec.msgpack.decode(data, type=StoreChunk) for data in read_chunks(connection)]
    connection.close()
    state = chunks[0].state
    assert state is not None
    runs: dict[str, list[Journaled]] = {}
    for chunk in chunks:
        for run in chunk.runs:
            runs.setdefault(run[0].workflow, []).append(run)
    return state, runs


def copy_of(run: Journaled, workflow_id: str, number: int, started_us: int) -> Journaled:
    """Return a run under another ID."""
    row, start, journal = run
    shard = shard_of(workflow_id, SHARD_COUNT)
    copy = replace(row, number=number, id=workflow_id, shard=shard, started_us=started_us)
    return copy, start, journal


def copies(
    runs: dict[str, list[Journaled]], counts: dict[str, int], started_us: int
) -> Iterator[Journaled]:
    """Yield so many runs of each workflow, by turns as long as there are both."""
    number = 0
    for nth in range(max(counts.values())):
        for kind in (kind for kind, count in counts.items() if nth < count):
            number += 1
            yield copy_of(runs[kind][nth % CUSTOMERS], id_of(kind, nth), number, started_us)


def rebuild(directory: Path, state: StoreState, runs: Iterator[Journaled], last: int) -> None:
    """Replace the store of a directory with one of these runs, whose last has the number `last`."""
    builder = StoreBuilder(FileLocation(directory, "filled.db"))
    builder.add(msgspec.msgpack.encode(StoreChunk(replace(state, last_number=last))))
    while chunk := list(islice(runs, CHUNK_RUNS)):
        builder.add(msgspec.msgpack.encode(StoreChunk(runs=chunk)))
    builder.finish().close()
    (directory / "filled.db").replace(directory / FILE)


def fill(directory: Path, parked: int, finished: int) -> None:
    """Make a directory whose engine has so many runs; `CUSTOMERS` of each at least."""
    counts = {"waits": parked, "ends": finished}
    assert min(counts.values()) >= CUSTOMERS, "the runs that are copied stay"
    asyncio.run(run_some(directory))
    state, runs = read(directory)
    rebuild(directory, state, copies(runs, counts, state.last_started_us), parked + finished)


if __name__ == "__main__":
    fill(Path(sys.argv[1]), int(sys.argv[2]), int(sys.argv[3]))
