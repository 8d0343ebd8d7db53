"""The option `--key-file`, which gives a command the keys of payload encryption.

The module that reads keys is imported only if there is a key file, so that commands start sooner.
"""

from pathlib import Path
from typing import Any

import click

from fusee.base.errors import ConfigError
from fusee.cli.host_config import config_defaults
from fusee.cli.output import print_warning
lazy from fusee.io.encryption.keys import cipher_of, read_key_file
lazy from fusee.record.encryption.cipher import Cipher

_FILE = "fusee.key_file"
_KEYS = "fusee.keys"


def _remember_file(context: click.Context, parameter: click.Parameter, file: Path | None) -> None:
    if file is not None:
        context.meta[_FILE] = file


key_option = click.option(
    "--key-file",
    type=click.Path(path_type=Path),
    metavar="FILE",
    expose_value=False,
    callback=_remember_file,
    help="The keys of payload encryption. [default: encryption_key_file of the configuration]",
)


def key_file() -> Path | None:
    """Return the key file that `--key-file` or the configuration names."""
    named = click.get_current_context().meta.get(_FILE) or config_defaults().encryption_key_file
    return None if named is None else Path(named)


def command_keys() -> list[bytes]:
    """Return the keys of the running command; empty if it has none.

    Raises `ConfigError` if `--key-file` cannot be used. If the configured file cannot be used, this
    only warns, because an operator who may not read the keys can still run most commands.
    """
    meta: dict[str, Any] = click.get_current_context().meta
    if _KEYS not in meta:
        path = key_file()
        try:
            meta[_KEYS] = [] if path is None else _read_keys(path)
        except ConfigError as error:
            if _FILE in meta:
                raise
            print_warning(f"continuing without the key: {error}")
            meta[_KEYS] = []
    keys: list[bytes] = meta[_KEYS]
    return keys


def command_cipher() -> Cipher | None:
    """Return the cipher of `command_keys`, or None if there are no keys."""
    keys = command_keys()
    if not keys:
        return None
    return cipher_of(keys)


def _read_keys(path: Path) -> list[bytes]:
    return read_key_file(path)
