"""Split the text of a query into tokens, each with its offset."""

from enum import Enum
from string import ascii_letters, digits

import msgspec

from fusee.base.errors import BadQuery
from fusee.base.limits import QUERY_BYTES_MAX

_OTHER_SPELLINGS = {"==": "=", "<>": "!=", "≠": "!=", "≤": "<=", "≥": ">="}
_SYMBOLS = (*_OTHER_SPELLINGS, "!=", "<=", ">=", "=", "<", ">", "(", ")", ",", "+", "-")
_TYPOGRAPHIC_QUOTES = {**dict.fromkeys("‘’‚", "’‘'"), **dict.fromkeys("“”„", '”“"')}
"""For each opening quote that editors and chat programs put in, the quotes that can close it."""
BUILT_IN_PREFIX = "run."
"""It marks a field as built in. No name of a search attribute has a dot."""
_NAMES = frozenset(ascii_letters + digits + "_")
_NUMBERS = _NAMES | frozenset(".:+-")


class TokenKind(Enum):
    """The kind of a token."""

    NAME = "a name"
    """A field name or a keyword. The parser decides which from its position."""
    NUMBER = "a number"
    """Anything that starts with a digit: a number, a datetime or a duration."""
    TEXT = "a text"
    SYMBOL = "a symbol"
    END = "the end"


class Token(msgspec.Struct, frozen=True):
    """One token. `text` is the token as written, or the contents of a quoted text."""

    kind: TokenKind
    text: str
    at: int

    def says(self, keyword: str) -> bool:
        """Return whether this token is `keyword`, in any case."""
        return self.kind is TokenKind.NAME and self.text.upper() == keyword


def bad(query: str, at: int, problem: str) -> BadQuery:
    """Return a `BadQuery` whose message points to the offset `at` in the query."""
    start = query.rfind("\n", 0, at) + 1
    line = query[start:].partition("\n")[0]
    first = max(0, at - start - 60)
    shown = line[first : first + 100].replace("\t", " ")
    return BadQuery(f"{problem}\n  {shown}\n  {' ' * (at - start - first)}^", at)


def tokenize(query: str) -> list[Token]:
    """Return the tokens of a query, followed by an END token. Raises `BadQuery`."""
    try:
        size = len(query.encode())
    except UnicodeEncodeError:
        raise BadQuery("the query contains a lone surrogate, which is not valid Unicode") from None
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
    """Return the token that starts at `at`, and the offset after it."""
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
        if query[at : end + 1].lower() == BUILT_IN_PREFIX:
            end = _end(query, end + 1, _NAMES)
        return Token(TokenKind.NAME, query[at:end], at), end
    for symbol in _SYMBOLS:
        if query.startswith(symbol, at):
            return Token(TokenKind.SYMBOL, _OTHER_SPELLINGS.get(symbol, symbol), at), at + len(
                symbol
            )
    raise bad(query, at, f"{char!r} is not allowed here")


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
    problem = f"this text has no closing quote; a quote inside a text is written twice, {quote * 2}"
    raise bad(query, at, problem)


def _typographically_quoted(query: str, at: int) -> tuple[Token, int]:
    """Read a text in curly quotes. A quote that is followed by a letter is an apostrophe."""
    closing = _TYPOGRAPHIC_QUOTES[query[at]]
    for end in range(at + 1, len(query)):
        if query[end] in closing and not query[end + 1 : end + 2].isalnum():
            return Token(TokenKind.TEXT, query[at + 1 : end], at), end + 1
    raise bad(query, at, "this text has no closing quote; write it in straight quotes, 'like this'")
