"""`fusee cluster recover`: salvage the log of a group that has permanently lost its quorum.

Among the logs that reach the highest commit, the command chooses by epoch, then by view, and then
by op. The column EPOCH is the epoch of the log, although a lagging replica may know of a later one.
A damaged batch is taken from another directory. If none has it, the recovered log ends before that
batch, and the command says so.
"""

import asyncio
import os
import time
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import click
from msgspec.structs import replace

from fusee.admin.plans.recover import CannotRecover, RecoveryPlan, plan_recovery
from fusee.base.clock_corrections import NO_CORRECTIONS, ClockCorrections
from fusee.base.errors import AcknowledgedDataLost, DirectoryRefused
from fusee.cli.cluster.recover_backup import BackupComparison, compare_with_backup
from fusee.cli.cluster.status_output import time_of
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.host_config import config_defaults
from fusee.cli.options import output_option
from fusee.cli.output import (
    JSON,
    TSV,
    duration,
    print_json,
    print_table,
    print_tsv,
    print_warning,
    timestamp,
)
from fusee.cli.target.group import GroupTarget, reply_timeout_option, seeded_options
from fusee.io.disk.new_directory import check_new
from fusee.io.wal.read_only import ReadOnlyLog, WholeLog, read_replica_log
from fusee.log.superblock import Origin
from fusee.offline.clone import CloneResult, copy_directory, cover
from fusee.offline.corrections import find_corrections
from fusee.offline.directory import closed_directory
from fusee.vr.quorum import quorum_size
from fusee.vr.reconfig.members import is_replaced
lazy from fusee.admin.status.replies import PollResult

_COLUMNS = ("", "REPLICA", "DIRECTORY", "EPOCH", "LOG VIEW", "HEAD", "COMMIT", "NEWEST RECORD")
_NUMBERS = ("EPOCH", "LOG VIEW", "HEAD", "COMMIT")
_REPEATED_STEPS = (
    "Steps whose results are lost run again. Such a step may get its old idempotency key with"
    " ANOTHER input, for example if it takes the result of an earlier step that is lost too"
)
_PAUSED = (
    "The recovered data is paused: no workflow code, step or timer runs. Reconcile the open runs"
    " with the services that their steps call, and then run: fusee backup resume"
)
_NOT_PAUSED = (
    "Runs continue as soon as the recovered data is opened. To reconcile them first with the"
    " services that their steps call, recover with --paused"
)


@click.command("recover")
@click.argument(
    "directories", metavar="DIR...", nargs=-1, required=True, type=click.Path(path_type=Path)
)
@click.option(
    "--to",
    metavar="NEWDIR",
    type=click.Path(path_type=Path),
    help="The directory to create for the recovered data. It must not contain anything yet.",
)
@click.option(
    "--accept-data-loss",
    is_flag=True,
    help="Perform the recovery. Without this flag, only the plan is shown.",
)
@click.option(
    "--paused",
    "is_paused",
    is_flag=True,
    help="Run nothing on the recovered data until `fusee backup resume`. Recommended.",
)
@output_option
@reply_timeout_option
@seeded_options
def recover(
    target: GroupTarget,
    output: str,
    directories: tuple[Path, ...],
    to: Path | None,
    accept_data_loss: bool,
    is_paused: bool,
) -> None:
    """Recover the data of a group that has permanently lost its quorum.

    DIR... are all the surviving directories of its replicas; none may be open. The newest log is
    copied to NEWDIR as a standalone engine with a new identity, so that no replica of the old group
    can rejoin it. The old directories are not changed.

    The command first shows what may be lost, and whether the configured backup is newer. It
    refuses while a quorum could still be restored.

    A step whose result is lost runs again, and may get its old idempotency key with another input.
    With --paused you can reconcile the open runs before that happens.
    """
    if accept_data_loss != (to is not None):
        raise click.UsageError("--accept-data-loss and --to NEWDIR must be given together")
    if to is not None:
        check_new(to)
    with ExitStack() as stack:
        remains = _read_all(stack, directories)
        try:
            plan = plan_recovery(remains, asyncio.run(_ask_members(target, remains)))
        except CannotRecover as error:
            raise CommandFailed(ExitCode.REFUSED, f"refused: {error}") from None
        corrections = _corrections_of(remains, plan.best)
        plan = _in_real_time(plan, corrections)
        config, backup = config_defaults().backup, None
        if config is not None:
            backup = compare_with_backup(config, remains[plan.best], plan.last_op)
        if output != JSON:
            _show(plan, remains, corrections, output)
        if backup is not None and (backup.is_newer or backup.error):
            print_warning(backup.text)
        elif backup is not None and output not in (JSON, TSV):
            click.echo(backup.text)
        copied = None if to is None else _carry_out(to, plan, remains, is_paused=is_paused)
    if output == JSON:
        print_json(_document(plan, remains, backup, copied, is_paused=is_paused))
    if copied is not None:
        print_warning(f"{_REPEATED_STEPS}. {_PAUSED if is_paused else _NOT_PAUSED}")
    elif output in (JSON, TSV):
        print_warning(_REPEATED_STEPS)
    if copied is None:
        raise CommandFailed(
            ExitCode.REFUSED,
            "nothing was changed. To recover from this log, repeat the command with --to NEWDIR"
            " --accept-data-loss. Add --paused, so that no step runs until you have reviewed the"
            " runs",
        )
    if output != JSON:
        name = _name_of(remains[plan.best])
        click.echo(f"recovered: {copied.path}, group {copied.group_id.hex()}")
        click.echo(
            f"Open it as a standalone engine, or start it as replica {name} with other replicas on"
            f" empty directories and run: fusee cluster init --from {name}. Never start a replica"
            " on an old directory again",
            err=True,
        )


def _read_all(stack: ExitStack, directories: Sequence[Path]) -> dict[str, ReadOnlyLog]:
    """Lock and read every directory. Report those that cannot be read."""
    remains: dict[str, ReadOnlyLog] = {}
    for path in {os.path.realpath(one): one for one in directories}.values():
        device = stack.enter_context(closed_directory(path))
        click.echo(f"reading the whole log of {path}", err=True)  # A long log takes minutes.
        try:
            remains[str(path)] = cover(path, read_replica_log(device))
        except (DirectoryRefused, AcknowledgedDataLost) as error:
            click.echo(f"{path} cannot be used: {error}", err=True)
    if not remains:
        raise CommandFailed(
            ExitCode.REFUSED,
            "none of these directories has a usable log; try another directory or a backup",
        )
    return remains


async def _ask_members(
    target: GroupTarget, remains: dict[str, ReadOnlyLog]
) -> Sequence[PollResult]:
    """Poll the seeds and every member that any of the directories lists."""
    known = [one.address for log in remains.values() for one in log.superblock.members]
    return await target.ask_all([*target.seeds, *known])


def _corrections_of(remains: dict[str, ReadOnlyLog], best: str) -> ClockCorrections:
    corrections = find_corrections(remains, best)
    if corrections is None:
        print_warning(
            "no run store can be read. If fusee cluster correct-time was ever used in this group,"
            " the times of these logs are shown too late by the corrected difference"
        )
    return corrections or NO_CORRECTIONS


def _in_real_time(plan: RecoveryPlan, corrections: ClockCorrections) -> RecoveryPlan:
    """Return a plan with real times, for display (TM-4)."""
    return replace(
        plan,
        last_us=plan.last_us and corrections.real_us(plan.last_us),
        commit_us=plan.commit_us and corrections.real_us(plan.commit_us),
    )


def _carry_out(
    to: Path, plan: RecoveryPlan, remains: dict[str, ReadOnlyLog], *, is_paused: bool
) -> CloneResult:
    best = remains[plan.best]
    others = {path: log for path, log in remains.items() if path != plan.best}
    origin = Origin("recovered", time.time_ns() // 1000, plan.group_id)
    refusals: list[DirectoryRefused] = []
    for path, owner in {plan.best: best, **others}.items():
        batches = best.batches(list(others.values()))
        try:
            log = WholeLog(owner.superblock, best.begin, batches)
            return copy_directory(to, Path(path), log, origin, is_paused=is_paused)
        except DirectoryRefused as error:
            refusals.append(error)
        if not best.begin.op:
            break  # No run store was needed, so another replica's store would not help.
    raise refusals[0]


# ---------------------------------------------------------------- output


def _name_of(log: ReadOnlyLog) -> str:
    own = log.superblock.own
    return "(replaced)" if own is None or is_replaced(log.superblock) else own.name


def _show(
    plan: RecoveryPlan, remains: dict[str, ReadOnlyLog], corrections: ClockCorrections, output: str
) -> None:
    rows = [
        (
            "*" if path == plan.best else "",
            _name_of(log),
            path,
            str(log.epoch),
            str(log.log_view),
            f"{log.log.head.op:,}",
            f"{log.commit_op:,}",
            timestamp(time_of(corrections.real_us(log.end.ts_us))) if log.end.ts_us else "-",
        )
        for path, log in remains.items()
    ]
    if output == TSV:
        print_tsv(("MARK", *_COLUMNS[1:]), rows)
        return
    count = len(plan.members)
    click.echo(
        f"group {plan.group_id.hex()}, epoch {plan.epoch}: {quorum_size(count)} of {count}"
        f" replicas are needed ({', '.join(one.name for one in plan.members)})\n"
    )
    print_table(_COLUMNS, rows, numbers=_NUMBERS)
    click.echo()
    for line in plan.missing:
        click.echo(line)
    if plan.missing:
        click.echo(
            "Make sure that they are stopped: a replica that does not answer may still be"
            " running.\n"
        )
    for line in _lines_of(plan):
        click.echo(line)


def _lines_of(plan: RecoveryPlan) -> list[str]:
    """Describe what is kept and what may be lost."""
    commit_us, last_us = plan.commit_us, plan.last_us
    lines = [
        "kept: everything that this replica knew to be committed, up to op"
        f" {plan.commit_op:,}{_moment(commit_us)}"
    ]
    if plan.last_op > plan.commit_op:
        lines.append(
            "kept as well, though perhaps never committed: later batches up to op"
            f" {plan.last_op:,}{_moment(last_us)}"
        )
    since = f" since {timestamp(time_of(commit_us))}" if commit_us else ""
    lines.append(f"may be lost: anything else that the group acknowledged{since}")
    if plan.damaged_op is not None:
        lines.append(
            f"lost: op {plan.damaged_op:,} and all later ops; it is damaged in every directory"
            " given here. Add another directory if you have one"
        )
    if plan.is_end_unclear:
        lines.append("may be lost: the end of this log, which cannot be read")
    return [*lines, _REPEATED_STEPS]


def _moment(at_us: int | None) -> str:
    if not at_us:
        return ""
    age_us = max(0, time.time_ns() // 1000 - at_us)
    return f", written {timestamp(time_of(at_us))} ({duration(age_us)} ago)"


def _document(
    plan: RecoveryPlan,
    remains: dict[str, ReadOnlyLog],
    backup: BackupComparison | None,
    copied: CloneResult | None,
    *,
    is_paused: bool,
) -> dict[str, Any]:
    logs = [
        {
            "directory": path,
            "name": _name_of(log),
            "epoch": log.epoch,
            "log_view": log.log_view,
            "head_op": log.log.head.op,
            "commit_op": log.commit_op,
        }
        for path, log in remains.items()
    ]
    new = None if copied is None else {"directory": str(copied.path), "id": copied.group_id.hex()}
    return {
        "id": plan.group_id.hex(),
        "epoch": plan.epoch,
        "directories": logs,
        "newest": plan.best,
        "kept_op": plan.last_op,
        "kept_until": time_of(plan.last_us) if plan.last_us else None,
        "certain_op": plan.commit_op,
        "certain_until": time_of(plan.commit_us) if plan.commit_us else None,
        "damaged_op": plan.damaged_op,
        "missing": plan.missing,
        "backup": None if backup is None else backup.document(),
        "recovered": new,
        "paused": is_paused,
    }
