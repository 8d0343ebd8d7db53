"""The write-ahead log: its on-disk format, and the rules for writing and recovering it.

The package does no I/O of its own. It turns bytes into decisions, and `fusee.io` carries them out
through a `fusee.log.device.Device`.

The format, from the outside in:

- `fusee.log.superblock`: the replica's identity, its views, and where its log starts.
- `fusee.log.segment`: the preallocated files that hold the log.
- `fusee.log.frame`: one batch or control record on one disk, with a local header (envelope).
- `fusee.log.tags`: a tag in every 512-byte unit, which tells torn writes from damage.
- `fusee.log.batch`: the unit of replication, with the same bytes on every replica.

`fusee.log.recovery.standalone_scan` recovers the log of a standalone engine, and
`fusee.log.recovery.replica_scan` that of a replica in a group.

Terms used throughout:

- boot: one opening of the directory. local_seq: a frame's sequence number on this disk.
- torn: partly written, and so never acknowledged. Damaged: fully written, and corrupted later.
- witness: a later frame that proves that an earlier batch was durable.
- seal: a frame without a batch, written only to be a witness.
- uncertain (in doubt): of an op that this disk may or may not have held.
- bracket: the frames that atomically replace the end of a replica's log in a view change.
- vouch: the head of the log with which the replica's last installed view began.

docs/internals/log.md specifies the format and defines the rule ids, such as S-9.
"""
