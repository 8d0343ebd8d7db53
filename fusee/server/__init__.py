"""Server mode: one process holds the log and the run store, and leases shards to workers.

    listener ── coordinator ─┬─ leases ── placement ── census
                             ├─ shared_log     checks, appends and folds the workers' groups
                             ├─ lookups        answers from the run table and the run store
                             └─ routing        takes each call to the owner of its shard

`backend` puts these on top of a standalone or replicated backend, and `server` opens the whole. The
rules are in docs/internals/server.md, and the messages in docs/internals/worker-protocol.md.
"""

from fusee.server.server import Server

__all__ = ["Server"]
