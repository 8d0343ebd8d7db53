"""Give commands the configuration of this host, so that they need no flags there."""

import os
from pathlib import Path
from typing import Any

import click

from fusee.base.errors import ConfigError
lazy from fusee.runtime.config import EngineConfig
lazy from fusee.runtime.config_loader import LoadedConfig, load_config

_FILE = "fusee.config_file"
_DEFAULTS = "fusee.config_defaults"


def _remember_file(context: click.Context, parameter: click.Parameter, file: Path | None) -> None:
    if file is not None:
        context.meta[_FILE] = file


config_option = click.option(
    "--config",
    type=click.Path(path_type=Path),
    metavar="FILE",
    is_eager=True,
    expose_value=False,
    callback=_remember_file,
    help="The configuration file. [default: FUSEE_CONFIG, ./fusee.toml, /etc/fusee/fusee.toml]",
)


def named_config_file() -> Path | None:
    """Return the value of `--config`, if the running command has one."""
    file: Path | None = click.get_current_context().meta.get(_FILE)
    return file


def loaded_config(*, for_client: bool = False) -> LoadedConfig:
    """Read the configuration of the running command. Raises `ConfigError`."""
    return load_config(named_config_file(), for_client=for_client)


def config_defaults() -> EngineConfig:
    """Return the configuration from which options take their defaults.

    An invalid configuration causes only a warning unless `--config` named it, so that an operator
    can still reach a group with flags. `cluster.me` is empty on a host that shares the group's file
    without saying which replica it is.
    """
    meta: dict[str, Any] = click.get_current_context().meta
    if _DEFAULTS not in meta:
        try:
            meta[_DEFAULTS] = loaded_config(for_client=True).config
        except ConfigError as error:
            if _FILE in meta:
                raise
            click.echo(f"fusee: warning: the configuration is ignored: {error}", err=True)
            meta[_DEFAULTS] = EngineConfig()
    config: EngineConfig = meta[_DEFAULTS]
    return config


def configured_directory() -> str:
    """Return the configuration's `dir`, as text because a `Path` would drop a slash of a URL."""
    return os.fspath(config_defaults().dir)
