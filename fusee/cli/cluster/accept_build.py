"""`fusee cluster accept-build`: let a build serve although it fails its deploy check (DC-11)."""

import asyncio
import functools
import os
from collections.abc import Callable
from typing import Any
lazy from pathlib import Path

import click

from fusee.admin.messages import AcceptBuild, OwnerInfo, Refusal, RefusalKind
from fusee.admin.socket.client import NoOwner, OwnerClient, OwnerLost
from fusee.admin.status.engine_status import ask_engine
from fusee.admin.status.poll import NoAnswer
from fusee.base.limits import BUILD_BYTES_MAX
from fusee.cli.cluster.handover import operator_name
from fusee.cli.exit_codes import CommandFailed, ExitCode, failure_of_refusal
from fusee.cli.options import output_option
from fusee.cli.output import JSON, TSV, print_json, print_note, print_tsv, visible
from fusee.cli.target.group import (
    GroupTarget,
    StandaloneDirectory,
    group_options,
    reply_timeout_option,
    require_initialised,
)
from fusee.io.host.environment import Environment
from fusee.replay.deploy_files import ACCEPTED_FILE, DeployFiles
lazy from fusee.admin.status.group_view import GroupView, ReplicaView


def _or_standalone(command: Callable[..., None]) -> Callable[..., None]:
    """Let the command also serve a standalone engine or server, whether or not it is running."""

    @functools.wraps(command)
    def run(*, build: str, output: str, **more: Any) -> None:
        if not (build.isprintable() and 0 < len(build.encode()) <= BUILD_BYTES_MAX):
            text = f"a build has 1 to {BUILD_BYTES_MAX} bytes of printable text"
            raise click.BadParameter(text, param_hint="BUILD")
        try:
            command(build=build, output=output, **more)
        except StandaloneDirectory as standalone:
            _accept_in(standalone.directory, build, more["reply_s"])
            _print_result(build, [str(standalone.directory)], output)

    return run


@click.command("accept-build")
@click.argument("build")
@reply_timeout_option
@output_option
@_or_standalone
@group_options
def accept_build(target: GroupTarget, build: str, output: str) -> None:
    """Let BUILD serve although it fails its deploy check.

    The runs that it cannot continue will be held, or go on wrongly. For one hour, every replica,
    worker or standalone engine of that build counts as passed. The message of the failed check
    names the build; one without a name is called "unknown".

    With --dir it also reaches a standalone engine or server, running or not.
    """
    view = require_initialised(target.poll())
    accepted = asyncio.run(_accept_at_replicas(target, view, build))
    if not accepted:
        text = "no replica has taken the acceptance: it needs one of this release that is open"
        raise CommandFailed(ExitCode.UNAVAILABLE, f"{text}; see: fusee cluster status")
    _print_result(build, accepted, output)
    if others := [one.name for one in view.replicas if one.name not in accepted]:
        print_note(f"{', '.join(others)} will learn of it from those at the next start")


async def _accept_at_replicas(target: GroupTarget, view: GroupView, build: str) -> list[str]:
    request = AcceptBuild(build, operator_name())

    async def accepts(replica: ReplicaView) -> bool:
        try:
            return isinstance(
                await ask_engine(replica, request, target.tls, target.reply_s), OwnerInfo
            )
        except NoAnswer:
            return False

    members = [one for one in view.replicas if one.is_reachable]
    answers = await asyncio.gather(*map(accepts, members))
    return [one.name for one, has_accepted in zip(members, answers, strict=True) if has_accepted]


def _accept_in(directory: Path, build: str, timeout_s: float) -> None:
    try:
        with OwnerClient.connect(directory, timeout_s) as client:
            answer = client.ask(AcceptBuild(build, operator_name()))
    except NoOwner:
        answer = None
    except OwnerLost as error:
        raise CommandFailed(ExitCode.UNKNOWN, f"{error}; run this command again") from None
    if isinstance(answer, Refusal) and answer.kind != RefusalKind.BAD_FRAME:
        raise failure_of_refusal(answer, changes=True)
    if not isinstance(answer, OwnerInfo):  # An engine of an older release leaves the file alone.
        _write_acceptance(directory, build)


def _write_acceptance(directory: Path, build: str) -> None:
    try:
        DeployFiles(directory, Environment()).accept(build)
        if os.geteuid() == 0:  # The engine's own user must be able to read it.
            owner = directory.stat()
            os.chown(directory / ACCEPTED_FILE, owner.st_uid, owner.st_gid, follow_symlinks=False)
    except OSError as error:
        text = f"cannot write to {directory} ({error.strerror}); run this as the engine's user"
        raise CommandFailed(ExitCode.FAILED, text) from None


def _print_result(build: str, places: list[str], output: str) -> None:
    if output == JSON:
        print_json({"build": build, "accepted_at": places})
    elif output == TSV:
        print_tsv(("BUILD", "ACCEPTED_AT"), [(build, place) for place in places])
    else:
        click.echo(visible(f"accepted the build {build} for one hour at {', '.join(places)}"))
