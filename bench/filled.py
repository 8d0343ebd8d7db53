"""Build a directory with very many runs in a minute, by copying a few real ones.

An engine parks and finishes a few runs. Its store is then exported as chunks and rebuilt, as from a
checkpoint, with many copies of each run under other IDs. The log is unchanged, so an engine opens
the directory as usual.

    python -m bench.filled DIR PARKED FINISHED
"""

from __future__ import annotations

import asyncio
import sys
from itertools import islice
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec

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
    runs: dict[str, list[Journaled]] = {"waits": [], "ends": []}
    for chunk in chunks:
        for run in chunk.runs:
            runs[run[0].workflow].append(run)
    return state, runs


def copies(
    runs: dict[str, list[Journaled]], counts: dict[str, int], started_us: int
) -> Iterator[Journaled]:
    """Yield so many runs of each workflow, by turns as long as there are both."""
    number = 0
    for nth in range(max(counts.values())):
        for kind in (kind for kind, count in counts.items() if nth < count):
            row, start, journal = runs[kind][nth % CUSTOMERS]
            number += 1
            copy = msgspec.structs.replace(
                row,
                number=number,
                id=id_of(kind, nth),
                shard=shard_of(id_of(kind, nth), SHARD_COUNT),
                started_us=started_us,
            )
            yield copy, start, journal


def fill(directory: Path, parked: int, finished: int) -> None:
    """Make a directory whose engine has so many runs; `CUSTOMERS` of each at least."""
    counts = {"waits": parked, "ends": finished}
    assert min(counts.values()) >= CUSTOMERS, "the runs that are copied stay"
    asyncio.run(run_some(directory))
    state, runs = read(directory)
    builder = StoreBuilder(FileLocation(directory, "filled.db"))
    state = msgspec.structs.replace(state, last_number=parked + finished)
    builder.add(msgspec.msgpack.encode(StoreChunk(state)))
    copied = copies(runs, counts, state.last_started_us)
    while chunk := list(islice(copied, CHUNK_RUNS)):
        builder.add(msgspec.msgpack.encode(StoreChunk(runs=chunk)))
    builder.finish().close()
    (directory / "filled.db").replace(directory / FILE)


if __name__ == "__main__":
    fill(Path(sys.argv[1]), int(sys.argv[2]), int(sys.argv[3]))
