"""What the text in the search field stands for: an ID, a query, or a part of an error."""

import re
from typing import NamedTuple

from fusee.api.requests import ListRunsRequest
from fusee.base.errors import BadQuery
from fusee.base.limits import ID_BYTES_MAX, QUERY_BYTES_MAX
from fusee.search.parser import parse
from fusee.search.resolve import ERRORS_ARE_ENCRYPTED
from fusee.web.ui.formats import equals, quoted
lazy from fusee.engine.reports.describe import RunListRow
lazy from fusee.web.ui.page import PageCall

ERROR_CHARS_MAX = 200
"""How much of a pasted message is searched for. The store has only the start of a long one."""
WORDS_MAX = 16
_QUERY_SYNTAX = re.compile(
    r"[=<>≠≤≥]|\s(IN|IS|BETWEEN|STARTS|CONTAINS|BY)\b|\s['\"‘“„]", re.IGNORECASE
)
"""A text with any of this was meant as a query, unless an ID or an error has it."""
_RUN_NAME = re.compile(rf"(.{{1,{ID_BYTES_MAX}}})/([1-9][0-9]{{0,9}})")
_IN_QUOTES = re.compile(r"['\"‘“„](.+)['\"’”“]")


class Meaning(NamedTuple):
    """What the text of the search field stands for."""

    query: str
    whole_id: str | None = None
    """The text, if a run has exactly that ID."""
    names_ids: bool = False
    """Whether the text was taken for IDs, so that errors were not searched."""
    is_error_text: bool = False
    has_encrypted_errors: bool = False
    """Whether errors would have been searched, if they were not encrypted."""


async def meaning_of(call: PageCall, typed: str) -> Meaning:
    """Take a text for an ID, else for a query, else for the beginning of an ID.

    Next comes a run as logs and errors name it, such as `order-7/1`, and last a part of an error.
    An ID may begin or end with spaces, so they are dropped only if no ID has them.
    """
    texts = [one for one in dict.fromkeys((typed, typed.strip())) if len(one) <= ID_BYTES_MAX]
    for text in texts:
        if await newest(call, equals("id", text)):
            return Meaning(_begins_with(text), text, names_ids=True)
    if is_query(typed):
        return Meaning(typed)
    queries = [_begins_with(text) for text in texts]
    if named := _RUN_NAME.fullmatch(typed.strip()):
        queries.append(f"{equals('id', named[1])} AND run = {named[2]}")
    for query in queries:
        if await newest(call, query):
            return Meaning(query, names_ids=True)
    return await as_error_text(call, typed)


async def as_error_text(call: PageCall, typed: str) -> Meaning:
    """Take a text for a part of an error, if any run has such an error."""
    otherwise = typed if _QUERY_SYNTAX.search(typed) else _begins_with(typed.strip())
    try:
        for query in error_queries(typed) if len(typed) < QUERY_BYTES_MAX else ():
            if await newest(call, query):
                return Meaning(query, is_error_text=True)
    except BadQuery as refusal:  # A primary of an early release has no field for errors either.
        return Meaning(otherwise, has_encrypted_errors=ERRORS_ARE_ENCRYPTED in str(refusal))
    return Meaning(otherwise)


def error_queries(typed: str) -> list[str]:
    """Return the query for the errors that contain a text, and then one for all of its words.

    The first accepts the usual capitalisations. The second finds a message of several lines, which
    pages show on one line, and whose line breaks the field cannot hold.
    """
    text = typed.strip()
    if in_quotes := _IN_QUOTES.fullmatch(text):
        text = in_quotes[1]
    text = text[:ERROR_CHARS_MAX]
    spellings = dict.fromkeys((text, text.lower(), text.capitalize(), text.title(), text.upper()))
    queries = [" OR ".join(map(_error_contains, spellings))]
    if len(words := text.split()) > 1:
        queries.append(" AND ".join(map(_error_contains, [*dict.fromkeys(words)][:WORDS_MAX])))
    return queries


def _error_contains(text: str) -> str:
    return f"run.error CONTAINS {quoted(text)}"


def _begins_with(text: str) -> str:
    return f"id STARTS WITH {quoted(text)}"


def is_query(text: str) -> bool:
    """Return whether a text has the syntax of a query."""
    try:
        parse(text)
    except BadQuery:
        return False
    return True


async def finds_runs(call: PageCall, query: str) -> bool:
    """Return whether the engine accepts a query, and has a run for it."""
    try:
        return bool(await newest(call, query))
    except BadQuery:
        return False


async def newest(call: PageCall, query: str) -> list[RunListRow]:
    """Return the newest run of a query, if there is one."""
    return (await call.target.call(ListRunsRequest(query, 1))).rows
