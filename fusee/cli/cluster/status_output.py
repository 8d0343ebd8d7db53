"""Format a group's status: a header, one line per replica, and advice for the operator.

A last known value ends with `?`. An unknown value is `?`, and one that does not apply is `-`.
"""

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from typing import Any

import click

from fusee.admin.plans.upgrade import target_level
from fusee.admin.status.group_view import (
    HAS_LOG,
    RESERVED,
    SET_BACK,
    GroupView,
    LastKnown,
    Learner,
    PrimaryInfo,
    Reason,
    ReasonCode,
    ReplicaRole,
    ReplicaView,
    RunCounts,
    State,
)
from fusee.admin.status.problems import ENGINE_CODES, remedy_of
from fusee.admin.status.replies import NoReply, PollResult
from fusee.base.deploy_verdict import DeployState, DeployVerdict
from fusee.base.limits import MEMBERS_MAX
from fusee.cli.backup.output import size_of
from fusee.cli.cluster.pool_output import pools_document, print_pools
from fusee.cli.cluster.worker_output import (
    checked_workers,
    print_workers,
    worker_builds,
    worker_header,
    workers_document,
)
from fusee.cli.exit_codes import ExitCode
from fusee.cli.output import (
    JSON,
    TSV,
    duration,
    print_json,
    print_table,
    print_tsv,
    timestamp,
    visible,
)
from fusee.cli.suggestions import with_target
from fusee.wire.admin_messages import ReplicaCondition
lazy from fusee.base.store_usage import StoreUsage

JSON_FORMAT = 1
"""The version of the JSON document of `cluster status`. Keys are only ever added."""

COLUMNS = (
    " ", "REPLICA", "ADDRESS", "ROLE", "STATUS", "VIEW", "DURABLE", "COMMIT", "LAG", "RTT",
    "VERSION", "SEEN",
)  # fmt: skip
WIDE = ("LAG_OPS", "LAG_BYTES", "SILENCE_MS", "QUORUM_MS")
NUMBERS = ("VIEW", "DURABLE", "COMMIT", "LAG", "RTT", "SEEN", *WIDE)

CLEAR = "\x1b[H\x1b[2J"
_ADVISED = {
    ReasonCode.REPLICA_UNREACHABLE,
    ReasonCode.REPLICA_BLANK,
    ReasonCode.NO_QUORUM,
    ReasonCode.NO_PRIMARY,
}
"""The problems for which `advice_on` has more exact advice than their general remedy."""
_INTERRUPTED_INIT = "An init was interrupted; repeat it to finish"
EXITS = {
    State.HEALTHY: ExitCode.OK,
    State.DEGRADED: ExitCode.DEGRADED,
    State.UNAVAILABLE: ExitCode.UNAVAILABLE,
}


def time_of(at_us: int) -> datetime:
    """Convert microseconds since the Unix epoch to a UTC datetime."""
    return datetime.fromtimestamp(at_us / 1e6, UTC)


def print_header(pairs: Sequence[tuple[str, str, str, str]]) -> None:
    """Print two names and their values on each line."""
    width = max(len(left) for _, left, _, _ in pairs) + 5
    for name, left, other, right in pairs:
        click.echo(f"{name:<8}  {left:<{width}}{other:<6}  {right}".rstrip())


def print_group(view: GroupView, *, is_wide: bool) -> None:
    """Print a group's status as text."""
    print_header(_header(view))
    # A server runs no code, so only its workers have builds.
    engines = [(one.name, one.build) for one in view.replicas if one.is_reachable]
    print_builds(engines if view.workers is None else worker_builds(view.workers))
    click.echo()
    print_replicas(view.replicas, is_wide=is_wide)
    if view.workers is not None:
        print_workers(view.workers, is_wide=is_wide)
    print_pools(view.pools)
    advice = advice_on(view)
    if advice:
        click.echo()
    for line in advice:
        click.echo(with_target(line))
    checked = [(one.name, one.deploy_check) for one in view.replicas]
    notes = [*repairs_of(view), *deploy_notes([*checked, *checked_workers(view.workers)])]
    if notes:
        click.echo()
    for line in notes:
        click.echo(line)


def print_builds(processes: Sequence[tuple[str, str | None]]) -> None:
    """Print the header's line about the builds of some processes, unless all are unknown."""
    names: dict[str | None, list[str]] = {}
    for name, build in processes:
        names.setdefault(build, []).append(name)
    if any(names):
        parts = [
            f"{build or 'unknown'} on {', '.join(who)}" if len(names) > 1 else str(build)
            for build, who in names.items()
        ]
        click.echo(f"{'build':<8}  {visible('; '.join(parts))}")


def deploy_notes(checked: Sequence[tuple[str, DeployVerdict | None]]) -> list[str]:
    """Say how the first of these processes have passed their deploy checks. Others are problems."""
    lines = [f"{name} {one.outcome}" for name, one in checked if one and _is_notable(one)]
    return [visible(line) for line in lines[:MEMBERS_MAX]]


def _is_notable(verdict: DeployVerdict) -> bool:
    if verdict.state is DeployState.PASSED:
        return verdict.open_runs > 0 or verdict.has_skipped_inputs
    return verdict.state is DeployState.ACCEPTED


def print_problems(
    state: State, reasons: Sequence[Reason], slots: Mapping[str, int], output: str
) -> None:
    """Print a state and each problem with its remedy. `slots` has each member's slot."""
    if output == JSON:
        print_json({"state": state, "reasons": reasons_document(reasons, slots)})
    elif output == TSV:
        rows = [(str(one.code), one.text, " ".join(remedy_lines([one]))) for one in reasons]
        print_tsv(("CODE", "PROBLEM", "REMEDY"), rows)
    else:
        click.echo(state)
        for one in reasons:
            click.echo("\n    ".join([visible(one.text), *remedy_lines([one])]))


def repairs_of(view: GroupView) -> list[str]:
    """Return a line for each repaired disk. A disk with repeated damage needs replacing."""
    return [
        f"{replica.name}: damage found on its disk and repaired: {replica.repaired}, last"
        f" {_age(replica.repaired_ago_ms)} ago"
        for replica in view.replicas
        if replica.repaired_ago_ms is not None
    ]


def _header(view: GroupView) -> list[tuple[str, str, str, str]]:
    identity = f" ({view.group_id.hex()[:8]})" if view.is_initialised else ""
    # Without a primary, the first reason is enough. The table shows each replica's problem.
    reasons = view.reasons[:1] if view.primary is None else view.reasons
    why = f": {', '.join(reason.text for reason in reasons)}" if reasons else ""
    pairs = [("cluster", view.cluster + identity, "state", f"{view.state}{why}")]
    if not view.is_initialised:
        return pairs
    spare = f"{view.spare or 'none'} to spare"
    primary, last = view.primary, view.last_primary
    if primary is not None:
        quorum = f"{view.quorum} of {len(view.replicas)}, {spare}"
        pairs.append(("primary", _primary_text(primary, view.seen_at_us), "quorum", quorum))
    else:
        pairs.append(("primary", "none known", "last" if last else "", _past_text(last)))
    at_least = "" if primary is not None else "at least "
    at = timestamp(time_of(view.seen_at_us))
    seen = f"{at} through {view.seen_through}"
    pairs.append(("commit", f"{at_least}{view.commit_op:,}", "seen", seen))
    pairs.append(("format", _level_text(view), "waits", _silence_text(view)))
    if primary is not None:
        pairs.append(("runs", *runs_cells(view.runs)))
    if stores := [(one.store, one.name) for one in view.replicas if one.store is not None]:
        largest, name = max(stores, key=lambda found: found[0].size_bytes)
        pairs.append(store_header(largest, f" on {name}"))
    if view.workers is not None:
        pairs.append(worker_header(view.workers))
    return pairs


def runs_cells(runs: RunCounts | None) -> tuple[str, str, str]:
    """Return the rest of the header's line about runs."""
    if runs is None:
        return "?", "held", "? (the primary has not counted them)"
    held = ", ".join(f"{count:,} {reason}" for reason, count in runs.held.items())
    return f"{runs.open:,} open", "held", held or "none"


def store_header(store: StoreUsage, where: str = "") -> tuple[str, str, str, str]:
    """Return the header's line about a run store."""
    compacting = ", compacting" if store.is_compacting else ""
    size, free = size_of(store.size_bytes), size_of(store.free_bytes)
    return "store", size + where, "free", f"{free} of it{compacting}"


def store_document(store: StoreUsage | None) -> dict[str, Any]:
    """Return the key `store` of a JSON document, or no key if the size is unknown."""
    if store is None:
        return {}
    return {"store": {"size_bytes": store.size_bytes, "free_bytes": store.free_bytes}}


def _level_text(view: GroupView) -> str:
    is_upgrading = target_level(view) > view.format_level
    return f"level {view.format_level}{', upgrade not finalized' if is_upgrading else ''}"


def _silence_text(view: GroupView) -> str:
    """Say how long the group waits for a silent primary, and whether back-off is the reason."""
    silence_ms = max(one.silence_ms or 0 for one in view.replicas)
    if not silence_ms:
        return "?"
    is_backoff = any(one.backoff_ms == silence_ms for one in view.replicas)
    why = " (back-off after a pause)" if is_backoff else ""
    return f"{duration(silence_ms * 1000)} for a silent primary{why}"


def _primary_text(primary: PrimaryInfo, now_us: int) -> str:
    text = f"{primary.replica}, view {primary.view}"
    if not primary.since_us:
        return text
    return f"{text}, for {_age(max(0, now_us - primary.since_us) // 1000)}"


def _past_text(last: PrimaryInfo | None) -> str:
    if last is None:
        return ""
    until = "" if last.silent_ms is None else f", until {_age(last.silent_ms)} ago"
    return f"{last.replica}, view {last.view}{until}"


# ---------------------------------------------------------------- the table


def print_replicas(
    replicas: Sequence[ReplicaView], *, is_tsv: bool = False, is_wide: bool = False
) -> None:
    """Print a line for each replica."""
    columns = COLUMNS + WIDE if is_wide else COLUMNS
    rows = [_row(one) + _wide(one) if is_wide else _row(one) for one in replicas]
    if is_tsv:
        print_tsv(("MARK", *columns[1:]), rows)
    else:
        print_table(columns, rows, numbers=NUMBERS)


def _wide(replica: ReplicaView) -> tuple[str, ...]:
    numbers = (replica.lag_ops, replica.lag_bytes, replica.silence_ms, replica.quorum_ms)
    cells = tuple("?" if number is None else f"{number:,}" for number in numbers)
    return ("-", "-", *cells[2:]) if replica.role is ReplicaRole.PRIMARY else cells


def _row(replica: ReplicaView) -> tuple[str, ...]:
    if not replica.is_reachable:
        known = replica.last_known or LastKnown()
        return (
            "!", replica.name, replica.address, "?", "unreachable", _past(known.view),
            _past(known.durable_op), _past(known.commit_op), "?", "?",
            f"{known.version}?" if known.version else "?",
            "?" if known.age_ms is None else _age(known.age_ms),
        )  # fmt: skip
    mark = "*" if replica.role is ReplicaRole.PRIMARY else " " if replica.is_active else "!"
    status = " ".join((replica.status or "", *replica.flags))
    return (
        mark, replica.name, replica.address, str(replica.role), status, _now(replica.view),
        _now(replica.durable_op), _now(replica.commit_op), _lag(replica),
        duration(replica.rtt_us), replica.version or "?", "0s",
    )  # fmt: skip


def _now(number: int | None) -> str:
    return "-" if number is None else f"{number:,}"


def _past(number: int | None) -> str:
    return "?" if number is None else f"{number:,}?"


def _lag(replica: ReplicaView) -> str:
    if replica.role is ReplicaRole.PRIMARY:
        return "-"
    if replica.lag_ops is None:
        return "?"
    if replica.lag_ms is None:
        return f"{replica.lag_ops:,} ops"
    return duration(replica.lag_ms * 1000) if replica.lag_ms else "0 ms"


def _age(age_ms: int) -> str:
    if age_ms < 1000:
        return f"{age_ms} ms"
    return f"{age_ms // 1000}s" if age_ms < 180_000 else duration(age_ms * 1000)


# ---------------------------------------------------------------- advice


def advice_on(view: GroupView) -> list[str]:
    """Return the operator's next steps; empty for a healthy group."""
    lines: list[str] = []
    for replica in view.replicas:
        if replica.text:
            lines.append(f"{replica.name}: {visible(replica.text)}")
        if replica.trouble == "connection_refused" and not replica.is_seen_by_peers:
            lines.append(
                "    its process has exited or its port is closed: check its log on that host"
            )
        if (
            view.epoch
            and replica.status == ReplicaCondition.BLANK
            and RESERVED not in replica.flags
        ):
            when = "" if view.primary is not None else ", once the group has a primary"
            lines += [
                f"{replica.name} is running on an empty directory: restart it on its original"
                " directory, if that still exists. Do not run init.",
                f"    If that directory is lost{when}: fusee cluster replace {replica.name} --with"
                f" {replica.address}",
            ]
    if not view.is_initialised:
        return [*lines, *_init_advice(view)]
    lines += [f"not a member, does not count: {foreign.text}" for foreign in view.foreign_replicas]
    lines += _learner_advice(view)
    codes = {reason.code for reason in view.reasons}
    lines += remedy_lines([one for one in view.reasons if one.code not in _ADVISED])
    silent = [one for one in view.replicas if not (one.is_reachable or one.has_expired_certificate)]
    gone = [one.name for one in silent if one.trouble != SET_BACK]
    is_working = view.primary is not None and view.state is not State.UNAVAILABLE
    if any(RESERVED in one.flags for one in view.replicas):
        lines.append(_interrupted_init_advice(view))
    elif ReasonCode.NO_QUORUM in codes and not view.reasons[0].remedy:
        who = " or ".join(gone) or "the lost directories"
        lines.append(
            f"Bring back {who}; no data is lost as long as their disks are intact. Do not run init."
        )
        lines.append("If they are permanently lost, see: fusee cluster recover --help")
    elif ReasonCode.NO_PRIMARY in codes:
        causes = [one for one in view.reasons if one.code is ReasonCode.NO_PRIMARY and one.remedy]
        wait = "A view change takes about a second at most: check again, or use --watch 1"
        lines += [line for line in remedy_lines(causes) or [wait] if line not in lines]
    elif unreached := {one.name for one in view.replicas if one.is_seen_by_peers}:
        remedies = remedy_lines([one for one in view.reasons if one.replica in unreached])
        lines += [line for line in remedies if line not in lines]
    elif is_working and codes.difference(ENGINE_CODES) and not view.spare:
        remedy = f": bring back {' and '.join(gone)}" if gone else ""
        lines.append(f"Losing one more replica stops commits{remedy}")
    return lines


def remedy_lines(reasons: Sequence[Reason]) -> list[str]:
    """Return the remedies of some problems, without repetitions."""
    lines = (line for one in reasons for line in with_target(remedy_of(one)).split("\n"))
    return [visible(line) for line in dict.fromkeys(lines)]


def _init_advice(view: GroupView) -> list[str]:
    """Return advice on how to turn blank replicas into a group."""
    lines = [f"also needed: {foreign.text}" for foreign in view.foreign_replicas]
    begun = _INTERRUPTED_INIT if view.group_id else ""
    seeds = ",".join(view.planned) or "ADDRESS for each replica"
    old = next((one.name for one in view.replicas if HAS_LOG in one.flags), None)
    command = f"fusee cluster init --seed {seeds}{f' --from {old}' if old else ''}"
    return [*lines, f"{begun or 'To create the group, once all replicas answer'}: {command}"]


def _interrupted_init_advice(view: GroupView) -> str:
    """Return advice for replicas that an interrupted init has only reserved."""
    return (
        f"{_INTERRUPTED_INIT}: fusee cluster init --seed"
        f" {','.join(one.address for one in view.replicas)}"
    )


def _learner_advice(view: GroupView) -> list[str]:
    """Return each learner's progress, and the command that resumes adding it."""
    lines = [_learner_line(one) for one in view.joining_replicas]
    idle = [one for one in view.joining_replicas if not one.is_awaited]
    joining = [one.address for one in idle if one.slot >= len(view.replicas)]
    if joining:
        more = "" if len(joining) > 1 else ",ADDRESS"
        lines.append(f"To resume: fusee cluster grow --with {','.join(joining)}{more}")
    elif view.replicas and not view.joining_replicas and len(view.replicas) == 1:
        lines.append(
            "The group has one replica, so losing its disk loses data. Start two more on empty"
            " directories, then: fusee cluster grow --with ADDRESS,ADDRESS"
        )
    lines += [
        f"To resume: fusee cluster replace {one.name} --with {one.address}"
        for one in idle
        if one.slot < len(view.replicas)
    ]
    return lines


def _learner_line(one: Learner) -> str:
    who = f"{one.name} at {one.address} is joining"
    if not one.is_awaited:
        return f"{who}, but no grow or replace command is waiting for it"
    if one.lag_ops is None:
        return f"{who}, and may be copying the run store: the primary has not heard from it yet"
    return f"{who}: {one.lag_ops:,} batches behind"


# ---------------------------------------------------------------- JSON


def document_of(view: GroupView) -> dict[str, Any]:
    """Return the JSON document of a group (docs/reference/cli.md)."""
    slots = {replica.name: replica.slot for replica in view.replicas}
    return {
        "format": JSON_FORMAT,
        "cluster": {"name": view.cluster, "id": view.group_id.hex(), "epoch": view.epoch},
        "format_level": view.format_level,
        "state": view.state,
        "reasons": reasons_document(view.reasons, slots),
        "quorum": {
            "size": view.quorum,
            "members": len(view.replicas),
            "answering": view.answering,
            "spare": view.spare,
        },
        "primary": _primary_document(view.primary),
        "last_primary": _primary_document(view.last_primary),
        "commit_op": view.commit_op,
        "runs": runs_document(view.runs),
        "server": workers_document(view.workers),
        "pools": pools_document(view.pools),
        "observed": {"at": time_of(view.seen_at_us), "through": slots.get(view.seen_through)},
        "replicas": [_replica_document(replica) for replica in view.replicas],
        "strays": [
            {"address": foreign.address, "text": foreign.text} for foreign in view.foreign_replicas
        ],
        "newcomers": [_learner_document(one) for one in view.joining_replicas],
    }


def reasons_document(reasons: Sequence[Reason], slots: Mapping[str, int]) -> list[dict[str, Any]]:
    """Return the value of the JSON document's key `reasons`. `slots` has each member's slot."""
    return [
        {"code": one.code, "text": one.text}
        | ({"replica": slots[one.replica], "name": one.replica} if one.replica else {})
        | {"scope": "engine" if one.code in ENGINE_CODES else "replicas"}
        | {"remedy": with_target(remedy_of(one))}
        for one in reasons
    ]


def runs_document(runs: RunCounts | None) -> dict[str, Any] | None:
    """Return the value of the JSON document's key `runs`."""
    return None if runs is None else {"open": runs.open, "held": runs.held}


def unreachable_document(asked: Sequence[PollResult]) -> dict[str, Any]:
    """Return the JSON document for a poll that no replica answered."""
    silent = [one for one in asked if isinstance(one, NoReply)]
    reasons = [{"code": one.trouble, "address": one.address, "text": one.text} for one in silent]
    return {"format": JSON_FORMAT, "state": State.UNAVAILABLE, "reasons": reasons}


def _primary_document(leader: PrimaryInfo | None) -> dict[str, Any] | None:
    if leader is None:
        return None
    found = {"replica": leader.slot, "name": leader.replica, "view": leader.view}
    since = {"since": time_of(leader.since_us)} if leader.since_us else {}
    silent = {} if leader.silent_ms is None else {"silent_ms": leader.silent_ms}
    return found | since | silent


def _replica_document(replica: ReplicaView) -> dict[str, Any]:
    found: dict[str, Any] = {
        "index": replica.slot,
        "name": replica.name,
        "address": replica.address,
        "reachable": replica.is_reachable,
    }
    known = replica.last_known
    if not replica.is_reachable:
        past: dict[str, Any] = {}
        if known is not None:
            age = {} if known.age_ms is None else {"age_s": known.age_ms // 1000}
            past = age | _present(known, ("view", "durable_op", "commit_op", "version"))
        if replica.is_seen_by_peers:
            found["seen_by_peers"] = True
        return found | {"error": replica.trouble, "text": replica.text, "last_known": past}
    numbers = ("view", "durable_op", "commit_op", "lag_ms", "lag_ops", "lag_bytes", "rtt_us")
    found |= {"role": replica.role, "status": replica.status, "flags": replica.flags}
    more = ("clock_ms", "repaired", "repaired_ago_ms", "refused", "silence_ms", "quorum_ms")
    last = ("backoff_ms", "readable_level", "deploy_check", "build")
    found |= _present(replica, (*numbers, "version", *more, *last))
    return found | store_document(replica.store)


def _learner_document(one: Learner) -> dict[str, Any]:
    found = {"index": one.slot, "name": one.name, "address": one.address, "status": one.status}
    return found | {"awaited": one.is_awaited} | _present(one, ("lag_ops",))


def _present(source: object, names: Sequence[str]) -> dict[str, Any]:
    values = {name: getattr(source, name) for name in names}
    return {name: value for name, value in values.items() if value is not None}
