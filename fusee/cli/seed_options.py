"""The options that name the replicas of a group. `target.group` contacts those replicas."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import click

from fusee.base.addresses import join_address, split_address
from fusee.cli.host_config import config_defaults
lazy from fusee.runtime.config import ClusterConfig


def addresses_of(cluster: ClusterConfig) -> tuple[str, ...]:
    """Return the addresses of a configured group."""
    return tuple(join_address(*split_address(text)) for text in cluster.replicas.values())


def is_on_command_line(parameter: str) -> bool:
    """Return whether the user typed a parameter of the running command."""
    source = click.get_current_context().get_parameter_source(parameter)
    return source is click.core.ParameterSource.COMMANDLINE


def seeds_instead_of(directory: Path | None, seeds: tuple[str, ...]) -> tuple[str, ...]:
    """Return the replicas to contact, or an empty tuple if the command should use the directory."""
    if is_on_command_line("seeds"):
        return seeds
    source = click.get_current_context().get_parameter_source("directory")
    is_workers_url = directory is None and not is_on_command_line("directory")
    if source is not click.core.ParameterSource.DEFAULT and not is_workers_url:
        return ()
    if (cluster := config_defaults().cluster) is not None:
        return seeds or addresses_of(cluster)
    return () if directory is not None and directory.exists() else seeds


def with_seed_flags[F: Callable[..., Any]](command: F) -> F:
    """Add `--seed` and the TLS options to a command."""
    for option in (_tls_ca, _tls_key, _tls_cert, _seed):
        command = option(command)
    return command


def parse_addresses(
    context: click.Context, parameter: click.Parameter, values: tuple[str, ...]
) -> tuple[str, ...]:
    """Parse addresses that are repeated or separated by commas or spaces. Drop duplicates."""
    seeds: list[str] = []
    for text in " ".join(values).replace(",", " ").split():
        try:
            seeds.append(join_address(*split_address(text)))
        except ValueError as error:
            raise click.BadParameter(str(error), context, parameter) from None
    return tuple(dict.fromkeys(seeds))


def parse_named_addresses(
    context: click.Context, parameter: click.Parameter, values: tuple[str, ...]
) -> dict[str, str]:
    """Parse REPLICA=ADDRESS pairs that are separated by spaces or commas."""
    wanted: dict[str, str] = {}
    for text in " ".join(values).replace(",", " ").split() or values:
        name, _, given = text.partition("=")
        try:
            if not (name and given):
                raise ValueError(f"{text!r}: write REPLICA=ADDRESS, such as b=10.0.5.12:7001")
            address = join_address(*split_address(given))
            if wanted.setdefault(name, address) != address:
                raise ValueError(f"{name} is given two addresses")
        except ValueError as error:
            raise click.BadParameter(str(error), context, parameter) from None
    return wanted


_seed = click.option(
    "--seed",
    "seeds",
    multiple=True,
    metavar="ADDRESS",
    envvar="FUSEE_SEED",
    show_envvar=True,
    callback=parse_addresses,
    help="A replica to contact, as [fusee://]HOST[:7001]; the other members are discovered from"
    " it. Repeat the option, or separate addresses with commas. [default: the members listed in"
    " --dir or in the configuration]",
)


def _file_option(name: str, help: str) -> Callable[[Any], Any]:
    variable = "FUSEE_" + name.upper().replace("-", "_")
    kind = click.Path(path_type=Path)
    return click.option(
        f"--{name}", type=kind, metavar="FILE", envvar=variable, show_envvar=True, help=help
    )


_tls_cert = _file_option("tls-cert", "A certificate of the cluster (PEM), if it uses TLS.")
_tls_key = _file_option("tls-key", "The certificate's private key (PEM).")
_tls_ca = _file_option("tls-ca", "The cluster's CA certificate (PEM).")
