"""Find out which encryption keys the runs of a directory need. This needs no key."""

from __future__ import annotations

from collections import Counter
from itertools import chain
from typing import TYPE_CHECKING

import msgspec

from fusee.engine.run_state import FinishedRun
from fusee.engine.stored_calls import read_calls
from fusee.offline.runs import OfflineDirectory, OfflineRuns
from fusee.record.encryption.cipher import key_id_of
from fusee.record.encryption.turns import encrypted_in, has_data
from fusee.record.group import decode_journal, decode_records, encode_journal

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from fusee.engine.run_state import RunState
    from fusee.engine.run_table import RunTable


class KeyUsage(msgspec.Struct, frozen=True):
    """How many runs have data under one key. A `key_id` of None stands for unencrypted data."""

    key_id: str | None
    open: int
    closed: int


def item_groups(table: RunTable, workflow_id: str, ordinal: int) -> Iterator[bytes]:
    """Yield the records of each group of items that the table's store has for a run."""
    if (items := table.index.items) is not None:
        yield from (group for _, group in items.groups(workflow_id, ordinal, 0))


def key_ids_of(table: RunTable, run: RunState | FinishedRun) -> set[str | None]:
    """Return the IDs of the keys that a run's data needs, and None if it has unencrypted data."""
    journal = run.journal if isinstance(run, FinishedRun) else encode_journal(run.groups)
    found: set[str | None] = set()
    items = map(decode_records, item_groups(table, run.workflow_id, run.ordinal))
    for turn in chain(decode_journal(journal), items):
        if (encrypted := encrypted_in(turn)) is not None:
            found.add(key_id_of(encrypted.ciphertext))
        elif has_data(turn):
            found.add(None)
    return found


def read_key_usage(directory: Path) -> list[KeyUsage]:
    """Count the runs of a directory by key. Raises the errors of `OfflineDirectory.ask`.

    A stored call counts as an open run while it waits, and as a closed one if it was refused.
    """

    def count(found: OfflineRuns) -> Counter[tuple[str | None, bool]]:
        table = found.table
        runs = Counter(
            (key_id, run.closed_status is None)
            for run in table.all()
            for key_id in key_ids_of(table, run)
        )
        return runs + Counter(
            (key_id_of(call.call) if call.is_encrypted else None, not is_refused)
            for is_refused in (False, True)
            for _, call in read_calls(table, is_refused=is_refused)
        )

    counts = OfflineDirectory(directory).ask(count)
    key_ids = sorted({key_id for key_id, _ in counts}, key=lambda key_id: key_id or "")
    return [KeyUsage(key_id, counts[key_id, True], counts[key_id, False]) for key_id in key_ids]
