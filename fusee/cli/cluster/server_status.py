"""`fusee cluster status` for a standalone engine or server, reached through its directory."""

import asyncio
import functools
import sys
import time
from collections.abc import Callable, Generator
from contextlib import contextmanager
from typing import Any
lazy from pathlib import Path

import click

from fusee.admin.messages import AskCount, AskInfo, AskRuns, OwnerInfo, Refusal
from fusee.admin.socket.client import NoOwner, OwnerClient, OwnerLost
from fusee.admin.status.engine_status import EngineStatus, count_of, page_of, standalone_status
from fusee.cli.cluster.pool_output import pools_document, print_pools
from fusee.cli.cluster.status_output import (
    CLEAR,
    EXITS,
    JSON_FORMAT,
    deploy_notes,
    print_builds,
    print_header,
    print_problems,
    reasons_document,
    remedy_lines,
    runs_cells,
    runs_document,
    store_document,
    store_header,
)
from fusee.cli.cluster.worker_output import (
    checked_workers,
    print_workers,
    worker_builds,
    worker_header,
    workers_document,
)
from fusee.cli.exit_codes import CommandFailed, ExitCode, failure_of_refusal
from fusee.cli.output import JSON, TSV, print_json
from fusee.cli.target.group import StandaloneDirectory
lazy from fusee.engine.reports.list_types import ListRequest, RunCount, RunPage


def or_standalone(command: Callable[..., None]) -> Callable[..., None]:
    """Let the command show a standalone engine or server if its directory belongs to no group."""

    @functools.wraps(command)
    def run(
        *, output: str, every_s: float | None, is_wide: bool, needs_all: bool, **more: Any
    ) -> None:
        try:
            command(output=output, every_s=every_s, is_wide=is_wide, needs_all=needs_all, **more)
            return
        except StandaloneDirectory as found:
            standalone = found
        ends_unless_healthy = every_s is None or needs_all
        while True:
            if every_s is not None and output != JSON and sys.stdout.isatty():
                click.echo(CLEAR, nl=False)
            try:
                status = ask_standalone(standalone, more["reply_s"])
            except CommandFailed as failure:
                if ends_unless_healthy or failure is standalone:
                    raise
                failure.show()
            else:
                directory, watches = standalone.directory, every_s is not None
                _show(directory, status, output, is_wide=is_wide, watches=watches)
                if ends_unless_healthy and EXITS[status.state]:
                    raise click.exceptions.Exit(EXITS[status.state])
            if every_s is None:
                return
            time.sleep(every_s)

    return run


def ask_standalone(standalone: StandaloneDirectory, timeout_s: float) -> EngineStatus:
    """Return the status of the directory's engine or server. Raises `CommandFailed`."""
    with _connect(standalone, timeout_s) as (client, info):

        async def count(query: str) -> RunCount | None:
            try:
                return count_of(client.ask(AskCount(query)))
            except OwnerLost:
                return None

        async def find(request: ListRequest) -> RunPage | None:
            try:
                return page_of(client.ask(AskRuns(request)))
            except OwnerLost:
                return None

        return asyncio.run(standalone_status(info, count, find))


@contextmanager
def connect_server(
    standalone: StandaloneDirectory, timeout_s: float
) -> Generator[tuple[OwnerClient, OwnerInfo]]:
    """Connect to the owner of the directory. Raises `CommandFailed` unless that is a server."""
    with _connect(standalone, timeout_s) as (client, info):
        if info.workers is None:
            raise standalone
        yield client, info


@contextmanager
def _connect(
    standalone: StandaloneDirectory, timeout_s: float
) -> Generator[tuple[OwnerClient, OwnerInfo]]:
    try:
        with OwnerClient.connect(standalone.directory, timeout_s) as client:
            info = client.ask(AskInfo())
            if isinstance(info, Refusal):
                raise failure_of_refusal(info, changes=False)
            if not isinstance(info, OwnerInfo):
                raise standalone
            yield client, info
    except NoOwner:
        text = (
            f"nothing is running in {standalone.directory}, which belongs to a standalone engine or"
            " server; start `fusee server` or the application, or for a group name a replica with"
            " --seed ADDRESS"
        )
        raise CommandFailed(ExitCode.NOT_FOUND, text) from None
    except OwnerLost as error:
        raise CommandFailed(ExitCode.UNREACHABLE, str(error)) from None


def _show(
    directory: Path, status: EngineStatus, output: str, *, is_wide: bool, watches: bool
) -> None:
    info, runs, reasons, _ = status
    report = info.workers
    if output == JSON:
        document: dict[str, Any] = {
            "format": JSON_FORMAT,
            "standalone": {"dir": str(directory), "pid": info.pid, "version": info.version},
            "format_level": info.format_level,
            "state": status.state,
            "reasons": reasons_document(reasons, {}),
            "runs": runs_document(runs),
            "server": workers_document(report),
            "pools": pools_document(info.pools),
        }
        document["standalone"] |= store_document(info.store)
        if info.build is not None:
            document["standalone"]["build"] = info.build
        if info.deploy_check is not None:
            document["deploy_check"] = info.deploy_check
        print_json(document, one_line=watches)
        sys.stdout.flush()
    elif output == TSV and report is not None:
        print_workers(report, is_wide=is_wide, is_tsv=True)
    elif output == TSV:
        print_problems(status.state, reasons, {}, output)
    else:
        why = f": {', '.join(reason.text for reason in reasons)}" if reasons else ""
        upgrading = ", upgrade not finalized" if info.readable_level > info.format_level else ""
        kind = "engine" if report is None else "server"
        print_header(
            [
                (kind, f"standalone, pid {info.pid}", "state", f"{status.state}{why}"),
                ("version", info.version, "format", f"level {info.format_level}{upgrading}"),
                ("runs", *runs_cells(runs)),
                *([] if info.store is None else [store_header(info.store)]),
                *([] if report is None else [worker_header(report)]),
            ]
        )
        print_builds([("", info.build)] if report is None else worker_builds(report))
        if report is not None:
            print_workers(report, is_wide=is_wide)
        print_pools(info.pools)
        if reasons:
            click.echo("\n" + "\n".join(remedy_lines(reasons)))
        if notes := deploy_notes([("the engine", info.deploy_check), *checked_workers(report)]):
            click.echo("\n" + "\n".join(notes))
