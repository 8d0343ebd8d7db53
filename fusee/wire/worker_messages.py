"""The messages between a server and its workers and clients.

    worker --WorkerHello--> server --WorkerWelcome or SessionEnd--> worker

One connection is one session. After the handshake both sides send packets, which are lists of
messages (`fusee.wire.packets`). A client is a worker that takes no shards: it sends only
`Heartbeat`, `Call`, `Forget` and the answers to `CheckConnections`.
docs/internals/worker-protocol.md is the specification.

Messages are msgpack arrays that begin with a tag. Tags are never reused, and fields are only
appended, with a default.
"""

from enum import StrEnum
from typing import Annotated, Literal

import msgspec
from msgspec import Meta

from fusee.base.clock_corrections import NO_CORRECTIONS, ClockCorrections
from fusee.base.deploy_verdict import FAILED_RUNS_NAMED_MAX, UNREADABLE_MAX, DeployVerdict
from fusee.base.diagnostics.tracker import RECENT_MAX, Tally
from fusee.base.limits import (
    ID_BYTES_MAX,
    KEYS_MAX,
    LIMIT_NAMES_MAX,
    ORDINAL_MAX,
    QUEUE_NAMES_MAX,
    SHARD_COUNT,
    WORKER_WORKFLOWS_MAX,
)
from fusee.base.run_survey import Survey
from fusee.record.items import StreamTotals
from fusee.record.kinds import LimitRule, QueueRule
from fusee.wire.calls import Id, Name, Number, Ordinal
from fusee.wire.hello import Identity, Text

WORKER_FORMAT = 1
"""The version of this protocol. A server refuses a worker that speaks another one."""
SERVER_SOCKET_FILE = "server.sock"
"""The name of a server's Unix socket in its data directory."""
NO_WORKER = "no worker is connected to the server; start one with `fusee run` or Engine.open"
"""The text with which a server gives a call back, or refuses it."""
STRAGGLERS_MAX = 100_000
"""How many stragglers one session may have."""

Shard = Annotated[int, Meta(ge=0, lt=SHARD_COUNT)]
Shards = Annotated[list[Shard], Meta(max_length=SHARD_COUNT)]
Count = Annotated[int, Meta(ge=0, le=2**63 - 1)]
UnixSeconds = Annotated[int, Meta(ge=0, le=253_402_300_799)]
"""Up to the end of the year 9999, which is the last date that a certificate can have."""
Leases = dict[Shard, Number]
"""Lease numbers by shard."""
Code = tuple[Name, Name]
"""The name and the version of a workflow."""
KeyId = Annotated[str, Meta(pattern=r"^[0-9a-f]{8}\Z")]
Hang = tuple[Id, Count, Count, Text]
"""The ID and ordinal of a run that has hung a worker, the time, and `Blocked.text`."""
DueRun = tuple[Count, Count, str, Count]
"""The due time, shard, workflow ID and ordinal of a parked run. Runs are woken in this order."""


class Message(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """Base class of the messages."""


class EndReason(StrEnum):
    """Why a server refuses a connection or ends a session."""

    OTHER_FORMAT = "other_format"
    """The worker's release cannot work with this server. Trying again does not help."""
    CERTIFICATE = "certificate"
    """The certificate is not one of this cluster's workers. Trying again does not help."""
    OTHER_USER = "other_user"
    """The user may not use the Unix socket, or a port without TLS. Trying again does not help."""
    KEY_MISSING = "key_missing"
    """The directory uses encryption, and the worker has no key. Trying again does not help."""
    WRONG_KEY = "wrong_key"
    """The worker lacks the key that the others encrypt with. Trying again does not help."""
    OTHER_APPLICATION = "other_application"
    """The server serves an application of another name. Trying again does not help."""
    FLEET_REFUSED = "fleet_refused"
    """The server cannot have the worker's fleet. Trying again does not help."""
    NOT_PRIMARY = "not_primary"
    CLOSING = "closing"
    TOO_MANY_CONNECTIONS = "too_many_connections"
    NO_HELLO = "no_hello"
    BAD_FRAME = "bad_frame"
    TOO_LARGE = "too_large"
    BAD_MESSAGE = "bad_message"
    BAD_APPEND = "bad_append"
    FENCED = "fenced"
    """An append named a lease that the session does not hold (SV-2)."""
    SILENT = "silent"
    NOT_READING = "not_reading"
    FLOODING = "flooding"
    RELEASE_TIMEOUT = "release_timeout"
    REPLACED = "replaced"
    """The same worker has opened a newer session."""
    STORE_DAMAGED = "store_damaged"


FINAL_REASONS = frozenset(
    {
        EndReason.OTHER_FORMAT,
        EndReason.CERTIFICATE,
        EndReason.OTHER_USER,
        EndReason.KEY_MISSING,
        EndReason.WRONG_KEY,
        EndReason.OTHER_APPLICATION,
        EndReason.FLEET_REFUSED,
    }
)
"""After any other reason, a worker connects again."""


# ---------------------------------------------------------------- the handshake


class WorkerHello(Message, frozen=True, tag="worker"):
    """The first message of a worker or client. `format` stays the first field in every release."""

    format: int
    worker_id: Identity
    """Random, and the same in all sessions of one open engine. Shards are reclaimed by it."""
    name: Text
    """For operators, such as the host name and the process ID."""
    version: Text
    """The worker's release, for display."""
    readable_level: Count
    """The newest format level that the worker reads (K-4)."""
    takes_shards: bool = False
    workflows: Annotated[list[Code], Meta(max_length=WORKER_WORKFLOWS_MAX)] = []
    """Among the versions of one workflow, the one that new runs should use comes last."""
    has_key: bool = False
    begins_encryption: bool = False
    """The worker encrypts, so the server must mark its directory as encrypted (EN-4)."""
    key_ids: Annotated[list[KeyId], Meta(max_length=KEYS_MAX)] = []
    """The IDs of its keys, beginning with the one that it wants to encrypt with (EN-7)."""
    retentions_s: Annotated[list[Count], Meta(max_length=WORKER_WORKFLOWS_MAX)] = []
    """The retention of each entry of `workflows`. Only a worker that gives these gets `RemoteCode`
    and calls without an ID (SV-18)."""
    is_host: bool = False
    """Another process begins its steps, so its death does not prove that none begins (SV-3)."""
    checks_connections: bool = False
    """It answers `CheckConnections` (SV-22)."""
    build: Text | None = None
    """The build of its application, or None if that is unknown."""
    application: Text = ""
    """The name of its application, if it has one (SV-24)."""
    fleet: Text = ""
    """The fleet of a worker, unless that is the default one."""


class Blocked(Message, frozen=True, tag="blocked"):
    """Says what blocks a worker's loop. It replaces the hello on a connection of its own (HG-1)."""

    worker_id: Identity
    workflow_id: Annotated[str, Meta(max_length=ID_BYTES_MAX)]
    """Empty unless one attempt or turn of a run has been blocking for a while."""
    ordinal: Count
    text: Text
    """The step or other code, and its source line."""


class ServerState(Message, frozen=True, tag="state"):
    """The values that all workers share. The server sends them again whenever one changes."""

    format_level: int
    pressure: int = 0
    """An `engine.commit_log.Pressure`."""
    is_storage_full: bool = False
    is_paused: bool = False
    """The directory was restored from a backup, and no turn may run (AR-8)."""
    is_encrypted: bool = False
    key_id: str = ""
    """The key to encrypt with, for a session that has it (EN-7)."""
    corrections: ClockCorrections = NO_CORRECTIONS
    """The corrections of group time (TM-4)."""
    fleets_started: int = 0
    """It rises when a fleet gets its first worker, so that the calls for it are sent again."""


class Homes(Message, frozen=True, tag="homes"):
    """Tells a worker which fleet runs each workflow (FL-1).

    A session begins without fleets, and each message replaces the previous one.
    """

    fleets: dict[Name, Text] | None
    """By workflow, its fleet, unless that is the default one. None if the server has no fleets."""


class RemoteCode(Message, frozen=True, tag="remote_code"):
    """The workflow versions that other workers have and this one lacks (SV-18).

    A session begins with none, and each message replaces the previous one.
    """

    versions: list[tuple[Name, Name, Count]]
    """The name, the version and the retention in seconds."""


class WorkerWelcome(Message, frozen=True, tag="worker_welcome"):
    """The server admits the worker. This grants no shard, and no time in which to act."""

    format: int
    version: Text
    group_id: Identity
    shard_count: int
    lease_ms: int
    now_us: int
    """The group time."""
    op: int
    """The last committed batch."""
    stamp: int
    """The value for the first `Heartbeat.stamp`."""
    state: ServerState
    knows_hosts: bool = True
    knows_deploy_checks: bool = True
    knows_fleets: bool = True
    """Only a worker of the previous release reads these three."""


class SessionEnd(Message, frozen=True, tag="end"):
    """The last message of a session, or the refusal of a hello. `reason` is an `EndReason`."""

    reason: str
    text: str


class CheckConnections(Message, frozen=True, tag="check_connections"):
    """Asks a worker or client to test a new connection to every server (SV-22)."""


class ServersReached(Message, frozen=True, tag="servers_reached"):
    """The answer to `CheckConnections`."""

    count: Count
    """How many addresses of the sender's URL lead to a server, including that of the session."""
    failure: Text = ""
    """The other addresses, each with what happens there."""


class CertificatesChecked(Message, frozen=True, tag="certificates_checked"):
    """A second answer with TLS. It describes the chain that a new connection presents."""

    expires_at_s: UnixSeconds
    due_at_s: UnixSeconds
    """From when on its renewal is overdue."""
    issuer_name: Text = ""
    """The name of the certificate that expires first, unless that is the sender's own."""
    rejection: Text = ""
    """Why the files on disk are unusable, if they are."""
    refusal: Text = ""
    """A server with which certificates prevent a new session, and why."""


# ---------------------------------------------------------------- leases


class Heartbeat(Message, frozen=True, tag="heartbeat"):
    """Renews the session's leases. Send one after the welcome, and four in each lease period."""

    number: Number
    stamp: Count
    """The stamp of the last `HeartbeatAck` or welcome. It shows that the worker reads."""
    diagnostics: Annotated[list[Tally], Meta(max_length=RECENT_MAX)] = []
    """Those about runs since the last heartbeat, for the overview."""


class HeartbeatAck(Message, frozen=True, tag="heartbeat_ack"):
    """Answers all heartbeats up to `number`, after the server has confirmed its quorum (SV-13).

    The worker may start step functions until it sent that heartbeat plus the lease period (SV-3).
    """

    number: Number
    now_us: int
    stamp: int


class Straggler(Message, frozen=True):
    """An attempt whose function still runs on a worker that has released its shard (SV-20)."""

    workflow_id: Id
    ordinal: Ordinal
    position: Number
    attempt: Number
    on_cancel: Literal["wait", "try", "abandon"]


class Grant(Message, frozen=True, tag="grant"):
    """The worker now owns these shards. All earlier appends to them are committed (SV-4)."""

    leases: Leases
    now_us: int
    stragglers: list[Straggler] = []


class Hangs(Message, frozen=True, tag="hangs"):
    """Follows a `Grant`, with the runs of a shard that have recently hung a worker (HG-2)."""

    shard: Shard
    is_explained: bool
    """The last owner was hung by a known run, so the others are not to blame for its end."""
    runs: list[Hang]


class Revoke(Message, frozen=True, tag="revoke"):
    """Asks the worker to release a shard. Its running functions may take `grace_ms` (SV-6)."""

    shard: Shard
    lease: Number
    grace_ms: int


class Released(Message, frozen=True, tag="released"):
    """The worker appends nothing more under these leases. It needs no `Revoke` for this."""

    leases: Leases


class Leave(Message, frozen=True, tag="leave"):
    """The worker is closing: it wants no more shards or calls, and will release its shards."""


class Stragglers(Message, frozen=True, tag="stragglers"):
    """Declares stragglers: from their worker to the server, and from there to their owner."""

    steps: list[Straggler]


class StragglersEnded(Message, frozen=True, tag="stragglers_ended"):
    """Takes the same way. No outcome of these stragglers will follow."""

    steps: list[Straggler]


class StopStragglers(Message, frozen=True, tag="stop_stragglers"):
    """Takes the opposite way, and asks the functions to stop."""

    steps: list[Straggler]


class Borrow(Message, frozen=True, tag="borrow"):
    """A closing worker has outcomes for a shard, and takes it if no other can (SV-21)."""

    shard: Shard


# ---------------------------------------------------------------- the log


class Append(Message, frozen=True, tag="append"):
    """Record groups for the log, each with its ticket and its shard.

    Tickets count from 1 in each session. Groups with the same ticket are atomic, and must be in one
    message. `leases` has the lease of every shard in `groups`, and may have the worker's others.
    """

    leases: Leases
    groups: Annotated[list[tuple[int, int, bytes]], Meta(min_length=1)]


class Committed(Message, frozen=True, tag="committed"):
    """The session's tickets up to `ticket` are committed, in batch `op` or earlier."""

    ticket: int
    op: int


class Holds(Message, frozen=True, tag="holds"):
    """Changes to the held runs, for lists: ID, ordinal, and the reason, or "" if the hold ended."""

    changes: list[tuple[Id, Ordinal, Text]]


# ---------------------------------------------------------------- look-ups
# An answer includes exactly those appends of the session that an earlier `Committed` has reported.


class RunData(Message, frozen=True):
    """One committed run. `journal` is what `record.group.encode_journal` returns."""

    ordinal: int
    workflow: str
    status: int
    """A `record.kinds.Status`; 0 while the run is open."""
    is_sending: bool
    """The run is closed, and its outbox still has messages (OB-4)."""
    journal: bytes
    streams: StreamTotals | None = None
    """The totals of an open run that has items."""
    is_superseded: bool = False
    """The run's reset or retry was deleted (CN-4)."""


class IdState(Message, frozen=True):
    """The last ordinal that an ID ever had, or 0, and the run that was asked for, if it is kept."""

    last_ordinal: int
    run: RunData | None
    deleted_ordinal: int = 0
    """The deleted run of the `request_id` that was asked for (ID-5). From format level 9 on."""


class LookUp(Message, frozen=True, tag="look_up"):
    """Asks for one run of an ID.

    By default this is the run with the last ordinal. With `ordinal_max` it is the newest kept run
    up to that ordinal, and with `request_id` the kept run that this request started.
    """

    number: Number
    workflow_id: Id
    ordinal_max: Annotated[int, Meta(ge=0, le=ORDINAL_MAX)] | None = None
    request_id: Annotated[bytes, Meta(max_length=16)] | None = None


class Found(Message, frozen=True, tag="found"):
    """The answer to a `LookUp`."""

    number: Number
    state: IdState


class ListActive(Message, frozen=True, tag="list_active"):
    """Asks for the runs of some shards that are open and not parked, or closed and sending."""

    number: Number
    shards: Shards


class ActiveRuns(Message, frozen=True, tag="active"):
    """The answer to a `ListActive`: the ID and the ordinal of each run."""

    number: Number
    runs: list[tuple[str, int]]


class ListDue(Message, frozen=True, tag="list_due"):
    """Asks for the first parked runs of some shards after `after` that are due by `until_us`."""

    number: Number
    shards: Shards
    after: DueRun | None
    until_us: Count
    runs_max: Annotated[int, Meta(ge=1, le=10_000)]


class DueRuns(Message, frozen=True, tag="due"):
    """The answer to a `ListDue`, earliest first. It is shorter than `runs_max` only at the end."""

    number: Number
    runs: list[DueRun]


class LookUpFailed(Message, frozen=True, tag="look_up_failed"):
    """The server cannot read its run store for a `LookUp`, `ListActive` or `ListDue`."""

    number: Number
    text: str


# ---------------------------------------------------------------- the deploy check


class DeployChecked(Message, frozen=True, tag="deploy_checked"):
    """A worker's verdict. It precedes the session's first heartbeat, and follows each change."""

    verdict: DeployVerdict
    unreadable: Annotated[list[int], Meta(max_length=UNREADABLE_MAX)] | None = None
    """The fingerprints of the inputs that it cannot decode, if it has looked for them (DC-16)."""


class WaiveCheck(Message, frozen=True, tag="waive_check"):
    """The worker counts as passed, because its build is serving or an operator has accepted it."""

    is_accepted: bool


class AskSurvey(Message, frozen=True, tag="ask_survey"):
    """Asks for a sample of all open runs, or `only` of some. It replaces an unanswered one."""

    number: Number
    limit_ms: Count
    only: Annotated[list[tuple[Id, Ordinal]], Meta(max_length=FAILED_RUNS_NAMED_MAX)] = []


class Surveyed(Message, frozen=True, tag="surveyed"):
    """The answer to `AskSurvey`, unless that is `LookUpFailed`."""

    number: Number
    survey: Survey


# ---------------------------------------------------------------- calls


class Call(Message, frozen=True, tag="call"):
    """A request for the owner of an ID's shard, or for the server if `workflow_id` is None.

    `request` is an encoded request of `fusee.api.requests`. The server reads it only if it is for
    the server, so any other may be an `EncryptedRequest`. A start also names its `code`. With
    `code` and no ID, the request is for any worker that has that code (SV-18).
    """

    number: Number
    workflow_id: Id | None
    request: bytes
    code: Code | None = None
    source_id: Id | None = None
    """A reset to a new ID names the ID of its source, whose fleet must execute it (FL-2)."""


class RoutedCall(Message, frozen=True, tag="routed"):
    """A `Call` as its owner receives it, under a number that the server has chosen."""

    number: Number
    workflow_id: str
    """Empty if the call is for the worker's code, and not for one of its shards."""
    request: bytes
    state: IdState | None = None
    """The answer to a default `LookUp`. None if the run is active, or its journal is large."""
    is_from_operator: bool = False
    """The request is not encrypted, and the input of a start is JSON that nobody has checked."""


class AdminCall(Message, frozen=True, tag="admin_call"):
    """An encrypted request of the `fusee` command (`fusee.admin.messages`), which needs a key.

    The worker executes it as its own call. The `Answer` has the encoded answer for the command.
    """

    number: Number
    request: bytes


class Answer(Message, frozen=True, tag="answer"):
    """The end of a call, in either direction. `reply` is an encoded `wire.calls.CallReply`."""

    number: Number
    reply: bytes


class Retry(Message, frozen=True, tag="retry"):
    """A call has ended without an answer, in either direction. Its origin may send it again now.

    `text` says why, for the error that the origin reports when it gives up.
    """

    number: Number
    may_have_begun: bool
    text: Text = ""
    is_vacant: bool = False
    """No worker can take the call's shard, so the server answers what needs no key (SV-17)."""
    fleet: Text = ""
    """This fleet cannot take the call now, so the origin must pause before it repeats it (FL-7)."""
    is_unknown: bool = False
    """The call would start a workflow that no fleet has."""


class Forget(Message, frozen=True, tag="forget"):
    """The sender no longer waits for the answer to one of its calls."""

    number: Number


# ---------------------------------------------------------------- permits of limits


class RequestPermits(Message, frozen=True, tag="request_permits"):
    """Asks for one permit of each limit, all at once. A key is sent as its digest."""

    number: Number
    uses: Annotated[list[tuple[LimitRule, Text | None]], Meta(min_length=1)]


class DeclarePermits(Message, frozen=True, tag="declare_permits"):
    """Precedes a session's other messages about permits: its limits, and the permits it has."""

    rules: Annotated[list[LimitRule], Meta(max_length=LIMIT_NAMES_MAX)]
    held: list[RequestPermits]


class PermitsGranted(Message, frozen=True, tag="permits_granted"):
    """The request with this number has its permits."""

    number: Number


class PermitsUsed(Message, frozen=True, tag="permits_used"):
    """The function has started, which uses up the request's tokens of rate limits."""

    number: Number


class ReturnPermits(Message, frozen=True, tag="return_permits"):
    """Ends a request: withdraws it, or returns its permits and its unused tokens."""

    number: Number


# ---------------------------------------------------------------- queues


class DeclareQueues(Message, frozen=True, tag="declare_queues"):
    """The queues that a worker's code defines."""

    rules: Annotated[list[QueueRule], Meta(max_length=QUEUE_NAMES_MAX)]


class QueueRules(Message, frozen=True, tag="queue_rules"):
    """All queues, with the bounds in force."""

    rules: list[QueueRule]


class Admit(Message, frozen=True, tag="admit"):
    """A run has a slot: record its admission if it still waits with this `Queued.order`."""

    workflow_id: Id
    ordinal: Ordinal
    order: Count
    state: IdState | None
    lender: str = ""
    """See `SlotLent`."""


class KeepSlot(Message, frozen=True, tag="keep_slot"):
    """Say whether a function of a run that ends may go on (LM-8). From format level 9 on."""

    workflow_id: Id
    ordinal: Ordinal
    is_kept: bool


class AskPlace(Message, frozen=True, tag="ask_place"):
    """Ask whether a run may start in a queue that has `max_waiting`."""

    queue: Name
    workflow_id: Id


class PlaceAnswer(Message, frozen=True, tag="place"):
    """The answer to `AskPlace`. The server keeps the place for the start for 10 s."""

    queue: Name
    workflow_id: Id
    has_place: bool


ToServer = (
    Heartbeat
    | CertificatesChecked
    | ServersReached
    | Released
    | Leave
    | Stragglers
    | StragglersEnded
    | StopStragglers
    | Borrow
    | Append
    | Holds
    | DeclarePermits
    | RequestPermits
    | PermitsUsed
    | ReturnPermits
    | DeclareQueues
    | AskPlace
    | KeepSlot
    | LookUp
    | ListActive
    | ListDue
    | DeployChecked
    | AskSurvey
    | Call
    | Answer
    | Retry
    | Forget
)
ToWorker = (
    ServerState
    | RemoteCode
    | Homes
    | SessionEnd
    | CheckConnections
    | HeartbeatAck
    | Grant
    | Hangs
    | Revoke
    | Stragglers
    | StragglersEnded
    | StopStragglers
    | Committed
    | PermitsGranted
    | QueueRules
    | Admit
    | PlaceAnswer
    | Found
    | ActiveRuns
    | DueRuns
    | LookUpFailed
    | WaiveCheck
    | Surveyed
    | RoutedCall
    | AdminCall
    | Answer
    | Retry
    | Forget
)
