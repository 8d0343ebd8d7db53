"""Open write-ahead logs, for a standalone engine and for a replica.

`fusee.log` defines the format and the recovery rules. This package applies them to a device.

- Standalone engine: `standalone` opens and writes the log.
- Replica: `replica_open` recovers the log, with `rebuild` after severe damage, and `replica` writes
  it. The batch of a Prepare reaches the disk there.
- Both: `log_base` has the shared state, `files` the crash-safe file operations, and `maintenance`
  preallocates segments and checks free space.
- Creating a group: `reservation` and `bootstrap`.
- Offline tools: `read_only` reads a closed log, and `clone` writes it under a new identity.
"""
