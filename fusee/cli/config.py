"""`fusee config check`, `show` and `schema`."""

import json
import os
import time
from collections.abc import Mapping
from typing import Any, cast

import click

from fusee.archive.objects import check_installed
from fusee.base.errors import ConfigError
from fusee.cli.host_config import config_option, loaded_config
from fusee.cli.options import output_option
from fusee.cli.output import JSON, TSV, print_json, print_table, print_tsv
from fusee.embed.arguments import cluster_of, resolve_cipher
from fusee.io.net.tls import TlsRefused
from fusee.runtime.cluster import Cluster, certificate_mismatch
from fusee.runtime.config import SETTINGS, check_backup, json_schema
from fusee.runtime.config_loader import DEFAULT_ORIGIN, LoadedConfig
lazy from fusee.server.server import load_tls

EXPIRY_WARNING_DAYS = 14


@click.group()
def config() -> None:
    """Check and show the configuration: fusee.toml and the FUSEE_* variables."""


@config.command()
@config_option
def check() -> None:
    """Check the configuration, its certificates and its keys without opening the data directory.

    Exits with 0 if an engine can work with the configuration, and with 2 otherwise.
    """
    loaded = loaded_config()
    for warning in (f"{one.text} [{one.code}]" for one in loaded.findings):
        click.echo(f"fusee: warning: {warning}", err=True)
    _check_directory(loaded)
    resolve_cipher(None, loaded.config)
    check_backup(loaded.config)
    if loaded.config.backup is not None:
        check_installed()
    cluster = cluster_of(loaded)
    if loaded.config.server.listen is not None:
        load_tls(loaded.config.server, cluster)
    role = "a standalone engine"
    if cluster is not None:
        _check_certificates(cluster)
        role = f"replica {cluster.me} of {len(cluster.replicas)} in cluster {cluster.name}"
    source = loaded.file or "no file; the environment and the defaults"
    click.echo(f"ok ({source}): {role}, directory {loaded.config.dir}")


def _check_directory(loaded: LoadedConfig) -> None:
    path = loaded.config.dir
    if os.path.exists(path) and not os.path.isdir(path):
        origin = loaded.origins.get("dir", DEFAULT_ORIGIN)
        raise ConfigError(f"{origin}: {path} is not a directory; set dir to another path")


def _check_certificates(cluster: Cluster) -> None:
    try:
        tls = cluster.tls()
    except TlsRefused as error:
        raise ConfigError(str(error)) from None
    if tls is None:
        return
    if mismatch := certificate_mismatch(cluster, tls):
        if len(cluster.replicas) > 1:
            raise ConfigError(mismatch)
        click.echo(f"fusee: warning: {mismatch}", err=True)  # A group of one works until it grows.
    days_left = (tls.expires_at_s - time.time()) / 86_400
    if days_left < EXPIRY_WARNING_DAYS:
        issuer = tls.expiry(time.time()).issuer_name
        which = issuer and f"'s issuer {issuer!r}"
        click.echo(
            f"fusee: warning: the certificate{which} expires in {days_left:.1f} days", err=True
        )


@config.command()
@config_option
@click.option("--origin", "shows_origin", is_flag=True, help="Show where each value comes from.")
@output_option
def show(shows_origin: bool, output: str) -> None:
    """Show the value of every setting, as an engine on this host would get it."""
    loaded = loaded_config()
    values = {
        key: setting.value_in(loaded.config)
        for key, setting in SETTINGS.items()
        if "." not in key or getattr(loaded.config, key.partition(".")[0]) is not None
    }
    origins = {key: loaded.origins.get(key, DEFAULT_ORIGIN) for key in values}
    if output == JSON:
        with_origins = {key: {"value": values[key], "origin": origins[key]} for key in values}
        print_json(with_origins if shows_origin else values)
        return
    columns = 3 if shows_origin else 2
    rows = [(key, _text_of(value), origins[key])[:columns] for key, value in values.items()]
    (print_tsv if output == TSV else print_table)(("KEY", "VALUE", "ORIGIN")[:columns], rows)


def _text_of(value: Any) -> str:
    """Format a value in the syntax of its environment variable."""
    if value is None:
        return "-"
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, list | tuple):
        return ",".join(map(str, cast("list[object]", value))) or "-"
    if isinstance(value, Mapping):
        return ",".join(f"{name}={text}" for name, text in cast("Mapping[str, str]", value).items())
    return str(value)


@config.command()
def schema() -> None:
    """Print the JSON Schema of fusee.toml, for editors and for checks in CI."""
    click.echo(json.dumps(json_schema(), indent=2))
