DESCRIPTION = (
    "One superblock write starts the log at a checkpoint, and only the next names its store (C-3)."
)
MODULE = "fusee.io.wal.replica"
FRAGMENT = """\
            checkpoint=checkpoint,
            store_op=checkpoint.op,
            ts_us=max(before.ts_us, checkpoint.ts_us),
        )
        yield from self._save(superblock)
"""
INSTEAD = """\
            ts_us=max(before.ts_us, checkpoint.ts_us),
        )
        yield from self._save(superblock)
        named = {"checkpoint": checkpoint, "store_op": checkpoint.op}
        yield from self._save(msgspec.structs.replace(superblock, **named))
"""
LEVEL = "group"
SCENARIO = "a_store_and_its_log_change_together"
FAILURE = (
    "State and position are saved separately. After a crash in between, a batch is applied twice."
)
