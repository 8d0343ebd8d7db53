"""The metrics of a replica: everything that `cluster status` and the probes report (MX-1).

Each metric in `CATALOGUE` reads its samples from `Vitals`, which holds the status that the node
publishes anyway. `fusee.admin.metrics.work` has the metrics that an engine measures.

An unknown value has no sample, because a 0 would spoil a `min` (MX-2). Each label has a bounded set
of values (MX-3). Never rename a metric: users' alerts and dashboards depend on the names.
"""

from collections.abc import Callable, Mapping
from typing import Literal

import msgspec

from fusee.admin.health.checks import Certificate, Check, EngineStage, Vitals, holds
from fusee.admin.status.group_view import BEHIND, CUT_OFF, SET_BACK, flags_of
from fusee.admin.status.members import is_behind, is_cut_off
from fusee.base.version import __version__
from fusee.vr.quorum import quorum_size
from fusee.vr.status import NodeStatus, PeerStatus
from fusee.wire.admin_messages import ReplicaCondition

Samples = Mapping[tuple[str, ...], float | None]
"""Maps label values to a sample. None means that the value is unknown."""
Read = Callable[[Vitals], Samples]


class Metric(msgspec.Struct, frozen=True):
    """One family of series. Each also has the labels `cluster` and `replica`, in a group."""

    name: str
    help: str
    read: Read
    labels: tuple[str, ...] = ()

    @property
    def kind(self) -> Literal["counter", "gauge"]:
        """The Prometheus type, derived from the name."""
        return "counter" if self.name.endswith("_total") else "gauge"

    def samples(self, vitals: Vitals) -> dict[tuple[str, ...], float]:
        """Return the known samples, keyed by the values of `labels`."""
        found = self.read(vitals).items()
        return {labels: float(value) for labels, value in found if value is not None}


# ---------------------------------------------------------------- ways to read


def _of_node(read: Callable[[NodeStatus], Samples]) -> Read:
    return lambda vitals: {} if vitals.status is None else read(vitals.status)


def _number(read: Callable[[NodeStatus], float | None]) -> Read:
    return _of_node(lambda status: {(): read(status)})


def _of_peers(read: Callable[[PeerStatus], float | None]) -> Read:
    return _of_node(lambda status: {(peer.name,): read(peer) for peer in status.peers})


def _of_acks(read: Callable[[PeerStatus], float | None]) -> Read:
    return _of_node(
        lambda status: {
            (peer.name,): read(peer) for peer in status.peers if peer.has_acked(status.head_op)
        }
    )


def _of_certificate(read: Callable[[Certificate], Samples]) -> Read:
    return lambda vitals: {} if vitals.certificate is None else read(vitals.certificate)


def _by_word(values: Mapping[str, float]) -> Samples:
    return {(word,): value for word, value in values.items()}


def _seconds(span_ms: float | None) -> float | None:
    return None if span_ms is None else span_ms / 1000


def _timestamp(at_us: int) -> float | None:
    return at_us / 1e6 if at_us else None


# ---------------------------------------------------------------- derived values


def _identity(vitals: Vitals) -> Samples:
    return {} if vitals.status is None else {(vitals.group_id, str(vitals.status.slot)): 1}


def _status(vitals: Vitals) -> Samples:
    if vitals.stopped:
        word = ReplicaCondition.STOPPED
    elif vitals.status is not None:
        word = ReplicaCondition(vitals.status.condition)
    elif vitals.stage is EngineStage.BLANK:
        word = ReplicaCondition.BLANK
    else:
        word = (
            ReplicaCondition.RECOVERING
            if vitals.stage is EngineStage.OPENING
            else ReplicaCondition.NORMAL
        )
    return {(one.value,): one is word for one in ReplicaCondition}


def _is_primary(vitals: Vitals) -> bool:
    return all(holds(check, vitals) for check in (Check.ENGINE, Check.SERVING, Check.PRIMARY))


def has_primary(vitals: Vitals) -> bool:
    """Whether the replica is a primary with a quorum, or has recently heard from its primary."""
    return all(holds(check, vitals) for check in (Check.ENGINE, Check.VIEW, Check.CONTACT))


def _flags(status: NodeStatus) -> Samples:
    return _by_word(flags_of(status) | {"undecided": status.is_undecided})


def flags_of_backup(peer: PeerStatus) -> dict[str, bool]:
    """Return a backup's flags. Only the primary knows them, from its heartbeat replies."""
    if peer.echo_ms is None or peer.lag is None:
        return {}
    return {CUT_OFF: is_cut_off(peer.echo_ms), BEHIND: is_behind(peer.lag, peer.lag_ms)}


def _peer_flags(status: NodeStatus) -> Samples:
    return {
        (peer.name, flag): is_so
        for peer in status.peers
        for flag, is_so in (flags_of_backup(peer) | {SET_BACK: bool(peer.fault)}).items()
    }


def _margin(vitals: Vitals) -> Samples:
    """Count the spare backups as `cluster status` does, from the primary's data alone (AD-9)."""
    status = vitals.status
    if status is None or not _is_primary(vitals):
        return {}
    writers = holds(Check.STORAGE, vitals) + sum(
        peer.is_connected and not peer.fault and not any(flags_of_backup(peer).values())
        for peer in status.peers
        if peer.has_room
    )
    return {(): max(0, writers - quorum_size(status.member_count))}


def _clocks(vitals: Vitals) -> Samples:
    status = vitals.status
    if status is None:
        return {}
    others = {peer.name: peer.clock_ms for peer in status.peers}
    ahead_ms = others | {vitals.replica or "": status.clock_ms}
    return {(name,): _seconds(span_ms) for name, span_ms in ahead_ms.items()}


def _refused(vitals: Vitals) -> Samples:
    ports = {"health": vitals.refused, "node": vitals.status.refused if vitals.status else {}}
    return {(port, reason): count for port in ports for reason, count in ports[port].items()}


# ---------------------------------------------------------------- the catalogue

_PEER = ("peer",)
_REPLICA = (
    Metric(
        "fusee_build_info",
        "Always 1. The labels are the Fusee version and the application's build.",
        lambda vitals: {(__version__, vitals.build or ""): 1},
        ("version", "build"),
    ),
    Metric(
        "fusee_replica_info",
        "Always 1. The labels are the group's ID and the replica's slot.",
        _identity,
        ("group_id", "slot"),
    ),
    Metric(
        "fusee_replica_status", "1 for the replica's current status, else 0.", _status, ("status",)
    ),
    Metric(
        "fusee_replica_flag",
        "1 while the replica's flag is set, else 0.",
        _of_node(_flags),
        ("flag",),
    ),
    Metric(
        "fusee_replica_is_primary",
        "1 while the replica is the primary, has proof of a quorum and accepts calls.",
        lambda vitals: {(): _is_primary(vitals)},
    ),
    Metric(
        "fusee_replica_has_primary",
        "1 while the replica is a primary with a quorum, or has recently heard from the primary.",
        lambda vitals: {(): has_primary(vitals)},
    ),
    Metric(
        "fusee_health_check",
        "1 while the health check passes, else 0.",
        lambda vitals: {(check.value,): holds(check, vitals) for check in Check},
        ("check",),
    ),
)
_GROUP = (
    Metric("fusee_replica_view", "The replica's current view number.", _number(lambda it: it.view)),
    Metric(
        "fusee_view_begun_timestamp_seconds",
        "The Unix time at which the replica's last normal view began.",
        _number(lambda it: _timestamp(it.view_since_us)),
    ),
    Metric(
        "fusee_view_changes_total",
        "Views that began on this replica, by the reason why the previous view ended.",
        _of_node(lambda it: {(cause.value,): count for cause, count in it.views_begun.items()}),
        ("reason",),
    ),
    Metric(
        "fusee_group_epoch",
        "The group's epoch, which rises with each change of members or format level.",
        _number(lambda it: it.epoch),
    ),
    Metric(
        "fusee_group_replicas",
        "The number of members in the group.",
        _number(lambda it: it.member_count),
    ),
    Metric(
        "fusee_quorum_replicas",
        "The number of members that form a quorum.",
        _number(lambda it: quorum_size(it.member_count)),
    ),
    Metric(
        "fusee_quorum_margin_replicas",
        "Members that can be lost before commits stop. Primary only.",
        _margin,
    ),
    Metric(
        "fusee_silence_timeout_seconds",
        "How long a backup waits for a silent primary before it asks for a view change.",
        _number(lambda it: _seconds(it.silence_ms)),
    ),
    Metric(
        "fusee_quorum_timeout_seconds",
        "How long a primary waits for a quorum before it steps down.",
        _number(lambda it: _seconds(it.quorum_ms)),
    ),
    Metric(
        "fusee_silence_backoff_seconds",
        "The silence timeout that back-off has set after a primary paused; 0 without back-off.",
        _number(lambda it: _seconds(it.backoff_ms)),
    ),
    Metric(
        "fusee_group_format_level",
        "The format level that the group has committed.",
        _number(lambda it: it.format_level),
    ),
    Metric(
        "fusee_node_loop_lag_seconds",
        "How late the node's thread wakes, ignoring the dozen worst delays of each minute.",
        _number(lambda it: _seconds(it.loop_lag_ms)),
    ),
)
_LOG = (
    Metric(
        "fusee_log_head_op",
        "The op number of the newest batch in the replica's log.",
        _number(lambda it: it.head_op),
    ),
    Metric(
        "fusee_log_durable_op",
        "The op number up to which the replica's log is durable.",
        _number(lambda it: it.durable_op),
    ),
    Metric(
        "fusee_log_commit_op",
        "The op number up to which the replica knows the log to be committed.",
        _number(lambda it: it.commit_op),
    ),
    Metric(
        "fusee_engine_lag_seconds",
        "The age of the oldest committed batch that the engine has not applied.",
        lambda vitals: {(): _seconds(vitals.lag_ms)},
    ),
    Metric(
        "fusee_repair_operations_total",
        "Damaged batches and superblock copies that were repaired.",
        _number(lambda it: it.repaired),
    ),
    Metric(
        "fusee_repair_timestamp_seconds",
        "The Unix time of the last repair.",
        _number(lambda it: _timestamp(it.repaired_at_us)),
    ),
)
_OTHERS = (
    Metric(
        "fusee_peer_connected",
        "1 while the replica has a connection to the peer, else 0.",
        _of_peers(lambda peer: peer.is_connected),
        _PEER,
    ),
    Metric(
        "fusee_peer_silence_seconds",
        "Time since the last message from the peer. Backups may be silent towards each other.",
        _of_peers(lambda peer: _seconds(peer.heard_ms)),
        _PEER,
    ),
    Metric(
        "fusee_peer_flag",
        "1 while the peer's flag is set, else 0. Primary only, except for set_back.",
        _of_node(_peer_flags),
        ("peer", "flag"),
    ),
    Metric(
        "fusee_replication_lag_seconds",
        "The age of the oldest batch that is not yet durable on the peer. Primary only.",
        _of_acks(lambda peer: _seconds(peer.lag_ms)),
        _PEER,
    ),
    Metric(
        "fusee_replication_lag_ops",
        "Batches that are not yet durable on the peer. Primary only.",
        _of_acks(lambda peer: peer.lag),
        _PEER,
    ),
    Metric(
        "fusee_replication_lag_bytes",
        "Bytes that are not yet durable on the peer. Primary only.",
        _of_acks(lambda peer: peer.lag_bytes),
        _PEER,
    ),
    Metric(
        "fusee_learner_lag_ops",
        "Batches that a joining replica still lacks. Primary only.",
        _of_node(lambda it: {(str(one.slot),): one.lag for one in it.learners}),
        ("slot",),
    ),
    Metric(
        "fusee_clock_offset_seconds",
        "How far each member's wall clock is ahead of the group's median. Primary only.",
        _clocks,
        _PEER,
    ),
    Metric(
        "fusee_time_ahead_seconds",
        "How far the engine's time is ahead of its clocks. Primary only.",
        lambda vitals: {(): vitals.time_ahead_us / 1e6 if vitals.leads else None},
    ),
)
_SECURITY = (
    Metric(
        "fusee_connections_refused_total",
        "Connections that this replica refused, or that a peer refused to accept from it.",
        _refused,
        ("port", "reason"),
    ),
    Metric(
        "fusee_tls_certificate_expiry_timestamp_seconds",
        "The Unix time at which the first certificate of the chain in use expires.",
        _of_certificate(lambda it: {(): it.expires_at_s}),
    ),
    Metric(
        "fusee_tls_reloads_total",
        "Reloads of a renewed certificate, by result.",
        _of_certificate(lambda it: _by_word(it.reloads)),
        ("result",),
    ),
    Metric(
        "fusee_tls_renewal_rejected",
        "1 while the certificate files on disk are rejected and the previous ones stay in use.",
        _of_certificate(lambda it: {(): it.is_rejected}),
    ),
)
CATALOGUE = (*_REPLICA, *_GROUP, *_LOG, *_OTHERS, *_SECURITY)
