"""Read the file of the tokens that authenticate web clients, and follow its changes.

    0f3a...                                      a token with every role
    [named]
    name=anna roles=read,operate token=9c1e...   a named token

Release 0.2.0 takes any line of 16 characters for a token, so the text of a line cannot mark it as
named. The header is shorter: no file of that release has it, and that release refuses a file with
it.

The token comes last, so that a line which is cut short never has more roles than the whole line.
"""

import hmac
import re
import time
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from fusee.base.errors import ConfigError
from fusee.base.logging import logger
from fusee.base.names import storable_name
from fusee.base.text import decode_text, has_control_characters, stripped_lines
from fusee.web.identity import ALL_ROLES, Role, parse_roles
lazy from fusee.runtime.config import StrPath

LOGGER = logger("fusee.web")
TOKEN_LENGTH_MIN = 16
SETTLE_S = 1.0
"""The file is read at most this often, and a change applies once it is this old."""
REMINDER_S = 60.0
"""How often the problems of a file are logged again while clients send requests."""
_ADVICE = "write one token on each line, for example with: openssl rand -hex 32"
_CONTROL = "a line with control characters is no token; remove it, or write it again"
"""A crash can leave zero bytes in a file, and anybody could guess such a token."""
_HAS_FIELDS = re.compile(r"(?:^|\s)(?:name|roles?)\s*=", re.IGNORECASE)
_FIELDS = re.compile(
    r"""name\s*=\s*(?P<name>"[^"]+"|'[^']+'|[^\s"']+)\s+"""
    r"(?:roles?\s*=\s*(?P<roles>\w+(?:\s*,\s*\w+)*)\s+)?token\s*=\s*(?P<token>[^\s\"']+)",
    re.IGNORECASE,
)
_COMMENT = re.compile(r"\s+#")
_HEADER = re.compile(r"\[[\w ]{0,13}\]")
_NAMED = "[named]"
_BASE64 = re.compile(r"[A-Za-z0-9+/]+={0,2}")


class Token(NamedTuple):
    """A valid token. `roles` is None if its line leaves them to the setting `web.roles`."""

    secret: bytes
    name: str
    roles: frozenset[Role] | None


class TokenFile:
    """The tokens of a file. A request makes it look at the file again, so it needs no thread.

    A change applies line by line, so that a mistake in one line cannot keep a removed token valid.
    A file without a single valid line changes nothing: its writer has probably failed.

    Raises:
        ConfigError: The file cannot be read, has no token, or has a mistake in a line.
    """

    def __init__(self, path: StrPath, clock: Callable[[], float] = time.time) -> None:
        self._path, self._clock = Path(path).absolute(), clock
        self._origin = f"web.token_file {path}"
        self._applied = self._seen = self._read()
        self.tokens, problems = self._parse(self._applied)
        # Earlier releases opened a file with control characters, so its other lines still apply.
        refused = [one for one in problems if not (self.tokens and one.endswith(_CONTROL))]
        if refused or not self.tokens:
            raise ConfigError((*refused, f"{self._origin} has no token; {_ADVICE}")[0])
        self._can_change = self._path.is_file()  # A pipe can be read only once.
        self._problems = [f"{problem}. The other lines apply" for problem in problems]
        for problem in self._problems:
            LOGGER.error("%s", problem)
        self._checked_s = self._reported_s = clock()

    def find(self, presented: bytes) -> Token | None:
        """Return the valid token that a client has sent, or None."""
        now_s = self._clock()
        if self._can_change and abs(now_s - self._checked_s) >= SETTLE_S:
            self._checked_s = now_s
            self._reload(now_s)
        found = (one for one in self.tokens if hmac.compare_digest(presented, one.secret))
        return next(found, None)

    def _reload(self, now_s: float) -> None:
        before = self._problems
        try:
            data = self._read()
            is_settled = data == self._seen or now_s - self._path.stat().st_mtime >= SETTLE_S
            self._seen = data
            if is_settled and (data != self._applied or before):
                self._apply(data)
        except (ConfigError, OSError) as error:
            self._problems = [f"{error}. The earlier tokens stay valid"]
        if self._problems != before or abs(now_s - self._reported_s) >= REMINDER_S:
            self._reported_s = now_s
            for problem in self._problems:
                LOGGER.error("%s", problem)

    def _apply(self, data: bytes) -> None:
        tokens, problems = self._parse(data, warns=data != self._applied)
        if problems and not tokens:
            raise ConfigError(problems[0])
        valid, were_valid = ({one.secret for one in some} for some in (tokens, self.tokens))
        if revoked := sorted({one.name for one in self.tokens if one.secret not in valid}):
            LOGGER.diagnose(
                "token-revoked",
                "%s has changed; no longer valid: %s",
                self._origin,
                ", ".join(revoked),
            )
        if added := sorted({one.name for one in tokens if one.secret not in were_valid}):
            LOGGER.info("%s has changed; now valid: %s", self._origin, ", ".join(added))
        self._problems = [f"{problem}. The other lines apply" for problem in problems]
        self.tokens, self._applied = tokens, data

    def _read(self) -> bytes:
        try:
            return self._path.read_bytes()
        except OSError as error:
            raise ConfigError(f"cannot read {self._origin}: {error.strerror}") from None

    def _parse(self, data: bytes, *, warns: bool = True) -> tuple[list[Token], list[str]]:
        """Return the tokens of the valid lines, and a message for each other line."""
        try:
            lines = stripped_lines(decode_text(data))
        except UnicodeError:
            return [], [f"{self._origin} is not UTF-8; {_ADVICE}"]
        if not any(lines):
            return [], [f"{self._origin} has no token; {_ADVICE}"]
        tokens: dict[bytes, Token] = {}
        problems: list[str] = []
        is_named = is_damaged = False
        for number, line in enumerate(lines, start=1):
            if not line or line.startswith("#"):
                continue
            origin, text = f"{self._origin}, line {number}", _COMMENT.split(line, maxsplit=1)[0]
            try:
                if has_control_characters(line):
                    is_damaged = True  # It may have been the header.
                    problems.append(f"{origin}: {_CONTROL}")
                elif _HEADER.fullmatch(text):
                    is_named = True  # Also after a typo, or the next lines would get every role.
                    if text.lower() != _NAMED:
                        problems.append(f"{origin}: the only header is {_NAMED}")
                elif is_named or (is_damaged and _HAS_FIELDS.search(text)):
                    token = _named_token(text, origin)
                    if tokens.pop(token.secret, token) != token:
                        problems.append(f"{origin}: an earlier line has the same token; remove one")
                    tokens[token.secret] = token
                else:
                    for secret in map(str.encode, _texts_in(line, origin, warns=warns)):
                        tokens.setdefault(
                            secret, Token(secret, f"token on line {number}", ALL_ROLES)
                        )
            except ConfigError as error:
                problems.append(str(error))
        return list(tokens.values()), problems


def _named_token(text: str, origin: str) -> Token:
    fields = _FIELDS.fullmatch(text)
    if fields is None:
        example = "name=anna roles=read,operate token=TOKEN"
        raise ConfigError(f"{origin}: below {_NAMED}, write each token in this order: {example}")
    _check_length(fields["token"], origin)
    roles = parse_roles(re.findall(r"\w+", fields["roles"]), origin) if fields["roles"] else None
    return Token(fields["token"].encode(), storable_name(fields["name"].strip("\"'")), roles)


def _texts_in(line: str, origin: str, *, warns: bool) -> set[str]:
    """Return the texts that a line makes valid. No message quotes the line, which is a secret.

    A token may be a phrase with " #" in it, so the whole line is valid too. It contains the token,
    and is therefore no easier to guess.
    """
    token = _COMMENT.split(line, maxsplit=1)[0]
    # Base64 may begin with //. It comes in groups of four, which // before a token upsets.
    if token.startswith("//") and not (len(token) % 4 == 0 and _BASE64.fullmatch(token)):
        raise ConfigError(
            f"{origin}: a line cannot begin with //; begin a comment with #, or use another token"
        )
    if len(token) < TOKEN_LENGTH_MIN:
        token = re.split(r"\s+#(?:\s|$)", line, maxsplit=1)[0]  # As in "my #1 secret phrase".
    if len(token) < TOKEN_LENGTH_MIN:
        token = line
    _check_length(token, origin)
    if _HAS_FIELDS.search(token):
        LOGGER.diagnose_or_refuse(
            "doubtful-token",
            "%s: this whole line counts as one token with every role; if it is meant to give a name"
            " or roles, move it below a line %s",
            origin,
            _NAMED,
            subject=(origin, token),
            is_strict=True,
        )
    elif warns and (len(token.split()) > 1 or token[0] in "\"'"):
        LOGGER.diagnose(
            "doubtful-token",
            "%s: the spaces or quotes on this line are part of a valid token; a comment begins"
            " with #, on its own line or after a token of at least %d characters",
            origin,
            TOKEN_LENGTH_MIN,
            subject=(origin, token),
        )
    return {token, line}


def _check_length(token: str, origin: str) -> None:
    if len(token) < TOKEN_LENGTH_MIN:
        raise ConfigError(
            f"{origin}: a token needs at least {TOKEN_LENGTH_MIN} characters; {_ADVICE}"
        )
