"""The text of a query, cut into words, each with its place."""

from __future__ import annotations

from enum import Enum
from string import ascii_letters, digits

import msgspec

from fusee.base.errors import BadQuery
from fusee.base.limits import QUERY_BYTES_MAX

_OTHER_SPELLINGS = {"==": "=", "<>": "!=", "≠": "!=", "≤": "<=", "≥": ">="}
_SYMBOLS = (*_OTHER_SPELLINGS, "!=", "<=", ">=", "=", "<", ">", "(", ")", ",", "+", "-")
_TYPOGRAPHIC_QUOTES = {**dict.fromkeys("‘’‚", "’‘'"), **dict.fromkeys("“”„", '”“"')}
"""For each opening quote that editors and chat programs put in, the quotes that can close it."""
_NAMES = frozenset(ascii_letters + digits + "_")
_NUMBERS = _NAMES | frozenset(".:+-")


class TokenKind(Enum):
    """What a word may be."""

    NAME = "a name"
    """A field or a word of the language: which one, its place says."""
    NUMBER = "a number"
    """Whatever begins with a digit: numbers, datetimes, durations."""
    TEXT = "a text"
    SYMBOL = "a symbol"
    END = "the end"


class Token(msgspec.Struct, frozen=True):
    """One word. `text` is what a quoted text says, and else what is written."""

    kind: TokenKind
    text: str
    at: int

    def says(self, keyword: str) -> bool:
        """Return whether this is a word of the language, in capitals or not."""
        return self.kind is TokenKind.NAME and self.text.upper() == keyword


def bad(query: str, at: int, problem: str) -> BadQuery:
    """Return an error that shows its place in the query."""
    start = query.rfind("\n", 0, at) + 1
    line = query[start:].partition("\n")[0]
    first = max(0, at - start - 60)
    shown = line[first : first + 100].replace("\t", " ")
    return BadQuery(f"{problem}\n  {shown}\n  {' ' * (at - start - first)}^", at)


def cut(query: str) -> list[Token]:
    """Return the words of a query, and the end behind them. Raises `BadQuery`."""
    try:
        size = len(query.encode())
    except UnicodeEncodeError:
        raise BadQuery("the query holds a lone surrogate, which is no Unicode") from None
    if size > QUERY_BYTES_MAX:
        raise BadQuery(f"the query has {size} bytes, over the limit of {QUERY_BYTES_MAX}")
    words: list[Token] = []
    at = 0
    while at < len(query):
        if query[at].isspace():
            at += 1
            continue
        word, at = _next(query, at)
        words.append(word)
    words.append(Token(TokenKind.END, "", len(query)))
    return words


def _next(query: str, at: int) -> tuple[Token, int]:
    """Return the word that begins at a place, and where the next one may."""
    char = query[at]
    if char in "'\"":
        return _quoted(query, at)
    if char in _TYPOGRAPHIC_QUOTES:
        return _typographically_quoted(query, at)
    if char in digits:
        end = _end(query, at, _NUMBERS)
        return Token(TokenKind.NUMBER, query[at:end], at), end
    if char in _NAMES:
        end = _end(query, at, _NAMES)
        return Token(TokenKind.NAME, query[at:end], at), end
    for symbol in _SYMBOLS:
        if query.startswith(symbol, at):
            return Token(TokenKind.SYMBOL, _OTHER_SPELLINGS.get(symbol, symbol), at), at + len(
                symbol
            )
    raise bad(query, at, f"{char!r} has no meaning here")


def _end(query: str, at: int, chars: frozenset[str]) -> int:
    while at < len(query) and query[at] in chars:
        at += 1
    return at


def _quoted(query: str, at: int) -> tuple[Token, int]:
    """Read a text in single or double quotes; the same quote inside it is written twice."""
    quote = query[at]
    parts: list[str] = []
    start = at + 1
    while (end := query.find(quote, start)) >= 0:
        parts.append(query[start:end])
        if not query.startswith(quote * 2, end):
            return Token(TokenKind.TEXT, quote.join(parts), at), end + 1
        start = end + 2
    problem = f"this text has no end: a quote inside of a text is written twice, {quote * 2}"
    raise bad(query, at, problem)


def _typographically_quoted(query: str, at: int) -> tuple[Token, int]:
    """Read a text in curly quotes. One that a letter follows is an apostrophe, and ends nothing."""
    closing = _TYPOGRAPHIC_QUOTES[query[at]]
    for end in range(at + 1, len(query)):
        if query[end] in closing and not query[end + 1 : end + 2].isalnum():
            return Token(TokenKind.TEXT, query[at + 1 : end], at), end + 1
    raise bad(query, at, "this text has no end; write it in straight quotes, 'like this'")
