"""Bring a run store up to the end of its log, without an engine."""

import sqlite3
from collections.abc import Iterable

from fusee.base.errors import DirectoryRefused, RunStoreDamaged
from fusee.base.limits import STORE_TRANSACTION_BYTES
from fusee.store.validation import doubt
lazy from fusee.log.batch import Batch
lazy from fusee.log.superblock import BatchId
lazy from fusee.store.database import Database


def apply_missing_batches(database: Database, begin: BatchId, batches: Iterable[Batch]) -> None:
    """Apply the batches that a store lacks. `batches` is the whole log after `begin`.

    Raises `DirectoryRefused` if the store and the log do not belong together (RS-6), and whatever
    `batches` raises.
    """
    state = database.state
    known = {begin.op: begin.hash}
    lacking: list[Batch] = []
    size_bytes = 0
    try:
        for batch in batches:
            if batch.op == state.applied_op:
                known[batch.op] = batch.hash
            if batch.op <= state.applied_op:
                continue
            lacking.append(batch)
            size_bytes += len(batch.data)
            if size_bytes >= STORE_TRANSACTION_BYTES:
                database.apply(lacking)
                lacking, size_bytes = [], 0
        if why_not := doubt(state, known.get(state.applied_op)):
            raise RunStoreDamaged(why_not)
        database.apply(lacking)
    except sqlite3.OperationalError as error:
        raise DirectoryRefused(
            f"the run store cannot be brought up to date: {error}. Check the free space on its"
            " disk and in TMPDIR, then try again"
        ) from error
    except (RunStoreDamaged, sqlite3.DatabaseError) as error:
        raise DirectoryRefused(
            f"the run store cannot be used with the log in its directory: {error}. In a group, use"
            " another replica's directory. If there is none, restore both from the same backup"
        ) from error
