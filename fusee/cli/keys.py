"""`fusee keys`: make, rotate and list the keys of payload encryption."""

from collections.abc import Generator, Sequence
from contextlib import contextmanager
from pathlib import Path

import click

from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.options import dir_option, output_option
from fusee.cli.output import JSON, TSV, print_json, print_note, print_table, print_tsv
from fusee.io.encryption.key_file import activate_key, add_key
from fusee.io.encryption.key_ids import id_of_key
from fusee.io.encryption.keys import read_key_file
from fusee.offline.key_usage import read_key_usage

file_argument = click.argument("path", metavar="FILE", type=click.Path(path_type=Path))


@click.group()
def keys() -> None:
    """Make, rotate and list the keys of payload encryption. No command prints a key."""


@keys.command("add")
@file_argument
@output_option
def add(path: Path, output: str) -> None:
    """Add a new key to the key file FILE, which is created if it does not exist.

    The first key of a file is its active key, which encrypts. A later key only decrypts until
    `fusee keys activate` moves it to the top.
    """
    with _writing(path):
        found = add_key(path)
    _print_keys(found, output)
    if len(found) == 1:
        print_note(f"keep a copy of {path}: without it, nobody can read the encrypted data")
    else:
        activate = f"fusee keys activate {path} {id_of_key(found[-1])}"
        print_note(f"restart every engine with this file, then run `{activate}`")


@keys.command("activate")
@file_argument
@click.argument("key_id", metavar="KEY_ID")
@output_option
def activate(path: Path, key_id: str, output: str) -> None:
    """Make KEY_ID the active key of FILE. An engine uses it after its next restart."""
    try:
        with _writing(path):
            activate_key(path, key_id.strip().lower())
    except LookupError:
        known = ", ".join(map(id_of_key, read_key_file(path)))
        text = f"{path} has no key with that ID; its keys are {known}"
        raise CommandFailed(ExitCode.NOT_FOUND, text) from None
    _print_keys(read_key_file(path), output)


@keys.command("list")
@file_argument
@output_option
def list_(path: Path, output: str) -> None:
    """List the IDs of the keys in FILE."""
    _print_keys(read_key_file(path), output)


@keys.command("usage")
@dir_option
@output_option
def usage(directory: Path, output: str) -> None:
    """Count the runs of a directory that need each key, and those with unencrypted data.

    The directory is only read, and may be in use. This needs no key.
    """
    found = read_key_usage(directory)
    if output == JSON:
        print_json(found)
        return
    rows = [(one.key_id or "unencrypted", str(one.open), str(one.closed)) for one in found]
    _print_rows(("KEY", "OPEN RUNS", "CLOSED RUNS"), rows, output)


@contextmanager
def _writing(path: Path) -> Generator[None]:
    try:
        yield
    except OSError as error:
        text = f"cannot write the key file {path}: {error.strerror}"
        raise CommandFailed(ExitCode.REFUSED, text) from error


def _print_keys(found: Sequence[bytes], output: str) -> None:
    rows = [(id_of_key(key), "decrypts" if key != found[0] else "active") for key in found]
    if output == JSON:
        print_json([{"key_id": key_id, "state": state} for key_id, state in rows])
    else:
        _print_rows(("KEY", "STATE"), rows, output)


def _print_rows(header: Sequence[str], rows: Sequence[Sequence[str]], output: str) -> None:
    if output == TSV:
        print_tsv(header, rows)
    else:
        print_table(header, rows)
