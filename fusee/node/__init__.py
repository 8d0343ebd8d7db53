"""Drivers that connect the engine to the replication protocol, the log and the network.

The engine appends records to a `fusee.engine.commit_log.CommitLog`, which has two implementations:

- Standalone: `local_node.LocalNode` writes batches from the application's loop, to a file log or a
  `memory_log`.
- Replicated: `replicated_commit_log.ReplicatedCommitLog` passes the records to the node's thread
  (`node_thread`) and gets snapshots back (`channel`). On that thread, `group_node.GroupNode` feeds
  each input to the `fusee.vr` replica and carries out the resulting sends and writes.

The other modules serve `GroupNode` and its thread: timing (`alarm`, `lag`, `group_clock`), the disk
(`replica_log_driver`, `log_maintenance`, `batch_cache`, `checkpoint_worker`), handovers
(`handover_policy`, `quiescence`), connections (`addresses`, `stalled_connections`) and operators
(`status`, `change_reporter`, `history_file`, `admin`).

A "reign" is the period in which this process is the primary of one view. A "ticket" numbers an
append within a reign. In identifiers, "decided" means committed. `fusee.vr` defines the protocol's
terms, and docs/internals/node.md the rule ids, such as GN-3.
"""
