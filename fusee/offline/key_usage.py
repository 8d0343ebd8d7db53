"""Find out which encryption keys the runs of a directory need. This needs no key."""

from collections import Counter
lazy from pathlib import Path

import msgspec

from fusee.engine.encryption.stored_keys import key_ids_of
from fusee.engine.stored_calls import read_calls
from fusee.offline.runs import OfflineDirectory, OfflineRuns
from fusee.record.encryption.cipher import key_id_of


class KeyUsage(msgspec.Struct, frozen=True):
    """How many runs have data under one key. A `key_id` of None stands for unencrypted data."""

    key_id: str | None
    open: int
    closed: int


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
