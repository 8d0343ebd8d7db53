"""The credential that clients need if no authentication is configured.

A program sends the user's token. A browser opens a link that the process prints, and gets a cookie.
Links end up in logs, and a browser sends a cookie to every port of its host. So neither has the
token itself, but a *pass*: a time at which it expires, signed with the token.
"""

import hmac
import secrets
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from fusee.io.host.user_token import TOKEN_BYTES, create_token, token_path

COOKIE: Final = "fusee_pass"
PARAMETER: Final = "token"
LINK_S: Final = 3600
COOKIE_S: Final = 7 * 24 * 3600
_TIME_DIGITS_MAX: Final = 12


class DefaultToken:
    """The user's token, or one of this process if the user's cannot be stored."""

    def __init__(self, clock: Callable[[], float] = time.time) -> None:
        self._clock = clock
        self._problem = ""
        self._printed_mounts: set[bool] = set()
        try:
            self._token = create_token()
        except OSError as error:
            self._token = secrets.token_hex(TOKEN_BYTES)
            self._problem = f"{token_path()} cannot be written ({error.strerror})"

    def accepts(self, presented: bytes) -> bool:
        """Return whether a client has sent the token, or a pass that has not expired."""
        expiry, is_pass, _ = presented.partition(b"-")
        if not is_pass:
            return hmac.compare_digest(presented, self._token.encode())
        if not expiry.isdigit() or len(expiry) > _TIME_DIGITS_MAX or int(expiry) < self._clock():
            return False
        return hmac.compare_digest(presented, self._signed(int(expiry)).encode())

    def new_pass(self, valid_s: int) -> str:
        """Return a credential that expires."""
        return self._signed(int(self._clock()) + valid_s)

    def _signed(self, expiry: int) -> str:
        signature = hmac.digest(self._token.encode(), b"%d" % expiry, "sha256")
        return f"{expiry}-{signature[:16].hex()}"

    def link(self, url: str) -> str:
        """Return a URL with which a browser signs in. A process's own token ends with it."""
        return f"{url}/?{PARAMETER}={self._token if self._problem else self.new_pass(LINK_S)}"

    def print_access(self, *, ui_url: str | None = None, api_url: str | None = None) -> None:
        """Tell the user how to get in. It is no log line, which the application may not show."""
        lines = [f"Fusee's web UI: {self.link(ui_url)}"] if ui_url else []
        if api_url:
            token = self._token if self._problem else f"$(cat {token_path()})"
            lines.append(f'Fusee\'s HTTP API: {api_url}, with "Authorization: Bearer {token}"')
        if self._problem:
            lines.append(
                f"This token ends with the process, because {self._problem}. For a lasting one, set"
                " web.token_file."
            )
        with suppress(OSError, ValueError, AttributeError):  # A service may have no such stream.
            sys.stderr.write("\n".join(lines) + "\n")
            sys.stderr.flush()

    def print_mount(self, url: str, *, is_ui: bool) -> None:
        """Print the access to a mounted application once. Only a request shows where that is."""
        if is_ui not in self._printed_mounts:
            self._printed_mounts.add(is_ui)
            self.print_access(ui_url=url if is_ui else None, api_url=None if is_ui else url)
