"""The models, with their bounds, their properties and the bugs that TLC must find."""

from __future__ import annotations

from dataclasses import dataclass, field

Bounds = dict[str, int | str]
"""Values of a module's constants."""


@dataclass(frozen=True)
class Bug:
    """A removed rule, the property that it violates, and any different bounds."""

    breaks: str
    bounds: Bounds = field(default_factory=Bounds)


@dataclass(frozen=True)
class Model:
    """A TLA+ module, with the properties to check and the bounds to check them in.

    `invariants` are properties of states, and `steps` are properties of transitions. Each of
    `bounds` is searched exhaustively, and the bugs use the first one. `nightly` holds larger bounds
    that take hours.
    """

    name: str
    invariants: tuple[str, ...]
    bounds: tuple[Bounds, ...]
    bugs: dict[str, Bug]
    steps: tuple[str, ...] = ()
    nightly: tuple[Bounds, ...] = ()


OUTPUT_RULE = Model(
    "OutputRule",
    ("Told",),
    ({"LogMax": 3, "LivesMax": 3},),
    {
        "no_gate": Bug("Told"),
        "refusal_early": Bug("Told"),
        "one_too_early": Bug("Told"),
        "write_retried": Bug("Told"),
    },
)

READ_LEASE = Model(
    "ReadLease",
    ("Fresh",),
    ({"Lease": 2, "Promise": 3, "Skew": 1, "TimeMax": 4, "BeatsMax": 2},),
    {
        "promise_forgotten": Bug("Fresh"),
        "promise_broken": Bug("Fresh"),
        "counted_from_answer": Bug("Fresh"),
        "no_margin": Bug("Fresh", {"Promise": 2}),
    },
)

LOG_ACCEPTANCE = Model(
    "LogAcceptance",
    ("NothingStale", "NothingDropped", "PowerIsNoDamage", "WitnessIsHeard"),
    ({"PlaceMax": 3, "FlightsMax": 2, "BootMax": 2, "Gap": 3},),
    {
        "chain_not_checked": Bug("NothingStale"),
        "damage_is_torn": Bug("NothingDropped"),
        "hole_acknowledged": Bug("NothingDropped"),
        "torn_is_damage": Bug("PowerIsNoDamage"),
        "boots_not_apart": Bug("PowerIsNoDamage", {"Gap": 1}),
        "scan_stops_at_damage": Bug("WitnessIsHeard"),
    },
    nightly=({"PlaceMax": 4, "FlightsMax": 2, "BootMax": 3, "Gap": 3},),
)

_LONG_DAMAGE: Bounds = {"ViewMax": 2, "OpMax": 2, "DamagedMax": 1, "Run": 2}

REPLICATION = Model(
    "Replication",
    ("J1", "J4", "J6", "J7"),
    (
        {"ViewMax": 3, "OpMax": 1, "DamagedMax": 0, "Run": 1},
        _LONG_DAMAGE,
        {"ViewMax": 2, "OpMax": 1, "DamagedMax": 3, "Run": 1},
    ),
    {
        "ack_from_memory": Bug("J1"),
        "ack_after_report": Bug("J1"),
        "view_not_durable": Bug("J1"),
        "log_view_not_durable": Bug("J7"),
        "log_view_before_log": Bug("J1"),
        "log_without_its_view": Bug("J6"),
        "dropped_before_written": Bug("J1"),
        "cut_on_rumour": Bug("J1"),
        "started_again": Bug("J7"),
        "old_primary_leads": Bug("J4"),
        "longest_log_wins": Bug("J1"),
        "damage_is_nack": Bug("J1", {"DamagedMax": 1}),
        "doubt_is_nack": Bug("J1", {"DamagedMax": 1}),
        "doubt_forgotten": Bug("J1", {"DamagedMax": 1}),
        "gap_is_nack": Bug("J1", _LONG_DAMAGE),
        "doubt_too_short": Bug("J7", _LONG_DAMAGE),
        "doubt_ended_by_old_head": Bug("J7", {"DamagedMax": 1}),
    },
    steps=("J3",),
    nightly=(
        {"ViewMax": 3, "OpMax": 1, "DamagedMax": 3, "Run": 1},
        {"ViewMax": 3, "OpMax": 2, "DamagedMax": 1, "Run": 2},
        {"ViewMax": 2, "OpMax": 2, "DamagedMax": 3, "Run": 2},
    ),
)

_SHRINK: Bounds = {"Change": "shrink", "ViewMax": 2, "OpMax": 1}

MEMBERSHIP = Model(
    "Membership",
    ("J1", "OneRule"),
    (
        {"Change": "replace", "ViewMax": 2, "OpMax": 2},
        {"Change": "grow", "ViewMax": 3, "OpMax": 2},
        _SHRINK,
    ),
    {
        "epoch_goes_on": Bug("J1"),
        "undecided_members_count": Bug("J1"),
        "learners_count": Bug("J1"),
        "epoch_begins_unasked": Bug("J1", {"ViewMax": 3}),
        "log_view_without_epoch": Bug("J1", {"Change": "grow", "ViewMax": 4}),
        "quorum_shrinks_early": Bug("J1", _SHRINK),
    },
    nightly=(
        {"Change": "replace", "ViewMax": 3, "OpMax": 3},
        {"Change": "grow", "ViewMax": 4, "OpMax": 2},
        {"Change": "grow", "ViewMax": 4, "OpMax": 3},
        {"Change": "shrink", "ViewMax": 2, "OpMax": 2},
    ),
)

CHECKPOINT_INSTALLATION = Model(
    "CheckpointInstallation",
    ("Truth", "Opens", "Shared"),
    ({"OpMax": 2, "HolesMax": 1},),
    {
        "store_ahead_of_log": Bug("Opens"),
        "log_before_store": Bug("Opens"),
        "position_before_rows": Bug("Opens"),
        "let_go_unshared": Bug("Shared"),
        "unfinished_counts": Bug("Shared"),
        "suffix_dropped": Bug("Truth"),
        "old_suffix_kept": Bug("Truth"),
    },
    nightly=({"OpMax": 3, "HolesMax": 1}, {"OpMax": 4, "HolesMax": 2}),
)

SHARD_LEASE = Model(
    "ShardLease",
    ("Fenced", "Linear", "OneActor", "Fresh"),
    ({"Lease": 1, "ConnectionsMax": 2, "NumberMax": 3, "AppendsMax": 1, "FailoversMax": 1},),
    {
        "lease_not_checked": Bug("Fenced"),
        "number_not_checked": Bug("Fenced"),
        "session_outlives_end": Bug("Fenced"),
        "granted_before_commit": Bug("Linear"),
        "moved_before_lapse": Bug("OneActor"),
        "heartbeat_not_noted": Bug("OneActor"),
        "counted_from_ack": Bug("OneActor"),
        "acts_after_hang_up": Bug("OneActor"),
        "acts_after_release": Bug("OneActor"),
        "leases_forgotten": Bug("OneActor"),
        "no_time_to_reclaim": Bug("OneActor"),
        "reclaimed_by_hello": Bug("OneActor"),
        "ack_without_quorum": Bug("Fresh"),
    },
    nightly=(
        {"Lease": 2, "ConnectionsMax": 2, "NumberMax": 3, "AppendsMax": 2, "FailoversMax": 1},
        {"Lease": 1, "ConnectionsMax": 3, "NumberMax": 4, "AppendsMax": 1, "FailoversMax": 2},
    ),
)

FLEETS = Model(
    "Fleets",
    ("OneOwner", "OneOrdinal", "NoRefusal"),
    ({"OrdinalMax": 2, "CallsMax": 1, "PendingMax": 2},),
    {
        "homes_forgotten": Bug("OneOwner"),
        "fleet_leases_forgotten": Bug("OneOwner"),
        "homes_after_leases": Bug("OneOwner"),
        "first_home_not_recorded": Bug("OneOwner"),
        "routed_by_workflow": Bug("OneOwner"),
        "ordinal_reused": Bug("OneOrdinal"),
        "foreign_start": Bug("NoRefusal"),
        "call_does_not_pin": Bug("OneOrdinal", {"CallsMax": 2}),
        "append_does_not_pin": Bug("OneOrdinal"),
        "call_bypasses_server": Bug("OneOrdinal"),
        "memory_trusted": Bug("OneOrdinal"),
        "lists_not_filtered": Bug("OneOwner"),
        "append_not_checked": Bug("OneOrdinal"),
        "moved_while_held": Bug("OneOwner"),
        "moved_while_reserved": Bug("OneOwner"),
        "new_home_not_paused": Bug("OneOrdinal"),
        "kept_run_ignored": Bug("OneOwner"),
        "new_run_ignored": Bug("OneOwner"),
        "sent_start_ignored": Bug("NoRefusal"),
        "first_fleet_not_paused": Bug("NoRefusal"),
        "first_home_not_told": Bug("NoRefusal"),
    },
    nightly=({"OrdinalMax": 3, "CallsMax": 2, "PendingMax": 3},),
)

MODELS = (
    OUTPUT_RULE,
    READ_LEASE,
    LOG_ACCEPTANCE,
    REPLICATION,
    MEMBERSHIP,
    CHECKPOINT_INSTALLATION,
    SHARD_LEASE,
    FLEETS,
)
