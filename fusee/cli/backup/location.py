"""Find the archive that a command reads: from its options, or from the configuration."""

import functools
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, cast

import click

from fusee.archive.errors import ArchiveDamaged, ArchiveNotFound, ArchiveUnavailable
from fusee.archive.layout import Archive, groups_in
from fusee.archive.objects import open_objects
from fusee.base.errors import ConfigError
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.host_config import config_defaults
from fusee.runtime.archive_service import address_of
from fusee.runtime.config import BACKUP, SETTINGS, BackupConfig

_FILE = click.Path(path_type=Path)
_OPTIONS = (
    click.option("--url", metavar="URL", help="The backup's location. [default: backup.url]"),
    click.option("--endpoint", metavar="URL", help="The object store. [default: backup.endpoint]"),
    click.option("--region", help="The bucket's region. [default: backup.region]"),
    click.option(
        "--credentials-file",
        type=_FILE,
        metavar="FILE",
        help="The store's credentials. [default: backup.credentials_file]",
    ),
    click.option(
        "--group-id",
        metavar="ID",
        help="The ID of the group whose backup to read, or its first digits.",
    ),
)
_EXIT_CODES = {
    ArchiveDamaged: ExitCode.FAILED,
    ArchiveNotFound: ExitCode.NOT_FOUND,
    ArchiveUnavailable: ExitCode.UNAVAILABLE,
}


@dataclass(frozen=True, slots=True)
class Location:
    """An object store's settings, and the group that the operator has named."""

    config: BackupConfig | None
    group_prefix: str | None

    def open(self, own_group_id: bytes = b"") -> Archive:
        """Return the archive of the named group, else of `own_group_id`, else the only one."""
        if self.config is None:
            raise ConfigError("no backup is configured: pass --url, or set backup.url")
        objects = open_objects(address_of(self.config))
        if own_group_id and self.group_prefix is None:
            return Archive(objects, own_group_id)
        prefix = (self.group_prefix or "").lower()
        archives = [Archive(objects, group_id) for group_id in groups_in(objects)]
        matching = [archive for archive in archives if archive.group_id.hex().startswith(prefix)]
        if len(matching) == 1:
            return matching[0]
        if not archives:
            raise ArchiveNotFound(f"there is no backup at {objects.url}")
        problem = "has backups of several groups" if matching else f"has no group {prefix}"
        choices = "".join(f"\n  {one.group_id.hex()}  {_summary(one)}" for one in archives)
        code = ExitCode.USAGE if matching else ExitCode.NOT_FOUND
        raise CommandFailed(code, f"{objects.url} {problem}; choose one with --group-id:{choices}")


def _summary(archive: Archive) -> str:
    try:
        return f"up to {archive.require_head().end}"
    except (ArchiveDamaged, ArchiveNotFound) as error:
        return str(error)


def location_options[F: Callable[..., Any]](command: F) -> F:
    """Add the options that select an archive, and pass the result as `location`."""

    @functools.wraps(command)
    def run(*args: Any, group_id: str | None, **kwargs: Any) -> Any:
        names = ("url", "endpoint", "region", "credentials_file")
        given = {name: value for name in names if (value := kwargs.pop(name)) is not None}
        try:
            return command(*args, location=Location(_config_with(given), group_id), **kwargs)
        except (ArchiveDamaged, ArchiveNotFound, ArchiveUnavailable) as error:
            raise CommandFailed(_EXIT_CODES[type(error)], str(error)) from error

    return cast("F", functools.reduce(lambda inner, add: add(inner), reversed(_OPTIONS), run))


def _config_with(given: dict[str, Any]) -> BackupConfig | None:
    for name, value in given.items():
        try:
            SETTINGS[f"{BACKUP}.{name}"].check(value)
        except ValueError as error:
            raise ConfigError(str(error)) from None
    configured = config_defaults().backup
    if configured is not None:
        return replace(configured, **given)
    return BackupConfig(**given) if "url" in given else None
