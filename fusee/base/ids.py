"""Distinct types for numbers that must not be mixed up.

docs/internals/words.md defines the terms.
"""

from typing import NewType

OpNumber = NewType("OpNumber", int)
"""A batch's number in the log: consecutive from 1 across views and epochs. 0 means none."""

View = NewType("View", int)
"""The number of one primary's term. It is never reset or reused."""

Epoch = NewType("Epoch", int)
"""The number of a group's configuration. Every committed reconfiguration increments it."""

Ticket = NewType("Ticket", int)
"""The number of an appended record group: consecutive from 1 within a reign. 0 means none."""

Reign = NewType("Reign", int)
"""The period in which this process is the primary of one view, named by that view's number."""

Ordinal = NewType("Ordinal", int)
"""A run's number among all runs of its workflow ID. It starts at 1 and is never reused."""

ShardId = NewType("ShardId", int)
"""Number of a shard, 0 up to the shard count kept in the superblock."""

BatchHash = NewType("BatchHash", bytes)
"""The BLAKE2b-128 of a batch. With the op number, it identifies the batch on every replica."""
