"""The run store: one SQLite database per replica, built from the committed batches of its log.

- Writing: `applier` schedules transactions, `database` runs them, and `rows` has the statements.
- Pacing: `write_back` writes pages to the disk before SQLite flushes them.
- Compressing: `compression` chooses the parts of journals that `deflate` compresses.
- Streams: `items` writes and reads their items.
- Deriving: `derived` keeps the tables that replicas do not compare: `summaries` and `rollups`.
- Reading: `reader` serves the engine's look-ups, and `search` serves lists and counts.
- Opening: `location` makes connections, and `validation` decides whether a database is usable.
- Integrity: `scrubber` and `index_check` look for damage, and `failures` classifies errors.
- Shrinking: `compaction` rewrites the file without its free part.
- Copying: `checkpoint` moves a store between replicas, and `read_only_copy` serves offline tools.

The rules are in docs/internals/store.md.
"""
