"""Viewstamped Replication: the protocol that keeps the logs of a group's replicas identical.

The primary of a view appends batches to the log and sends them to the backups. A batch is committed
once a quorum holds it durably. When the primary fails, the backups run a view change.

The package does no I/O and reads no clock. A driver passes each input and the current time to a
`Replica` and gets back a `Ready`: the messages to send and the disk operations ("duties") to run.
Start reading at `fusee.vr.replica`, `fusee.vr.state` and `fusee.vr.normal`.

Terms used throughout:

- op: the sequence number of a batch. A batch's identity is its op and its hash.
- head: the last batch of a log. Tail: the recent part of the log, which is kept in memory.
- decided: another word for committed, used in identifiers.
- log view: the last view whose log this replica has installed.
- vouch: the head of the log with which the log view began.
- slot: a replica's index in the member table. Incarnation: the random ID of its directory.
- non-voter: a replica without a vote, either a learner or a replaced member.
- report: a DoViewChange message. Nack: proof that a replica never acknowledged an op.
- bracket: the frames that atomically replace the end of a log on disk (`fusee.log.bracket`).
- mark: a batch at which every run store makes a checkpoint.
- right to act: the period after a quorum's answer in which the primary may start steps.

docs/internals/replication.md describes the protocol and defines the rule ids, such as N-2.
"""
