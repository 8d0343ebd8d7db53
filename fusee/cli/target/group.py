"""Choose the replicas that a command contacts, and report the failure if none answers."""

import asyncio
import dataclasses
import functools
import os
from collections.abc import Callable, Collection, Sequence
from pathlib import Path
from typing import Any, cast

import click
import msgspec

from fusee.admin.status.evaluate import evaluate_group
from fusee.admin.status.group_view import GroupView, Reason, ReasonCode
from fusee.admin.status.poll import MEMBER_S, NoAnswer, ask, poll_group
from fusee.admin.status.problems import remedy_of
from fusee.admin.status.replies import PollFailure, PollResult, Reply, group_of
from fusee.base.addresses import split_address
from fusee.base.errors import DirectoryRefused
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.host_config import config_defaults
from fusee.cli.options import Seconds, optional_dir_option, require_directory
from fusee.cli.seed_options import addresses_of, is_on_command_line, with_seed_flags
from fusee.io.net.tls import Tls, TlsFiles, TlsRefused
from fusee.offline.directory import NoFuseeDirectory, read_superblock
lazy from fusee.runtime.config import ClusterConfig
lazy from fusee.wire.admin_messages import Answer, Question

REPLY_S_MAX = 30.0
"""The most that one request gets of a `--timeout` that covers a whole operation."""

reply_timeout_option = click.option(
    "--timeout",
    "reply_s",
    type=Seconds(0, min_open=True),
    default=MEMBER_S,
    show_default=True,
    metavar="SECONDS",
    help="How long to wait for a replica's answer. Also takes a duration, such as 2m.",
)
"""For a command that has no other `--timeout`. Its value arrives as `GroupTarget.reply_s`."""


class StandaloneDirectory(CommandFailed):
    """The directory that should name the replicas belongs to no group."""

    def __init__(self, directory: Path) -> None:
        text = f"{directory} belongs to a standalone engine; name a replica with --seed ADDRESS"
        super().__init__(ExitCode.NOT_FOUND, text)
        self.directory = directory


class GroupTarget(msgspec.Struct, frozen=True):
    """The group that a command addresses. Any seed that answers reveals the other members."""

    seeds: tuple[str, ...]
    tls: Tls | None
    own_name: str = ""
    """The replica whose directory or configuration supplied the seeds; empty with `--seed`."""
    group_id: bytes = b""
    """The ID of the intended group; empty while only the seeds identify it."""
    reply_s: float = MEMBER_S
    """How long a replica may take to answer."""

    async def ask(self, address: str, question: Question, work_s: float = 0.0) -> Answer:
        """Send a request, on which the replica may work for `work_s`. Raises `NoAnswer`."""
        return await ask(address, question, self.tls, self.reply_s + work_s)

    async def ask_all(self, needed: Collection[str] = ()) -> list[PollResult]:
        """Poll the group, and wait for the addresses in `needed` even if no member hears them."""
        return await poll_group(self.seeds, self.tls, self.reply_s, needed=needed)

    async def find_primary(self, *more_seeds: str) -> GroupView | None:
        """Poll the group without waiting long for backups. Return None if no member answers."""
        seeds = (*self.seeds, *more_seeds)
        return self.evaluate(await poll_group(seeds, self.tls, self.reply_s, needs_backups=False))

    def poll(self) -> GroupView:
        """Poll the group and return its state. Fails with exit code 7 or 8 if none answers."""
        return self.evaluate_or_fail(asyncio.run(self.ask_all()))

    def evaluate_or_fail(self, asked: Sequence[PollResult]) -> GroupView:
        """Evaluate poll results. Fails with exit code 7 or 8 if no member answered."""
        view = self.evaluate(asked)
        if view is None:
            raise unreachable_failure(asked)
        return view

    def evaluate(
        self, asked: Sequence[PollResult], earlier: Sequence[Reply] = ()
    ) -> GroupView | None:
        """Evaluate poll results. Return None if no member answered."""
        view = evaluate_group(asked, earlier, self.group_id or group_of(asked, self.seeds))
        # If the group is known to exist, blank replicas at its addresses must not make it look
        # uninitialised.
        return None if self.group_id and view is not None and not view.is_initialised else view

    def pinned_to(self, view: GroupView) -> GroupTarget:
        """Return a target pinned to this group's ID, with all its members added as seeds."""
        seeds = tuple(dict.fromkeys((*self.seeds, *(one.address for one in view.replicas))))
        return msgspec.structs.replace(self, seeds=seeds, group_id=view.group_id)


def unreachable_failure(asked: Sequence[PollResult]) -> CommandFailed:
    """Build the failure for a poll that no member answered, with one line per address."""
    silent = [one for one in asked if not isinstance(one, Reply)]
    lines = "".join(f"\n  {_text_of(one)}" for one in asked)
    if any(one.is_expired for one in silent):
        remedy = remedy_of(Reason(ReasonCode.CERTIFICATE_EXPIRED, ""))
        return CommandFailed(ExitCode.NOT_AUTHORISED, f"no replica can be asked{lines}\n{remedy}")
    if any(one.trouble is PollFailure.NOT_AUTHORISED for one in silent):
        return CommandFailed(
            ExitCode.NOT_AUTHORISED,
            "no replica accepts this connection; give a certificate of the cluster with"
            " --tls-cert, --tls-key and --tls-ca" + lines,
        )
    return CommandFailed(
        ExitCode.UNREACHABLE,
        "no replica answers; check that the processes are running and that the addresses are"
        f" right{lines}",
    )


def _text_of(one: PollResult) -> str:
    if not isinstance(one, Reply):
        return one.text
    said = one.report
    return f"{said.name} answers at {one.address}, in status {said.status}, and is not a member"


def failure_of_call(error: NoAnswer) -> CommandFailed:
    """Convert a request that a replica did not answer to a command failure."""
    if error.was_sent:
        code = ExitCode.UNKNOWN
    elif error.trouble is PollFailure.NOT_AUTHORISED:
        code = ExitCode.NOT_AUTHORISED
    else:
        code = ExitCode.UNREACHABLE
    return CommandFailed(code, str(error))


def unknown_replica_failure(view: GroupView, name: str) -> CommandFailed:
    """Build the failure for an unknown replica name. It lists the known names."""
    known = ", ".join(one.name for one in view.replicas)
    return CommandFailed(
        ExitCode.NOT_FOUND, f"{view.cluster} has no replica {name!r}; it has {known}"
    )


def require_initialised(view: GroupView) -> GroupView:
    """Return `view` if the group is initialised, or fail with exit code 4."""
    if not view.is_initialised:
        raise CommandFailed(
            ExitCode.UNAVAILABLE,
            f"{view.cluster} is not initialised: run fusee cluster init --seed ADDRESS for each"
            " replica",
        )
    return view


def group_options[F: Callable[..., Any]](command: F) -> F:
    """Add the options that select a group, and pass the result to the command as `target`."""

    @functools.wraps(command)
    def run(*args: Any, target: GroupTarget, directory: Path | None, **kwargs: Any) -> Any:
        # An explicit --dir takes precedence over seeds from the environment.
        if not target.seeds or (
            is_on_command_line("directory") and not is_on_command_line("seeds")
        ):
            local = _target_on_this_host(directory, target.tls)
            target = msgspec.structs.replace(local, reply_s=target.reply_s)
        return command(*args, target=target, **kwargs)

    return cast("F", optional_dir_option(_seed_options(run)))


def _target_on_this_host(directory: Path | None, tls: Tls | None) -> GroupTarget:
    """Return the members that the directory knows, or else those of the configuration."""
    try:
        return _target_in(require_directory(directory), tls)
    except CommandFailed, DirectoryRefused, OSError:
        cluster = None if is_on_command_line("directory") else config_defaults().cluster
        if cluster is None:
            raise
        return GroupTarget(addresses_of(cluster), tls, cluster.me)


def seeded_options[F: Callable[..., Any]](command: F) -> F:
    """Like `group_options`, but without `--dir`. `target` may have no seeds."""

    @functools.wraps(command)
    def run(*args: Any, target: GroupTarget, **kwargs: Any) -> Any:
        if not target.seeds and (cluster := config_defaults().cluster) is not None:
            target = msgspec.structs.replace(target, seeds=addresses_of(cluster))
        return command(*args, target=target, **kwargs)

    return cast("F", _seed_options(run))


def _seed_options[F: Callable[..., Any]](command: F) -> F:
    @functools.wraps(command)
    def run(
        *args: Any,
        seeds: tuple[str, ...],
        tls_cert: Path | None,
        tls_key: Path | None,
        tls_ca: Path | None,
        **kwargs: Any,
    ) -> Any:
        reply_s = kwargs.pop("reply_s", None) or reply_time_within(kwargs["timeout_s"])
        target = GroupTarget(seeds, tls_of(tls_cert, tls_key, tls_ca), reply_s=reply_s)
        return command(*args, target=target, **kwargs)

    return with_seed_flags(cast("F", run))


def reply_time_within(timeout_s: float) -> float:
    """Return how long a replica may take to answer, given the `--timeout` of a whole operation."""
    is_given = is_on_command_line("timeout_s")
    return min(max(timeout_s, MEMBER_S), REPLY_S_MAX) if is_given else MEMBER_S


def tls_of(certificate: Path | None, key: Path | None, authority: Path | None) -> Tls | None:
    """Return the TLS settings from the options, or else from the configuration."""
    if certificate is None and key is None and authority is None:
        cluster = config_defaults().cluster
        files = None if cluster is None else _configured_tls_files(cluster)
    elif certificate is None or key is None or authority is None:
        raise click.UsageError("--tls-cert, --tls-key and --tls-ca must be given together")
    else:
        files = certificate, key, authority
    try:
        return None if files is None else Tls(TlsFiles(*files))
    except TlsRefused as error:
        raise CommandFailed(ExitCode.NOT_AUTHORISED, str(error)) from None


def _configured_tls_files(cluster: ClusterConfig) -> tuple[Path, Path, Path] | None:
    """Return this replica's TLS files or, without `me`, those of any member that this user has."""
    if cluster.me:
        return cluster.tls_files()
    for name in cluster.replicas:
        files = dataclasses.replace(cluster, me=name).tls_files()
        if files is None or all(os.access(file, os.R_OK) for file in files):
            return files
    place = cluster.certificates or "the configuration"
    raise CommandFailed(
        ExitCode.NOT_AUTHORISED,
        f"{place} has no replica certificate, key and CA certificate that this user can read; run"
        " this as the engine's user, or give --tls-cert, --tls-key and --tls-ca",
    )


def _target_in(directory: Path, tls: Tls | None) -> GroupTarget:
    try:
        superblock = read_superblock(directory)
    except NoFuseeDirectory as error:
        text = f"no replica is known: name one with --seed ADDRESS ({error})"
        raise CommandFailed(ExitCode.NOT_FOUND, text) from None
    members = superblock.members
    if not members:
        raise StandaloneDirectory(directory)
    addresses = tuple(member.address for member in members)
    if not is_on_command_line("directory") and (cluster := config_defaults().cluster) is not None:
        # After a move, the replicas answer only where the configuration has them.
        configured = dict(zip(cluster.replicas, addresses_of(cluster), strict=True))
        addresses += tuple(
            new
            for one in members
            if (new := configured.get(one.name))
            and split_address(new) != split_address(one.address)
        )
    own = superblock.own
    return GroupTarget(addresses, tls, own.name if own is not None else "", superblock.group_id)
