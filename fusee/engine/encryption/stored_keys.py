"""Find out with which keys stored runs are encrypted. This needs no key."""

from collections.abc import Iterator, Sequence
from itertools import chain, islice

from fusee.engine.runs.run_state import FinishedRun, RunState, encoded_turns
from fusee.record.encryption.cipher import key_id_of
from fusee.record.encryption.turns import encrypted_in, has_data
from fusee.record.group import decode_journal, decode_records, encode_journal, split_journal
lazy from fusee.engine.runs.run_table import RunTable

_RUNS_IN_MEMORY_MAX = 1_000
_PAGE_RUNS = 32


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


def newest_key_id(table: RunTable) -> str:
    """Return the key of the newest ciphertext in a bounded sample of recent runs; "" without one.

    Raises `RunStoreDamaged`.
    """
    found = [
        _last_ciphertext(encoded_turns(run))
        for run in islice(table.in_memory(), _RUNS_IN_MEMORY_MAX)
    ]
    # Deleted and hidden runs have numbers too, so look further back until there is a ciphertext.
    after, distance = table.index.last_number, _PAGE_RUNS
    while after > 0:
        after, distance = max(0, after - distance), 2 * distance
        page = table.index.page(after, _PAGE_RUNS)
        stored = [_last_ciphertext(split_journal(run.journal)) for _, run in page]
        if any(key_id for _, key_id in stored):
            return max(found + stored)[1]
    return max(found, default=(0, ""))[1]


def _last_ciphertext(turns: Sequence[bytes | memoryview]) -> tuple[int, str]:
    """Return the time and the key of a run's last encrypted turn, or (0, "")."""
    for turn in reversed(turns):
        records = decode_records(turn)
        if (encrypted := encrypted_in(records)) is not None:
            at_us = max(getattr(record, "at_us", 0) for record in records)
            return at_us, key_id_of(encrypted.ciphertext)
    return 0, ""
