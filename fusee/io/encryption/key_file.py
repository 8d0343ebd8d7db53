"""Change a key file: add a key, or make one the active key.

A change replaces the file atomically and durably, because data is lost with its key. The file keeps
its comments, its owner and its permissions.
"""

import fcntl
import os
import stat
from collections.abc import Generator
from contextlib import contextmanager
from datetime import UTC, datetime
lazy from pathlib import Path

from fusee.io.disk.durable_files import UNFINISHED, begin_file, fill_file, rename_file
from fusee.io.encryption.key_ids import KEY_BYTES, id_of_key
from fusee.io.encryption.keys import format_key, key_in_line, parse_keys, read_key_text

_HEADER = "# Keys of Fusee's payload encryption. The first key encrypts, and all keys decrypt."


def add_key(path: Path) -> list[bytes]:
    """Append a new key, or create the file with one. Return all keys; the new one is last."""
    key = os.urandom(KEY_BYTES)
    with _edit(path, may_create=True) as lines:
        lines.append(f"{format_key(key)}  # {id_of_key(key)}, made {datetime.now(UTC):%Y-%m-%d}")
    return parse_keys("\n".join(lines), str(path))


def activate_key(path: Path, key_id: str) -> None:
    """Move a key to the top of the file. Raises `LookupError` if the file has no such key."""
    with _edit(path, may_create=False) as lines:
        keys = {index: key for index, line in enumerate(lines) if (key := key_in_line(line))}
        found = [index for index, key in keys.items() if id_of_key(key) == key_id]
        if not found:
            raise LookupError(key_id)
        lines.insert(min(keys), lines.pop(found[0]))


@contextmanager
def _edit(path: Path, *, may_create: bool) -> Generator[list[str]]:
    """Yield the lines of a key file, and write them back. Raises `ConfigError` or `OSError`."""
    path = path.expanduser().resolve()  # Replace the target of a symbolic link, not the link.
    directory = os.open(path.parent, os.O_RDONLY | os.O_DIRECTORY)
    try:
        fcntl.flock(directory, fcntl.LOCK_EX)  # Otherwise two commands could lose a new key.
        before = path.stat() if path.exists() else None
        is_new = may_create and (before is None or not before.st_size)
        lines = [_HEADER] if is_new else read_key_text(path).splitlines()
        if not is_new:
            parse_keys("\n".join(lines), str(path))
        yield lines
        text = "\n".join(lines) + "\n"
        parse_keys(text, str(path))
        fill_file(directory, begin_file(directory, path.name), path.name, [text.encode()])
        unfinished = path.name + UNFINISHED
        if before is not None:
            try:
                os.chown(unfinished, before.st_uid, before.st_gid, dir_fd=directory)
                os.chmod(unfinished, stat.S_IMODE(before.st_mode), dir_fd=directory)
            except OSError:
                os.unlink(unfinished, dir_fd=directory)
                raise
        rename_file(directory, unfinished, path.name)
    finally:
        os.close(directory)
