DESCRIPTION = (
    "The log begins at a checkpoint in one write, and its store is named in the next (C-3)."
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
