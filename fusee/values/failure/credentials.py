"""Finds credentials in what an exception holds, so that they stay out of the journal.

Credentials are recognised by the name of a header, attribute or query parameter, and by their
place in a URL. The rules are listed for users in docs/reference/errors.md.
"""

import re
from functools import lru_cache
from typing import Any, cast
from urllib.parse import unquote

from fusee.base.patterns import lazy_pattern

MASK = "***"

_CREDENTIAL_NAME = lazy_pattern(
    r"""
    (?: (?:^|\ ) (?:auth|pwd|jwt|bearer|signature|userinfo|session\ ?id)
      | authorization | cookies? | cookie\ ?jar | password | passwd | passphrase | secrets?
      | credentials? | token
      | (?:api|access|account|private|secret|signing|encryption|subscription|functions|auth|license)
        \ ?key
    )
    (?:\ (?:value|hash|header|bytes|string))?$
    """,
    re.VERBOSE,
)
_CURSOR_NAME = lazy_pattern(r"(?:next|page|continuation|pagination|idempotency) ?token$")
_WORD = lazy_pattern(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])")
_NAME_CHARACTERS_MAX = 100
_QUERY_ONLY_NAMES = frozenset(("key", "sig"))

_USER_INFO = lazy_pattern(r"""://[^/\s?#"<>]+@""")
_QUERY_PARAMETER = lazy_pattern(r"""([?&]([\w.\-]{1,100})=)[^&#\s"'<>\\)]+""")
_HEADER_TEXT = lazy_pattern(r"(Bearer |[Xx]-[Aa]mz-[Ss]ecurity-[Tt]oken: ?)[\w.~+/=\-]{16,}")
_REJECTED_HEADER = lazy_pattern(r"""(header value:? )b?\\*['"].*""")
"""How requests, httpx and http.client quote a malformed header. They do not give its name."""
_PYDANTIC_INPUT = lazy_pattern(r"^((.*)\n  .*?\[type=\w+, input_value=)(.*)(?=, input_type=)", re.M)
_ASSIGNMENT = lazy_pattern(
    r"""(?<![\w\-])([\w\-]{1,100})(['"]?(?:=|: |(?<=['"]), )b?)('[^']*'|"[^"]*")"""
)

_SECRETS_MAX = 100
_SECRET_CHARACTERS_MIN = 8
_LONG_SECRET_CHARACTERS_MIN = 16
_PLAIN_WORDS = lazy_pattern(r"[A-Za-z_ ]+")


def is_credential(name: object) -> bool:
    """Return whether a header, key or attribute of this name holds a credential."""
    if isinstance(name, bytes):
        name = name.decode("latin-1")
    return isinstance(name, str) and _is_credential(name[-_NAME_CHARACTERS_MAX:])


@lru_cache(maxsize=1024)
def _is_credential(name: str) -> bool:
    words = " ".join(_WORD.findall(name)).lower()
    return bool(_CREDENTIAL_NAME.search(words)) and not _CURSOR_NAME.search(words)


def is_credential_parameter(name: str) -> bool:
    """Return whether a query parameter of this name holds a credential."""
    return name.lower() in _QUERY_ONLY_NAMES or is_credential(name)


def mask_text(text: str) -> str:
    """Return the text with the credentials in its URLs, and bearer tokens, replaced by `MASK`."""
    text = _USER_INFO.sub(f"://{MASK}@", text)
    text = _QUERY_PARAMETER.sub(
        lambda found: found[1] + MASK if is_credential_parameter(found[2]) else found[0], text
    )
    text = _REJECTED_HEADER.sub(rf"\1'{MASK}'", text)
    return _HEADER_TEXT.sub(rf"\1{MASK}", text)


class Redactor:
    """Masks the texts of one failure.

    It remembers each credential that was left out, because the same value may occur elsewhere
    without a name: in the message, in a repr, or in a response that echoes the request.
    """

    def __init__(self) -> None:
        self.secrets: list[str] = []
        self.in_messages: dict[str, str] = {}
        """Each text that is masked in a message of the failure, and what replaces it."""
        self.parameters: set[str] = set()
        """The masked values of the messages' URLs, including those too short to search for."""

    def note_message(self, message: str) -> None:
        """Note what `mask` removes from an error's message, for `mask_as_messages`."""
        found: dict[str, str] = {}
        for match in _USER_INFO.finditer(message):
            found[match[0]] = f"://{MASK}@"
            user_info = match[0][3:-1]
            user, has_password, password = user_info.partition(":")
            if has_password:
                found[user_info + "@"] = f"{MASK}@"
                self._note_value(password)
            else:  # It is a token, or only the name of a user.
                self._add(user)
        for match in _QUERY_PARAMETER.finditer(message):
            if is_credential_parameter(match[2]):
                found[match[0][1:]] = f"{match[2]}={MASK}"
                self._note_value(match[0].removeprefix(match[1]))
        for match in _HEADER_TEXT.finditer(message):
            self._note_value(match[0].removeprefix(match[1]))
        for match in _REJECTED_HEADER.finditer(message):
            found[match[0]] = mask_text(match[0])
        for match in _PYDANTIC_INPUT.finditer(message) if "input_value=" in message else ():
            found[match[0]] = self._mask_input(match)
        plain = unquote(message)
        found |= {secret: MASK for secret in self.secrets if secret in message or secret in plain}
        for text, masked in found.items():
            if text != masked and len(self.in_messages) < _SECRETS_MAX:
                self.in_messages[text] = masked

    def _note_value(self, value: str) -> None:
        for form in (value, unquote(value)):
            self._add(form, _SECRET_CHARACTERS_MIN)
            if len(self.parameters) < _SECRETS_MAX:
                self.parameters.add(form)

    def mask_as_messages(self, text: str) -> str:
        """Return the text without what the messages have lost. Other credentials stay."""
        for part in sorted(self.in_messages, key=len, reverse=True):
            text = text.replace(part, self.in_messages[part])
        return text

    def remember(self, value: Any) -> None:
        """Note a credential that was left out, so that `mask` removes it from other texts."""
        items: list[Any] = [value]
        if type(value) in (tuple, list, dict):
            items = list(cast("Any", value.values() if type(value) is dict else value))
        for item in items[:_SECRETS_MAX]:
            text = item.decode("latin-1") if type(item) is bytes else item
            if type(text) is str:
                self._add(text, _SECRET_CHARACTERS_MIN)
                # The token of "Bearer token", and the values of "name=value; name=value".
                for part in text.split(";", _SECRETS_MAX):
                    self._add(re.split("[ =]", part.strip(), maxsplit=1)[-1])

    def _add(self, secret: str, characters_min: int = _LONG_SECRET_CHARACTERS_MIN) -> None:
        if _PLAIN_WORDS.fullmatch(secret):
            # A password such as "postgres" also occurs in texts where it is an ordinary word.
            characters_min = _LONG_SECRET_CHARACTERS_MIN
        is_new = secret not in self.secrets and bool(secret.strip("*"))
        if is_new and len(secret) >= characters_min and len(self.secrets) < _SECRETS_MAX:
            self.secrets.append(secret)
            self.secrets.sort(key=len, reverse=True)

    def mask(self, text: str) -> str:
        """Return the text without remembered credentials and those that `mask_text` finds."""
        for secret in self.secrets:
            text = text.replace(secret, MASK)
        if "input_value=" in text:
            text = _PYDANTIC_INPUT.sub(self._mask_input, text)
        return mask_text(text)

    def _mask_input(self, found: re.Match[str]) -> str:
        # Pydantic shortens a long input, which may cut a credential or its name in two.
        if is_credential(found[2]) or (self.secrets and "..." in found[3]):
            return f"{found[1]}'{MASK}'"
        return found[1] + _ASSIGNMENT.sub(self._mask_assignment, found[3])

    def mask_repr(self, text: str) -> str:
        """Return an object's repr, masked also where it shows `password='...'` or the like."""
        return self.mask(_ASSIGNMENT.sub(self._mask_assignment, text))

    def _mask_assignment(self, found: re.Match[str]) -> str:
        if not is_credential(found[1]):
            return found[0]
        self.remember(found[3][1:-1])
        return f"{found[1]}{found[2]}'{MASK}'"
