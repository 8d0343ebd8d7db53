"""Check that all replicas hold the same log, and that it has every acknowledged order.

The logs are read by the recovery scan alone, without an engine or a replica.
"""

from __future__ import annotations

from contextlib import contextmanager
from itertools import zip_longest
from typing import TYPE_CHECKING

from examples.checkout.proofs import Proof
from fusee.io.disk.file_device import FileDevice
from fusee.io.disk.write_methods import candidate_methods
from fusee.io.wal.files import read_copies
from fusee.log import superblock as sb
from fusee.log.batch import DATA
from fusee.log.lookup import BatchReader
from fusee.log.recovery.replica_scan import ReplicaScan
from fusee.log.segment import segment_name
from sim.checkers.facts import Facts

if TYPE_CHECKING:
    from collections.abc import Generator, Mapping, Sequence
    from pathlib import Path
    from random import Random

    from cluster.local.load import Ledger
    from examples.checkout.proofs import Call
    from fusee.log.batch import Batch
    from fusee.log.content import FramePosition

Log = list["Batch | None"]
"""The batches in op order, with None for a damaged batch."""


def read_log(directory: Path) -> Log:
    """Read the log of a stopped replica without changing it."""
    with _scanned(directory) as (device, scan):
        log = scan.content.log
        lookup = BatchReader(device.read, {header.number: header for header in scan.headers}, log)
        return [lookup.batch(op) for op in range(1, log.head.op + 1)]


def places_of_batches(directory: Path) -> list[FramePosition]:
    """Return the positions of the intact batches in a stopped replica's segments."""
    with _scanned(directory) as (_, scan):
        log = scan.content.log
        places = [log.place_of(op) for op in range(1, log.head.op + 1)]
        return [place for place in places if place is not None]


def flip_bit(directory: Path, random: Random) -> str:
    """Flip one bit of a batch in a stopped replica's log, and say where."""
    place = random.choice(places_of_batches(directory))
    offset = place.offset + random.randrange(place.size_bytes)
    name = segment_name(place.segment)
    with (directory / name).open("r+b") as file:
        file.seek(offset)
        byte = file.read(1)[0] ^ 1 << random.randrange(8)
        file.seek(offset)
        file.write(bytes([byte]))
    return f"{name}, byte {offset}"


@contextmanager
def _scanned(directory: Path) -> Generator[tuple[FileDevice, ReplicaScan]]:
    device = FileDevice(directory, candidate_methods()[0], 0)
    try:
        superblock = sb.choose(read_copies(device)).superblock
        scan = ReplicaScan(device.read, device.files(), superblock)
        scan.run()
        yield device, scan
    finally:
        device.close()


def prove_logs(logs: Mapping[str, Log], ledger: Ledger, calls: Sequence[Call]) -> list[Proof]:
    """Compare the logs with each other, with the ledger and with the payment calls."""
    longest = max(logs.values(), key=len)
    facts = Facts()
    for batch in longest:
        if batch is not None and batch.kind == DATA:  # The other batches hold member tables.
            facts.add(batch)
    orders = [f"{order}/1" for order in sorted(ledger.acknowledged)]
    keys = sorted({call.key for call in calls})
    lost = [order for order in orders if order not in facts.started]
    unknown = [key for key in keys if key not in facts.scheduled]
    open_runs = sorted(facts.started.keys() - facts.closed.keys())
    return [
        Proof("all replicas have the same log", f"{len(longest):,} batches", differences(logs)),
        Proof("every acknowledged order is logged", f"{len(orders):,} orders", lost),
        Proof("every payment call is logged", f"{len(keys):,} keys", unknown),
        Proof("every logged run has finished", f"{len(facts.started):,} runs", open_runs),
        Proof("the log is consistent", f"{facts.record_count:,} records", facts.contradictions),
    ]


def differences(logs: Mapping[str, Log]) -> list[str]:
    """Report every op whose batch is not the same on all replicas."""
    found: list[str] = []
    for op, batches in enumerate(zip_longest(*logs.values()), start=1):
        hashes = [batch.hash.hex()[:8] if batch is not None else "nothing" for batch in batches]
        if len(set(hashes)) > 1:
            found.append(f"op {op}: {dict(zip(logs, hashes, strict=True))}")
    return found
