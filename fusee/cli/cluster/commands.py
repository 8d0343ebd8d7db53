"""`fusee cluster`: the command group, and `certs` and `new-id`, which contact no replica."""

import time
from pathlib import Path

import click

from fusee.base.limits import MEMBERS_MAX
from fusee.base.names import LABEL
from fusee.cli.cluster.accept_build import accept_build
from fusee.cli.cluster.compact import compact
from fusee.cli.cluster.correct_time import correct_time
from fusee.cli.cluster.decide import decide
from fusee.cli.cluster.failover import failover
from fusee.cli.cluster.grow import grow
from fusee.cli.cluster.init import init
from fusee.cli.cluster.reconcile import reconcile
from fusee.cli.cluster.recover import recover
from fusee.cli.cluster.replace import replace
from fusee.cli.cluster.set_address import set_address
from fusee.cli.cluster.shrink import shrink
from fusee.cli.cluster.status import check, history, members, status
from fusee.cli.cluster.upgrade import upgrade
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.options import output_option
from fusee.cli.output import JSON, TSV, print_json, print_tsv
from fusee.io.disk.new_directory import check_new
from fusee.io.net.dev_certificates import Authority, BadAuthority
from fusee.io.wal.read_only import read_whole
from fusee.log.superblock import Origin
from fusee.offline.clone import copy_directory
from fusee.offline.directory import closed_directory
from fusee.wire.certificate_roles import worker_certificate_name
from fusee.wire.hello import certificate_name


@click.group("cluster")
def cluster() -> None:
    """Inspect and manage a group of replicas: its primary, members and certificates."""


_READ_COMMANDS = (status, history, members, check)
_WRITE_COMMANDS = (
    init,
    failover,
    grow,
    shrink,
    replace,
    reconcile,
    set_address,
    upgrade,
    decide,
    recover,
    correct_time,
    accept_build,
    compact,
)
for _command in (*_READ_COMMANDS, *_WRITE_COMMANDS):
    cluster.add_command(_command)


@cluster.command("certs")
@click.argument("directory", metavar="DIR", type=click.Path(path_type=Path))
@click.argument("replicas", metavar="[REPLICA]...", nargs=-1)
@click.option(
    "--worker",
    "workers",
    multiple=True,
    metavar="NAME",
    help="Also create a certificate for workers and clients of a server. It can be repeated.",
)
@click.option("--cluster", "name", required=True, metavar="NAME", help="The cluster's name.")
@click.option(
    "--days",
    type=click.IntRange(min=1, max=3650),
    default=365,
    show_default=True,
    help="The number of days for which the certificates are valid.",
)
@output_option
def certs(
    directory: Path,
    replicas: tuple[str, ...],
    workers: tuple[str, ...],
    name: str,
    days: int,
    output: str,
) -> None:
    """Create certificates in DIR, and a certificate authority (CA) if there is none.

    Meant for development: the CA's key is stored unencrypted in the same directory. Existing files
    are never replaced. A worker's certificate cannot be used to join or to manage the group.
    """
    _check_names(name, replicas, workers)
    names = {replica: certificate_name(name, replica) for replica in replicas}
    names |= {worker: worker_certificate_name(name, worker) for worker in workers}
    there = [path for path in _files(directory, tuple(names)) if path.exists()]
    if there:
        raise CommandFailed(
            ExitCode.REFUSED,
            f"{there[0]} already exists and may be in use, so it is not replaced. Remove it, or"
            " name another directory",
        )
    try:
        authority = Authority.at(directory, name, days=days)
        issued = {one: authority.issue(directory, one, names=[names[one]]) for one in names}
    except BadAuthority as error:
        raise CommandFailed(ExitCode.REFUSED, str(error)) from None
    except ModuleNotFoundError as error:
        raise CommandFailed(ExitCode.UNAVAILABLE, str(error)) from None
    rows = [
        (one, names[one], str(files.certificate), str(files.key)) for one, files in issued.items()
    ]
    if output == JSON:
        document = {
            "authority": str(directory / "ca.pem"),
            "replicas": [
                {"replica": row[0], "name": row[1], "certificate": row[2], "key": row[3]}
                for row in rows[: len(replicas)]
            ],
            "workers": [
                {"worker": row[0], "name": row[1], "certificate": row[2], "key": row[3]}
                for row in rows[len(replicas) :]
            ],
        }
        print_json(document)
    elif output == TSV:
        print_tsv(("REPLICA", "NAME", "CERTIFICATE", "KEY"), rows)
    else:
        click.echo(f"authority {directory / 'ca.pem'}")
        for replica, full_name, certificate, key in rows:
            click.echo(f"{replica}  {full_name}  {certificate}  {key}")


def _files(directory: Path, replicas: tuple[str, ...]) -> list[Path]:
    return [directory / f"{replica}{suffix}" for replica in replicas for suffix in (".pem", ".key")]


def _check_names(name: str, replicas: tuple[str, ...], workers: tuple[str, ...]) -> None:
    holders = (*replicas, *workers)
    if not holders:
        raise click.UsageError("name at least one replica, or a worker with --worker")
    for one in (name, *holders):
        if not LABEL.fullmatch(one):
            raise click.BadParameter(
                f"{one!r}: a name has at most 63 lower case letters, digits and inner hyphens"
            )
    if "ca" in holders:
        raise click.BadParameter(
            "'ca' cannot name a replica or a worker: it is the file name of the authority"
        )
    if len(set(holders)) != len(holders):
        raise click.BadParameter("a replica or a worker is named twice")
    if len(replicas) > MEMBERS_MAX:
        raise click.BadParameter(f"a group has at most {MEMBERS_MAX} members")


@cluster.command("new-id")
@click.argument("directory", metavar="DIR", type=click.Path(path_type=Path))
@click.option(
    "--to",
    required=True,
    metavar="NEWDIR",
    type=click.Path(path_type=Path),
    help="The directory to create. It must not contain anything yet.",
)
@output_option
def new_id(directory: Path, to: Path, output: str) -> None:
    """Copy the runs of DIR, a clone or a restored backup, to NEWDIR under a new identity.

    NEWDIR belongs to a standalone engine, and a new group can be created from it. DIR is not
    changed. Never start a clone of a replica's directory itself: it would vote as the original
    replica.
    """
    check_new(to)
    with closed_directory(directory) as device:
        log = read_whole(device)
        origin = Origin("copied", time.time_ns() // 1000, log.superblock.group_id)
        copied = copy_directory(to, directory, log, origin)
    if output == JSON:
        print_json({"directory": str(to), "id": copied.group_id.hex()})
        return
    click.echo(f"{to} has the new group ID {copied.group_id.hex()}")
    click.echo(
        "note: open runs resume when the copy is opened, and call their steps with the same keys"
        " as in the original",
        err=True,
    )
