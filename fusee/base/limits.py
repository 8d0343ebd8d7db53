"""Every bound of the system, in one place, with the relations between them asserted.

A queue, frame, payload or retry without a bound here is a latency bug with a date.
"""

from __future__ import annotations

KIB = 1024
MIB = 1024 * KIB

# The log
UNIT_SIZE = 512
BLOCK_SIZE = 4 * KIB
SEGMENT_SIZE_FIRST = 4 * MIB
SEGMENT_SIZE = 64 * MIB
LOG_KEPT_BYTES = 512 * MIB
STORAGE_RESERVE_BYTES = 2 * SEGMENT_SIZE + 64 * MIB
"""With less free space than this new work is refused, so that runs in progress can finish."""
BATCH_CLOSE_BYTES = 1 * MIB
"""A batch is closed before it would grow past this; one larger group is alone in its batch."""
GROUP_BYTES_MAX = 6 * MIB
"""Largest atomic group: one payload of the largest size, and what the engine adds to it."""
FRAME_BYTES_MAX = 8 * MIB
SHARD_COUNT = 64
WRITES_IN_FLIGHT_MAX = 2
BRACKET_WRITE_BYTES = 1 * MIB
"""Frames of one bracket are written together up to this size."""

# The undecided window
WINDOW_BATCHES_MAX = 64
WINDOW_BYTES_MAX = 16 * MIB
STOP_STEPS_BYTES = 32 * MIB
WEIGHED_BYTES_MIN = 16 * KIB
"""From this size on a group or a result is weighed at once; smaller ones when they are written."""
WAITING_CALLS_MAX = 10_000
DECIDED_BATCHES_MAX = 1024
"""So many decided batches, of `WINDOW_BYTES_MAX` at most, stay in memory for who reads them."""
VIEW_CHANGES_KEPT_MAX = 64
"""So many changes of the primary are remembered for operators."""

# The run store
STORE_QUEUE_BYTES_MAX = 32 * MIB
"""Committed batches that wait in memory to be applied; what comes on top is read from the log."""
STORE_TRANSACTION_BYTES = 4 * MIB
"""No more batches are applied in one transaction, but at least one."""
STORE_BEHIND_BYTES_MAX = 256 * MIB
STORE_BEHIND_S_MAX = 30.0
"""With a store so far behind the log, new work waits (RS-10)."""
STORE_STUCK_S = 5.0
"""If then no transaction succeeds for so long, it is stuck (RS-24)."""

# What users hand in
ID_BYTES_MAX = 512
NAME_BYTES_MAX = 256
ORDINAL_MAX = 2**53
"""Runs of one ID are counted from 1, and no further than every reader of JSON can."""
PAYLOAD_BYTES_MAX = 4 * MIB
PAYLOAD_BYTES_WARN = 256 * KIB
UNREAD_SIGNALS_MAX = 10_000
UNREAD_SIGNALS_BYTES_MAX = 64 * MIB
SIGNALS_KNOWN_MAX = 10_000
"""So many signals that were read are still known to the runs that continue their reader."""
OPERATIONS_MAX = 100_000
JOURNAL_BYTES_MAX = 256 * MIB
"""What the operations of one run may hold, inputs and outcomes together."""
OPERATIONS_ENOUGH = 10_000
JOURNAL_BYTES_ENOUGH = 16 * MIB
"""From one of these on a run should continue as a new one: what it has done is replayed."""
OPERATIONS_MAX_MIN = 2 * OPERATIONS_ENOUGH
JOURNAL_BYTES_MAX_MIN = 2 * JOURNAL_BYTES_ENOUGH
"""The least that an engine may allow: a run is told to continue well before it is held."""
JOURNAL_WARN_PERCENTS = (50, 75, 90)
"""A run logs a warning when its journal reaches each of these shares of a limit."""
STEP_INPUT_BYTES_WARN = PAYLOAD_BYTES_MAX // 2
DELTA_INPUT_BYTES_MIN = 2 * KIB
"""A smaller input of a step is always stored whole."""
DELTA_BASES_MAX = 32
DELTA_BASE_BYTES_MAX = 2 * PAYLOAD_BYTES_MAX
"""How many recent inputs a run keeps in memory as bases for deltas, and their total size."""
REBUILT_INPUT_BYTES_MAX = 256 * MIB
"""How much a listing of one journal rebuilds from deltas. It abbreviates the older inputs."""
ERROR_TEXT_BYTES_MAX = 64 * KIB
TRACEBACK_BYTES_MAX = 32 * KIB
ERROR_CHAIN_MAX = 8

# Finding runs
ATTRIBUTES_MAX = 64
ATTRIBUTE_BYTES_MAX = 2 * KIB
QUERY_BYTES_MAX = 16 * KIB
PAGE_RUNS_MAX = 1_000
"""So many runs of a list come at a time."""
QUERY_CONDITIONS_MAX = 100
TREE_RUNS_MAX = 200
"""So many runs are in one tree, and so many IDs that one run has sent signals to."""
SEARCHES_MAX = 100
"""So many queries for runs wait or are answered at a time."""
COMMIT_TRIES_MAX = 100
"""So often a query that is broken off tries to end its transaction."""
QUERY_DEPTH_MAX = 20
"""SQLite's parser has 100 places. A level takes one, and a test of `started` about half of them."""

# The runtime
TURNS_PER_ITERATION_MAX = 64
ASYNC_STEPS_MAX = 1_000
SYNC_THREADS_MAX = 32
SYNC_STEPS_WAITING_MAX = 10_000

MEMORY_BYTES = 512 * MIB
"""What runs may take in memory, if nobody says otherwise: some 50,000 that wait."""

BLOCKED_AFTER_S = 2.0
"""A turn that takes longer is said to block the application's loop."""
BLOCKED_AFTER_S_MIN = 0.01
"""Looking at turns more often than this would itself cost turns."""
BLOCKED_TURNS_MAX = 5
"""So many such turns hold their run."""

# The admin socket
WIRE_FRAME_BYTES_MAX = 8 * MIB
WIRE_PART_BYTES_MAX = 1 * MIB
"""Answers are cut into parts of this size, so that no frame keeps the loop for long."""
TRACE_CONTEXT_BYTES_MAX = 4 * KIB
"""The headers of a caller's trace context, which are stored with each run."""
ADMIN_ANSWER_BYTES_MAX = 512 * MIB
ADMIN_CONNECTIONS_MAX = 16

# Health
HEALTH_CONNECTIONS_MAX = 64
"""So many connections may be open at a time; of more, the oldest that has not asked goes."""
TRAIL_MARKS_MAX = 64
"""So many moments are remembered whose commits the engine has not taken in yet."""

# Between replicas
MEMBERS_MAX = 5
MEMBER_NAME_BYTES_MAX = 63
"""One part of a DNS name, which certificates carry."""
MEMBER_ADDRESS_BYTES_MAX = 260
"""A DNS name and a port. Two tables of members fit a superblock, and one a question."""
HELLO_BYTES_MAX = 4 * KIB
"""Nobody who has not been let in makes a replica keep more than this."""
SILENCE_NS_MIN = 150_000_000
"""The shortest silence timeout that can be configured. The first release had it as a constant."""
SILENCE_NS_MAX = 3_600_000_000_000
"""The longest one, with or without back-off."""
HANDOVER_GRACE_S = 2.0
"""So long functions may take to end before the lead is handed over, if nobody says otherwise."""
HANDOVER_SETTLE_S = 0.5
"""So much longer than its functions an engine has for a handover; then its node goes ahead."""
STRANGERS_MAX = 64
"""So many connections may be without a hello at a time; the oldest of more is hung up on."""
HANDSHAKES_MAX = 64
"""So many may be within a TLS handshake, before that; again the oldest of more goes."""
CALLS_AWAY_MAX = 1_000
"""So many calls of one replica are on their way to the primary, and so many bytes of them."""
CALLS_AWAY_BYTES_MAX = 16 * MIB
ANSWER_PART_BYTES_MAX = WIRE_FRAME_BYTES_MAX - 4 * KIB
"""A larger answer of one replica to another comes in parts, up to `ADMIN_ANSWER_BYTES_MAX`."""
FORWARDED_OUTCOMES_MAX = 10_000
"""So many step outcomes of a deposed primary wait for its successor, and so many bytes of them."""
FORWARDED_BYTES_MAX = 64 * MIB
VISITS_MAX = 32
"""So many operators' commands are answered at a time."""
PEER_QUEUE_BYTES_MAX = 16 * MIB
"""What waits for a peer that takes no bytes. One message always finds room."""
CALLS_HEARD_BYTES_MAX = 16 * MIB
"""What one peer's application has said and ours has not taken: then nothing more is read."""
CALLS_HEARD_ONCE_MAX = 64
CALLS_HEARD_ONCE_BYTES_MAX = 1 * MIB
"""After so much the application's loop turns to something else in between."""

assert BLOCK_SIZE % UNIT_SIZE == 0
assert SEGMENT_SIZE_FIRST % BLOCK_SIZE == 0
assert SEGMENT_SIZE % BLOCK_SIZE == 0
assert PAYLOAD_BYTES_MAX < GROUP_BYTES_MAX < FRAME_BYTES_MAX < SEGMENT_SIZE
assert BATCH_CLOSE_BYTES <= WINDOW_BYTES_MAX < STOP_STEPS_BYTES
assert GROUP_BYTES_MAX <= WINDOW_BYTES_MAX
assert STORE_TRANSACTION_BYTES < STORE_QUEUE_BYTES_MAX < STORE_BEHIND_BYTES_MAX
assert ASYNC_STEPS_MAX * WEIGHED_BYTES_MIN <= WINDOW_BYTES_MAX
assert WIRE_PART_BYTES_MAX < WIRE_FRAME_BYTES_MAX < ADMIN_ANSWER_BYTES_MAX
assert OPERATIONS_ENOUGH < OPERATIONS_MAX_MIN <= OPERATIONS_MAX
assert JOURNAL_BYTES_ENOUGH + PAYLOAD_BYTES_MAX < JOURNAL_BYTES_MAX_MIN <= JOURNAL_BYTES_MAX
assert PAYLOAD_BYTES_MAX + 16 * SIGNALS_KNOWN_MAX + MIB < GROUP_BYTES_MAX
assert PAYLOAD_BYTES_MAX + 16 * KIB < WIRE_FRAME_BYTES_MAX
