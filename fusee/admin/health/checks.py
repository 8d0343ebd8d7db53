"""Is this replica well? One judgement for balancers, orchestrators and people. Pure.

    Vitals ──> each check: "" or what is wrong ──> a probe is the checks that count for who asks

A probe's answer has consequences: a process is killed, or gets no traffic. So each asks for what
its consequence can mend, and nothing else (HC-1 to HC-5, docs/internals/operators.md).
"""

from __future__ import annotations

from enum import StrEnum
from typing import TYPE_CHECKING

import msgspec

from fusee.base.measurements import Measurements
from fusee.vr.status import Condition, NodeStatus

if TYPE_CHECKING:
    from collections.abc import Callable

LOOP_SILENT_MS_MAX = 5_000.0
"""An application whose event loop does not answer for so long does not live."""
LAG_MS_MAX = 5_000.0
"""A replica that is further behind is not ready, unless the question says otherwise."""


class Stage(StrEnum):
    """Where an engine is between its opening and its end. The values are in JSON."""

    OPENING = "opening"
    BLANK = "blank"
    """Its directory belongs to no group yet, and it waits for one."""
    OPEN = "open"
    CLOSING = "closing"
    """It takes no new work, or is closed already."""


class Certificate(msgspec.Struct, frozen=True):
    """The one that a replica shows to the others now."""

    expires_at_s: float
    """Unix time."""
    reloads: dict[str, int]
    """How often renewed files were "ok", and "rejected"."""
    is_rejected: bool = False
    """The files that lie there now were."""


class Vitals(msgspec.Struct, frozen=True, kw_only=True):
    """What is known of one engine and its replica at one moment."""

    stage: Stage
    replica: str | None = None
    """What people call it; None where it is alone."""
    cluster: str | None = None
    """What they call its group."""
    group_id: str = ""
    """In hexadecimal, once it belongs to a group."""
    certificate: Certificate | None = None
    stopped: str = ""
    """Why nothing will ever commit here again."""
    loop_silent_ms: float = 0.0
    """For how long the application's event loop has owed an answer."""
    status: NodeStatus | None = None
    """None for an engine that is alone, or not open yet."""
    leads: bool = False
    """The engine itself answers calls."""
    has_quorum: bool = False
    """As the primary, by proof that holds at this moment (GN-4)."""
    lag_ms: float | None = None
    """How old the oldest commit is that the engine has not taken in; None until it had all."""
    refused: dict[str, int] = {}
    """Connections that the health port has refused, by reason; only the port itself knows."""
    measurements: Measurements | None = None
    """The live counters of an open engine. Only the metrics page shows them."""


class Check(StrEnum):
    """One thing that can be wrong. The names are in probes' URLs and JSON: never rename one."""

    LOOP = "loop"
    ENGINE = "engine"
    STARTUP = "startup"
    FOUNDED = "founded"
    SERVING = "serving"
    VIEW = "view"
    CONTACT = "contact"
    LAG = "lag"
    PRIMARY = "primary"
    BACKUP = "backup"


class ProbeOptions(msgspec.Struct, frozen=True):
    """What a question may say besides its probe."""

    exclude: frozenset[str] = frozenset()
    """Checks that do not count."""
    lag_ms_max: float = LAG_MS_MAX
    view: int | None = None
    """The view that the primary is to lead."""


class CheckResult(msgspec.Struct, frozen=True):
    """What came of one check."""

    check: Check
    trouble: str
    """What is wrong; "" for nothing."""
    is_excluded: bool = False

    @property
    def is_ok(self) -> bool:
        """Whether the probe may pass as far as this check goes."""
        return self.is_excluded or not self.trouble


_ALIVE = (Check.LOOP, Check.ENGINE)
_READY = (
    *_ALIVE,
    Check.STARTUP,
    Check.FOUNDED,
    Check.SERVING,
    Check.VIEW,
    Check.CONTACT,
    Check.LAG,
)
PROBES: dict[str, tuple[Check, ...]] = {
    "livez": _ALIVE,
    "startupz": (Check.STARTUP,),
    "readyz": _READY,
    "primary": (*_ALIVE, Check.SERVING, Check.PRIMARY),
    "backup": (*_READY, Check.BACKUP),
}
"""Which checks count for whom."""


def examine(
    checks: tuple[Check, ...], vitals: Vitals, asked: ProbeOptions
) -> tuple[CheckResult, ...]:
    """Return what came of some checks, in their order."""
    return tuple(
        CheckResult(check, _CHECKS[check](vitals, asked), check in asked.exclude)
        for check in checks
    )


def passes(probe: str, vitals: Vitals, asked: ProbeOptions) -> bool:
    """Whether nothing is wrong that counts for a probe."""
    return all(found.is_ok for found in examine(PROBES[probe], vitals, asked))


def holds(check: Check, vitals: Vitals) -> bool:
    """Whether one check finds nothing wrong."""
    return not _CHECKS[check](vitals, ProbeOptions())


# ---------------------------------------------------------------- the checks


def _loop(vitals: Vitals, asked: ProbeOptions) -> str:
    if vitals.loop_silent_ms <= LOOP_SILENT_MS_MAX:
        return ""
    return f"the application's event loop has not answered for {vitals.loop_silent_ms / 1000:.1f} s"


def _engine(vitals: Vitals, asked: ProbeOptions) -> str:
    return vitals.stopped and f"stopped, and only a new process may go on: {vitals.stopped}"


def _startup(vitals: Vitals, asked: ProbeOptions) -> str:
    # A blank replica has nothing to read, and killing it would not found its group (HC-2).
    return "the log is being read" if vitals.stage is Stage.OPENING else ""


def _founded(vitals: Vitals, asked: ProbeOptions) -> str:
    if vitals.stage is not Stage.BLANK:
        return ""
    return (
        "belongs to no group yet: run fusee cluster init once all replicas of a new group wait, or"
        " fusee cluster replace if this member has lost its disk"
    )


def _serving(vitals: Vitals, asked: ProbeOptions) -> str:
    if vitals.stage is Stage.CLOSING:
        return "takes no new work: it closes"
    status = vitals.status
    # Where nobody else can lead it still does (GN-8), and a balancer may know of nobody else.
    if status is not None and status.is_drained and not status.is_leading:
        return "is drained, about to be stopped"
    return ""


def _view(vitals: Vitals, asked: ProbeOptions) -> str:
    status = vitals.status
    if status is None:
        return _not_open(vitals)
    if status.condition is Condition.NORMAL:
        return ""
    return f"the replica is {status.condition} in view {status.view}"


def _contact(vitals: Vitals, asked: ProbeOptions) -> str:
    """By what was heard when, never by who is remembered as the primary (HC-3)."""
    status = vitals.status
    if status is None:
        return _not_open(vitals)
    if status.primary == status.slot:
        return "" if vitals.has_quorum else "leads, and has no proof of a quorum"
    heard_ms = status.primary_heard_ms
    if heard_ms is None:
        return "has not heard a primary yet"
    if heard_ms <= status.silence_ms:
        return ""
    return f"last heard its primary {heard_ms:,.0f} ms ago ({status.silence_ms:,.0f} allowed)"


def _lag(vitals: Vitals, asked: ProbeOptions) -> str:
    if vitals.status is None:
        return _not_open(vitals)
    if vitals.lag_ms is None:
        return "has not caught up with the group since it began"
    if vitals.lag_ms <= asked.lag_ms_max:
        return ""
    return f"{vitals.lag_ms:,.0f} ms behind the group ({asked.lag_ms_max:,.0f} allowed)"


def _primary(vitals: Vitals, asked: ProbeOptions) -> str:
    """Only with a proof that holds now: a deposed primary may not have noticed (HC-4)."""
    status = vitals.status
    if status is None:
        return _not_open(vitals)
    # Each is looked at: they are read one by one while the node goes on (`NodeStatus`).
    is_its_own = status.primary == status.slot and status.condition is Condition.NORMAL
    if not (is_its_own and status.is_leading):
        return f"does not lead view {status.view}"
    if status.is_abdicated or not vitals.has_quorum:
        return f"led view {status.view}, and has no proof of a quorum"
    if not vitals.leads:
        return f"leads view {status.view}, and takes no calls yet"
    if asked.view is not None and asked.view != status.view:
        return f"leads view {status.view}, not {asked.view}"
    return ""


def _backup(vitals: Vitals, asked: ProbeOptions) -> str:
    status = vitals.status
    if status is None:
        return _not_open(vitals) or "is alone: there is nobody to follow"
    if status.condition is Condition.NORMAL and status.primary != status.slot:
        return ""
    return f"does not follow in view {status.view}"


def _not_open(vitals: Vitals) -> str:
    """An engine that is alone leads its group of one, once it is open."""
    return "not open yet" if vitals.stage in (Stage.OPENING, Stage.BLANK) else ""


_CHECKS: dict[Check, Callable[[Vitals, ProbeOptions], str]] = {
    Check.LOOP: _loop,
    Check.ENGINE: _engine,
    Check.STARTUP: _startup,
    Check.FOUNDED: _founded,
    Check.SERVING: _serving,
    Check.VIEW: _view,
    Check.CONTACT: _contact,
    Check.LAG: _lag,
    Check.PRIMARY: _primary,
    Check.BACKUP: _backup,
}
