"""The faults and machine settings of one seed of the cluster level."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Final

from fusee.base.limits import KIB, MEMORY_BYTES
from fusee.log.segment import SegmentSizes
from fusee.record.kinds import RETENTION_S
from fusee.testing.world.world import Settings
from fusee.vr.state import MS, ProtocolTiming
from sim.builds import BUILDS
from sim.clocks import OFF_US, draw_drift_ppm
from sim.cluster.growth import GROWTH
from sim.cluster.operator_errors import MISHAPS
from sim.cluster.starvation import STARVE
from sim.cluster.stores import STORE_POINTS

if TYPE_CHECKING:
    from random import Random

FAULTS_S: Final = 3.0
AWAY: Final = "away"
"""One machine is switched off until the work of the others has ended."""
FAMILIES: Final = (
    "clock", "close", "crash", "crash-all", "cut", "cut-one-way", "evict", "flush-fail", "garbage",
    "handover", "kill", "lose-disk", "pause", "reset", "retention", "rot", "slow", "stall",
    "store", "corrupt", "suspend", AWAY, STARVE, *MISHAPS, GROWTH,
)  # fmt: skip
"""Kinds of faults that a command line can switch off."""
TURMOIL: Final = (
    "clock", "close", "crash-all", "cut", "cut-one-way", "evict", "handover", "kill", "lose-disk",
    "pause", "reset", "store", "suspend",
)  # fmt: skip
"""Those that come at their own time, and not at a point that a process passes."""


@dataclass(frozen=True, slots=True)
class ClusterFaults:
    """The kinds of faults in one seed, and their frequencies."""

    turmoil: tuple[str, ...]
    every_s: float
    """Mean time between two faults of turmoil."""
    chances: dict[str, float]
    """Of dying, by point."""
    flush_fail: float
    sick: int
    """The one machine whose disk is not sound: of each batch one copy is damaged at most."""
    rot: float
    """How often that disk has lost something when a process comes back."""
    store_fail: float
    """How often it fails under a transaction of the run store, which then comes from the others."""
    losses_max: int
    """So often it is lost as a whole, at most."""
    clock_us: int
    """By how much the clock of that machine may be wrong; the others by some seconds at most."""
    away_s: float | None
    """When that machine goes off, until all work is done: a quorum must do."""
    delay_us: int
    stall: float
    """How often a packet is lost, and comes again much later."""
    corrupt: float
    """How often a bit of one flips."""
    kept_batches: int
    """So many decided batches are in memory for who is late; all others are asked of disks."""
    has_big: bool
    """Runs say so much that it takes several batches, and fills the connections."""
    retention_s: int
    """How long runs are kept after their end."""
    settings: tuple[Settings, ...]
    """Of each machine."""


def draw_weather(random: Random, without: frozenset[str], members: int) -> ClusterFaults:
    """Draw a seed's faults: four of five seeds lack whole families, the fifth has all a little."""
    is_swarm = random.random() < 0.8

    def family(name: str) -> bool:
        drawn = random.random() < 0.5 if is_swarm else True
        return drawn and name not in without

    chances = _chances(random, is_swarm) if family("crash") else {}
    if "crash" not in without:  # Also where nobody dies elsewhere: there checkpoints get far.
        chances |= {point: odds for point, odds in STORE_POINTS.items() if random.random() < 0.6}
    forgetful = random.choice([0.5, 1.0])  # One log that keeps all spares the others a checkpoint.
    sick = random.randrange(members)
    has_big = random.random() < 0.1
    has_garbage, has_rot, is_slow = family("garbage"), family("rot"), family("slow")
    turmoil = tuple(name for name in TURMOIL if family(name))
    settings = (
        _settings(random, is_slow, has_big, has_garbage and slot == sick, forgetful)
        for slot in range(members)
    )
    return ClusterFaults(
        turmoil=turmoil,
        every_s=random.choice([0.1, 0.3, 0.8]),
        chances=chances,
        flush_fail=random.choice([0.001, 0.004]) if family("flush-fail") else 0.0,
        sick=sick,
        rot=random.choice([0.2, 0.6]) if has_rot else 0.0,
        store_fail=random.choice([0.2, 0.6]) if family("store") else 0.0,
        losses_max=random.choice([1, 1, 2, 4]),
        clock_us=random.choice(OFF_US),
        away_s=random.choice([None] * 4 if AWAY in without else [None, None, 0.5, FAULTS_S]),
        delay_us=random.choice([50, 300, 2_000]),
        stall=random.choice([0.001, 0.01]) if family("stall") else 0.0,
        corrupt=random.choice([0.001, 0.003, 0.01]) if family("corrupt") else 0.0,
        kept_batches=random.choice([0, 8, 1024]),
        has_big=has_big,
        retention_s=random.choice([1, 2]) if family("retention") else RETENTION_S,
        settings=tuple(
            replace(one, drift_ppm=draw_drift_ppm(random) * ("clock" in turmoil))
            for one in settings
        ),
    )


def draw_timing(random: Random) -> ProtocolTiming:
    """Draw the timeouts of a group. Short ones are usual: the faults last only a few seconds."""
    silence_ns = random.choice([150, 150, 150, 150, 1000]) * MS
    limit_ns = random.choice(
        [silence_ns, ProtocolTiming().silence_max_ns]
    )  # Without back-off, or with.
    return ProtocolTiming(
        silence_ns=silence_ns, quorum_ns=2 * silence_ns // 3, silence_max_ns=limit_ns
    )


def _chances(random: Random, is_swarm: bool) -> dict[str, float]:
    strength = random.choice([0.001, 0.004, 0.015]) if is_swarm else 0.003
    points = (
        ("before-write", 1.0), ("in-write", 1.5), ("after-write", 1.0), ("append", 0.5),
        ("iteration", 0.03), ("before-call", 1.0), ("after-call", 3.0), ("before-ack", 4.0),
        ("after-ack", 2.0),
    )  # fmt: skip
    return {
        point: strength * share for point, share in points if not is_swarm or random.random() < 0.6
    }


def _settings(
    random: Random, is_slow: bool, has_big: bool, has_garbage: bool, forgetful: float
) -> Settings:
    kept_bytes = (random.choice([8, 32]) if random.random() < forgetful else 1 << 20) * KIB
    # The largest batch must fit a segment, as with the real sizes it does by far.
    return Settings(
        sizes=SegmentSizes(128 * KIB, 8192 * KIB if has_big else 128 * KIB, kept_bytes),
        flush_ns=random.choice([60_000, 150_000, *([500_000, 3_000_000] * is_slow)]),
        is_buffered=random.random() < 0.3,
        garbage=0.5 if has_garbage else 0.0,
        drain_s=random.choice([0.0, 0.1]),
        sync_threads=random.choice([1, 4]),
        async_steps=random.choice([2, 1000]),
        clock_check_s=1.0,
        turns_max=random.choice([1, 2, 64, 64]),
        restart_us_max=random.choice([20_000, 300_000, 1_000_000]),
        park_after_s=random.choice([5.0, 0.3, 0.002]),
        memory_bytes=random.choice([MEMORY_BYTES, 20_000]),
        builds=BUILDS,
        caches_code=random.random() < 0.5,
    )
