"""The bounds of every queue, frame, payload and retry, with assertions of their relations."""

KIB = 1024
MIB = 1024 * KIB

# The log
UNIT_SIZE = 512
BLOCK_SIZE = 4 * KIB
SEGMENT_SIZE_FIRST = 4 * MIB
SEGMENT_SIZE = 64 * MIB
LOG_KEPT_BYTES = 512 * MIB
STORAGE_RESERVE_BYTES = 2 * SEGMENT_SIZE + 64 * MIB
"""With less free space, new work is refused so that runs in progress can finish."""
ARCHIVE_BACKLOG_BYTES = 4096 * MIB
"""By default, the most log that is kept because it is not archived yet."""
ARCHIVE_SEGMENT_BYTES = 4 * MIB
"""An archive's segment ends with the batch that reaches this size."""
ARCHIVE_BUFFER_BYTES_MAX = 3 * ARCHIVE_SEGMENT_BYTES
ARCHIVE_BASES_MAX = 1000
"""The most scheduled bases within the retention. The archive's head lists them all."""
BATCH_CLOSE_BYTES = 1 * MIB
"""A batch is closed before it exceeds this size. A larger record group gets its own batch."""
GROUP_BYTES_MAX = 6 * MIB
"""The largest record group: one payload of the maximum size, plus the engine's overhead."""
FRAME_BYTES_MAX = 8 * MIB
SHARD_COUNT = 64
WRITES_IN_FLIGHT_MAX = 2
BRACKET_WRITE_BYTES = 1 * MIB
"""The frames of one bracket are combined into writes of up to this size."""

# The window of uncommitted batches
WINDOW_BATCHES_MAX = 64
WINDOW_BYTES_MAX = 16 * MIB
STOP_STEPS_BYTES = 32 * MIB
WEIGHED_BYTES_MIN = 16 * KIB
"""A record group or result of this size is counted at once; a smaller one when it is written."""
WAITING_CALLS_MAX = 10_000
MEMO_BYTES_MAX = 32 * KIB
HEADERS_BYTES_MAX = 8 * KIB
STATUS_TEXT_BYTES_MAX = 512
REASON_CHARS_MAX = 1_000
"""The longest reason for cancelling, terminating, pausing or resuming a run."""
TIMEOUT_GRACE_US = 30_000_000
"""The default time for the code of a run to clean up after its deadline."""
CACHED_BATCHES_MAX = 1024
"""The most committed batches cached in memory. `WINDOW_BYTES_MAX` limits their total size."""
VIEW_CHANGES_KEPT_MAX = 64
"""The length of the view history that a replica keeps for operators."""

# The run store
STORE_QUEUE_BYTES_MAX = 32 * MIB
"""The committed batches queued in memory for the store. Any excess is read back from the log."""
STORE_TRANSACTION_BYTES = 4 * MIB
"""The batch bytes that one transaction applies. It always applies at least one batch."""
STORE_BEHIND_BYTES_MAX = 256 * MIB
STORE_BEHIND_S_MAX = 30.0
"""If the store lags behind the log by this many bytes or seconds, new work waits (RS-10)."""
STORE_STUCK_S = 5.0
"""If a lagging store then completes no transaction for this long, it is stuck (RS-24)."""

# User input
ID_BYTES_MAX = 512
NAME_BYTES_MAX = 256
BUILD_BYTES_MAX = 128
"""Each run records its build, which may be the SHA-256 digest of an image."""
ORDINAL_MAX = 2**53
"""The highest run number of an ID. Every JSON parser can represent it exactly."""
PAYLOAD_BYTES_MAX = 4 * MIB
STORED_CALL_BYTES_MAX = PAYLOAD_BYTES_MAX + 4 * KIB
"""An encoded start or signal that a server stores. It must fit in one frame with its wrapper."""
LIMIT_SIZE_MAX = 1_000_000_000
"""The largest size, count or burst of a `Limit` or `RateLimit`."""
LIMIT_NAMES_MAX = 1_000
"""How many limits may be changed at run time, and how many idle ones an engine remembers."""
PERMIT_REQUESTS_MAX = 100_000
"""How many attempts of one worker may wait for permits at its server, or have them."""
PERMIT_MISSES_MAX = 6
"""After finding one of its limits free and another taken this often, an attempt always reserves."""
RATE_UNRECORDED_NS_MAX = 10_000_000_000
"""A restart may give a rate limit the tokens of this much time. Any further use is recorded."""
RATE_PAGE_BUCKETS_MAX = 256
RATE_PAGES_MAX = 1_000
"""How many keys of rate limits one record holds, and how many such records are kept."""
QUEUE_NAMES_MAX = 1_000
"""How many queues a directory may have."""
QUEUE_KEY_SPACE = 2**62
"""The hash of a queue's key is below this."""
PRIORITY_MAX = 1_000
"""The priority of a queued run is between this and its negative."""
DEBOUNCED_INPUT_BYTES_MAX = 1 * MIB
"""Such an input must fit in one batch with the result or the input of another run."""
DEBOUNCED_STARTS_MAX = 10_000
DEBOUNCED_BYTES_MAX = 64 * MIB
"""How many debounced starts one run records, and how large their inputs may be together."""
LIMIT_REQUESTS_KNOWN = 64
"""How many of the latest changes of limits are recognized if their request comes again."""
HEARTBEAT_DETAILS_BYTES_MAX = 16 * KIB
"""The details of a heartbeat are recorded again and again, so they must be small."""
PAYLOAD_BYTES_WARN = 256 * KIB
UNREAD_SIGNALS_MAX = 10_000
UNREAD_SIGNALS_BYTES_MAX = 64 * MIB
UPDATES_IN_FLIGHT_MAX = 256
"""How many updates of one run may be waiting for validation or running."""
UPDATES_KNOWN_MAX = 10_000
"""How many IDs of updates a continued run inherits for deduplication."""
SIGNALS_KNOWN_MAX = 10_000
"""How many IDs of consumed signals a continued run inherits for deduplication."""
REPEAT_CHAINS_MAX = 10
"""How many earlier chains of an ID a start searches for a message that has the user's ID."""
SCHEDULE_RULES_MAX = 100
"""How many calendars one schedule may have, including those that it skips."""
SCHEDULE_TIMES_MAX = 1_000
"""How many times one `At`, one backfill or one call of `next` may have."""
SCHEDULE_INPUT_BYTES_MAX = 256 * KIB
CRON_CHARS_MAX = 1_000
LATE_STARTS_MAX = 100
"""How many of the times that passed during an outage a schedule catches up (SC-4)."""
SKIPPED_TIMES_MAX = 2_000
"""How many skipped or dropped times a schedule examines in one search."""
PATCHES_MAX = 1_000
"""How many distinct patch IDs the code of one run may use."""
REPEATED_LISTED_MAX = 1_000
"""How many of the operations that run again are listed in the answer to a reset or a retry."""
HANGS_MAX = 2
"""A run that has hung this many workers is held."""
CRASHES_MAX = 5
"""How many processes in a row may end during a run's work before the run is held (CL-3)."""
OPEN_CHILDREN_MAX = 10_000


CHILD_DEPTH_MAX = 64
"""The default of `child_depth`. An abandoned child begins a new count (CH-9)."""
CHILD_ID_BYTES_MAX = 1 * MIB
"""The total size of the IDs of a run's open children, which continue-as-new writes in one group."""
WAITERS_MAX = 10_000
"""How many operations of other runs may wait for the end of one run."""
MESSAGES_PER_TURN_MAX = 32
"""How many messages of one outbox are delivered before other runs get a turn."""
CHANNELS_PER_SHARD_MAX = 8
"""How many calls with messages a worker has in flight to one shard. For all shards together, this
leaves half of `FORWARDED_CALLS_MAX` to the application."""
MESSAGES_PER_CALL_MAX = 128
MESSAGE_CALL_BYTES = 1 * MIB
"""A worker sends consecutive signals to one ID in one call, up to this number and size."""
MESSAGE_BYTES_IN_FLIGHT_MAX = 4 * MIB
"""A worker begins no further call with messages while this much is in flight."""
OPERATIONS_MAX = 100_000
JOURNAL_BYTES_MAX = 256 * MIB
"""The total size of the inputs and outcomes in one run's journal."""
OPERATIONS_ENOUGH = 10_000
JOURNAL_BYTES_ENOUGH = 16 * MIB
"""At either of these thresholds a run should continue as new, to keep its replay short."""
OPERATIONS_MAX_MIN = 2 * OPERATIONS_ENOUGH
JOURNAL_BYTES_MAX_MIN = 2 * JOURNAL_BYTES_ENOUGH
"""The lowest configurable limits, so that a run is advised to continue well before it is held."""
JOURNAL_WARN_PERCENTS = (50, 75, 90)
"""A run logs a warning when its journal reaches each of these shares of a limit."""
STREAM_BYTES = 256 * MIB
STREAM_BYTES_MAX = 512 * MIB
"""The default bound of one run's streams, and the highest for which its offsets suffice."""
ITEM_BYTES_MAX = 1 * MIB
STEP_INPUT_BYTES_WARN = PAYLOAD_BYTES_MAX // 2
DELTA_INPUT_BYTES_MIN = 2 * KIB
"""A smaller input of a step is not compared with earlier inputs."""
DELTA_RESULT_BYTES_MIN = 512
"""A smaller result is never the base of a delta. This is a part of the stored format."""
DELTA_BASES_MAX = 32
DELTA_BASE_BYTES_MAX = 2 * PAYLOAD_BYTES_MAX
"""How many recent inputs a run keeps in memory as bases for deltas, and their total size."""
REBUILT_INPUT_BYTES_MAX = 256 * MIB
"""How much a listing of one journal rebuilds from deltas. It abbreviates the older inputs."""
ERROR_TEXT_BYTES_MAX = 64 * KIB
TRACEBACK_BYTES_MAX = 32 * KIB
ERROR_CHAIN_MAX = 8

# Search
ATTRIBUTES_MAX = 64
ATTRIBUTE_BYTES_MAX = 2 * KIB
QUERY_BYTES_MAX = 16 * KIB
PAGE_RUNS_MAX = 1_000
"""The most runs in one page of a list."""
QUERY_CONDITIONS_MAX = 100
TREE_RUNS_MAX = 200
"""The most runs in one tree, and the most signalled IDs that are reported for one run."""
SEARCHES_MAX = 100
"""The most searches that may be queued or running at a time."""
COMMIT_TRIES_MAX = 100
"""How often an interrupted search tries to end its transaction."""
QUERY_DEPTH_MAX = 20
"""The deepest nesting of a query.

SQLite's parser stack has 100 entries. Each level takes one, and a test of `started` about 50.
"""

# The runtime
TIME_SLICE_NS = 3_000_000
"""How long background work keeps the application's loop if no other run needs it (BG-1)."""
TURNS_PER_ITERATION_MAX = 64
ASYNC_STEPS_MAX = 1_000
SYNC_THREADS_MAX = 32
STEP_THREADS_PER_SLOT_MAX = 4
"""A step that waits for its database keeps its thread but lends its slot, so there may be this many
threads for each of `sync_threads`. That is enough for three databases that fail at once."""
SYNC_STEPS_WAITING_MAX = 10_000

MEMORY_BYTES = 512 * MIB
"""The default memory budget for runs, enough for about 50,000 waiting runs."""

BLOCKED_AFTER_S = 2.0
"""A turn that takes longer is reported as blocking the application's loop."""
BLOCKED_AFTER_S_MIN = 0.01
"""The lowest configurable value. Checking more often would itself slow the turns down."""
BLOCKED_TURNS_MAX = 5
"""A run is held after this many blocking turns."""

# The admin socket
WIRE_FRAME_BYTES_MAX = 8 * MIB
WIRE_PART_BYTES_MAX = 1 * MIB
"""Answers are split into parts of this size, so that no frame blocks the loop for long."""
TRACE_CONTEXT_BYTES_MAX = 4 * KIB
"""The headers of a caller's trace context, which are stored with each run."""
ADMIN_ANSWER_BYTES_MAX = 512 * MIB
ADMIN_CONNECTIONS_MAX = 16

# Health
HEALTH_CONNECTIONS_MAX = 64
"""The most open connections. Beyond it, the oldest that has sent no request is dropped."""
LAG_SAMPLES_MAX = 64
"""The most samples that `ApplyLagTracker` keeps of commits that the engine has not applied."""

# Between replicas
MEMBERS_MAX = 5
MEMBER_NAME_BYTES_MAX = 63
"""The length of a DNS label, because certificates carry the name as one."""
MEMBER_ADDRESS_BYTES_MAX = 260
"""A DNS name and a port. Two member tables must fit in a superblock, and one in a request."""
HELLO_BYTES_MAX = 4 * KIB
"""The most bytes that a replica buffers for a connection that it has not admitted yet."""
SILENCE_NS_MIN = 150_000_000
"""The shortest silence timeout that can be configured. The first release had it as a constant."""
SILENCE_NS_MAX = 3_600_000_000_000
"""The longest one, with or without back-off."""
HANDOVER_GRACE_S = 2.0
"""The default time for running step functions to finish before a handover."""
HANDOVER_SETTLE_S = 0.5
"""The engine's extra time for a handover after the grace period. Then the node proceeds anyway."""
UNIDENTIFIED_CONNECTIONS_MAX = 64
"""The most connections that have not sent a hello yet. Beyond it, the oldest is dropped."""
HANDSHAKES_MAX = 64
"""The most connections in a TLS handshake. Beyond it, the oldest is dropped."""
FORWARDED_CALLS_MAX = 1_000
"""The most calls that a replica may be forwarding to the primary. The next limit is their size."""
FORWARDED_CALL_BYTES_MAX = 16 * MIB
ANSWER_PART_BYTES_MAX = WIRE_FRAME_BYTES_MAX - 4 * KIB
"""A larger answer between replicas is sent in parts, up to `ADMIN_ANSWER_BYTES_MAX` in all."""
FORWARDED_OUTCOMES_MAX = 10_000
"""The most step outcomes that a deposed primary holds for its successor. Their size follows."""
FORWARDED_BYTES_MAX = 64 * MIB
OPERATOR_CONNECTIONS_MAX = 32
"""The most operator connections that a replica serves at a time."""
PEER_QUEUE_BYTES_MAX = 16 * MIB
"""The most bytes queued for a peer that is not reading. One message is always accepted."""
RECEIVED_CALL_BYTES_MAX = 16 * MIB
"""Reading from a peer pauses when this many bytes of its calls are waiting for the engine."""
CALLS_PER_ITERATION_MAX = 64
CALL_BYTES_PER_ITERATION_MAX = 1 * MIB
"""After handling this many forwarded calls or bytes, the application's loop runs other work."""

# Between a server and its workers
LEASE_S = 5.0
LEASE_S_MIN = 0.2
"""The default lease period, and the shortest that can be configured."""
SESSIONS_MAX = 4_000
"""The most workers and clients that a server admits."""
WORKER_HELLO_BYTES_MAX = 256 * KIB
FLEETS_MAX = 32
"""How many fleets a server may have, besides the default one."""
FLEET_WORKFLOWS_MAX = 8_000
"""How many workflow versions they may have together. One record holds all their names."""
WORKER_WORKFLOWS_MAX = 4_000
"""The most workflow versions that one worker may declare."""
PACKET_MESSAGES_MAX = 1_024
WORKER_PACKET_BYTES_MAX = 128 * MIB
"""The largest packet from a worker. That of a client is `WIRE_FRAME_BYTES_MAX`."""
ROUTED_ANSWER_BYTES_MAX = WORKER_PACKET_BYTES_MAX - 4 * KIB
"""The largest reply that a worker may send to a routed call."""
SERVER_PACKET_BYTES_MAX = 4096 * MIB
"""The largest packet from a server. It may hold a whole journal."""
SESSION_CALLS_MAX = FORWARDED_CALLS_MAX + WAITING_CALLS_MAX
"""The most unanswered calls of one session. The server ends a session that makes more."""
SESSION_CALL_BYTES_MAX = 64 * MIB
"""Their total size. A call beyond it is refused."""
SESSION_BACKLOG_BYTES = 4 * MIB
"""With more unsent output, a session is neither read nor given calls until it has caught up."""
ROUTED_CALLS_MAX = 100_000
"""The most unanswered calls that a server sends to one worker."""
QUEUED_CALLS_MAX = 100_000
QUEUED_CALL_BYTES_MAX = 64 * MIB
"""The most calls that wait in a server for an owner, and their total size."""
MESSAGES_PER_ITERATION_MAX = 128
"""After this many messages of one session, a server turns to the others."""
GATE_WAITERS_MAX = 100_000
"""With more messages waiting for a commit, a server reads no further appends."""
WAITING_FOR_HELLO_MAX = 1_024
"""The most connections to a server that have sent no hello. Beyond it, the oldest is dropped."""

WEB_BODY_BYTES_MAX = PAYLOAD_BYTES_MAX + 128 * KIB
"""The largest body of a request to the web UI or the HTTP API: a payload, a memo and names."""
WEB_BODY_S_MAX = 30.0
"""How long a web client may take to send a body."""
WEB_NESTING_MAX = 64
"""The deepest nesting of arrays and objects in the JSON of a web client."""
WEB_CONNECTIONS_MAX = 1_000
"""Fusee's own web server refuses further connections, and earlier if descriptors run short."""
STEP_SLOTS_MAX = 500
"""How many attempts one step worker may run at a time. Each may need a connection."""
SERVED_SLOTS_MAX = 5_000
"""The same for all pools that an engine serves. Each may need one of `WAITING_CALLS_MAX`."""
STEP_LEASE_S = 10.0
STEP_LOSSES_MAX = 3
"""An attempt fails when this many step workers were lost while they ran it."""
WEB_WAIT_S_MAX = 300.0
"""The longest time for which one HTTP request waits for a run."""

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
assert PAYLOAD_BYTES_MAX + 16 * SIGNALS_KNOWN_MAX + 24 * UPDATES_KNOWN_MAX + MIB < GROUP_BYTES_MAX
assert PAYLOAD_BYTES_MAX + 16 * KIB < WIRE_FRAME_BYTES_MAX

# Payload encryption
KEYS_MAX = 100
KEY_FILE_BYTES_MAX = 64 * KIB
DATA_KEY_USES_MAX = 2**28
"""How many messages one data key encrypts. Two get the same random nonce with a chance of 2**-41.
"""
DATA_KEYS_CACHED_MAX = 256

# Pages of journals, and counts by status. The web UI reads them.
PAGE_OPERATIONS_MAX = 500
PAGE_CHARS_MAX = 200_000
"""Divided by the operations that a page asks for, this is the length of its longest value."""
PAGE_RUN_VALUE_CHARS_MAX = 50_000
"""The length to which a page shortens the input and the result of its run."""
PAGE_ATTEMPTS_MAX = 10
"""How many of the newest failed attempts of each operation a page has."""
PAGE_PENDING_MAX = 50
"""How many pending operations a page lists, besides its own."""
INDEXED_RUNS_MAX = 32
INDEXED_BYTES_MAX = 64 * MIB
"""How many journals have an index in memory, and their size. A single one may be larger."""
INDEXED_TURNS_AT_ONCE = 2_000
"""Indexing lets the event loop run after this many turns."""
INDEX_IDLE_S = 60.0
"""The indexes are released once no page has been read for this long."""
COUNTED_RUNS = 1_000
"""Where a count by status stops, unless the caller asks for exact counts."""
