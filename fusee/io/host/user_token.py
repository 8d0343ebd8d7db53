"""The web token of this process's user, for engines that have no authentication configured.

One file serves all engines of a user, so that a local command finds the token from a URL alone,
and the processes of one web application agree on it.
"""

import errno
import os
import secrets
import sys
from contextlib import suppress
from pathlib import Path
from typing import Final

TOKEN_BYTES: Final = 32
_OTHERS: Final = 0o077


def token_path() -> Path:
    """Return the place of the file, as the XDG specification has it."""
    state = os.environ.get("XDG_STATE_HOME", "")
    home = state if os.path.isabs(state) else os.path.expanduser("~/.local/state")
    return Path(home, "fusee", "web-token")


def read_token() -> str | None:
    """Return the token, or None if there is none that only this user can have read or written."""
    with suppress(OSError, UnicodeError), token_path().open(encoding="ascii") as file:
        status, token = os.fstat(file.fileno()), file.read(4 * TOKEN_BYTES).strip()
        is_private = sys.platform == "win32" or (_is_own(status) and not status.st_mode & _OTHERS)
        if is_private and len(token) == 2 * TOKEN_BYTES and token.isalnum():
            return token
    return None


def create_token() -> str:
    """Return the token, and first create it or replace an unusable one. Raises `OSError`."""
    if token := read_token():
        return token
    path = token_path()
    # Under `sudo -E`, root would otherwise take the file away from the user whose home this is.
    if not path.is_absolute() or not _is_own(next(filter(Path.exists, path.parents)).stat()):
        raise PermissionError(errno.EACCES, "this user does not own its directory")
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    draft = path.with_name(f"{path.name}.{secrets.token_hex(8)}")
    try:
        with open(os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w") as file:
            file.write(secrets.token_hex(TOKEN_BYTES) + "\n")
        try:
            os.link(draft, path)  # Of several processes that start together, the first one wins.
        except OSError:
            if read_token() is None:
                os.replace(draft, path)
    finally:
        draft.unlink(missing_ok=True)
    if token := read_token():
        return token
    raise PermissionError(errno.EACCES, "its file system cannot keep it from other users")


def _is_own(status: os.stat_result) -> bool:
    return sys.platform == "win32" or status.st_uid == os.geteuid()
