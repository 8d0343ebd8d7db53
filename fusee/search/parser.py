"""A recursive-descent parser for queries, with one method per grammar rule.

Keywords are not reserved: `Order = 'tea' ORDER BY Order` is a valid query about an attribute named
"Order".
"""

import re
from typing import cast, get_args

from fusee.base.durations import to_us
from fusee.base.limits import QUERY_CONDITIONS_MAX, QUERY_DEPTH_MAX
from fusee.search.expressions import (
    All,
    Among,
    AnyOf,
    Between,
    Compare,
    Comparison,
    Condition,
    Contains,
    Instant,
    IsNull,
    Not,
    Now,
    Order,
    QueryField,
    Search,
    StartsWith,
    Value,
)
from fusee.search.instants import parse_instant
from fusee.search.resolve import FIELDS
from fusee.search.tokenizer import BUILT_IN_PREFIX, Token, TokenKind, bad, tokenize
lazy from fusee.base.errors import BadQuery

_COMPARISONS = get_args(Comparison)
_TESTS = "=, !=, <, <=, >, >=, IN, NOT IN, BETWEEN, STARTS WITH, CONTAINS, IS NULL or IS NOT NULL"
_COMMA_IN_NUMBER = re.compile(",[0-9]")
_AFTER_A_VALUE = ("AND", "OR", "ORDER", "GROUP")


def parse(query: str) -> Search:
    """Parse a query. An empty text matches all runs. Raises `BadQuery`."""
    return _Parser(query).search()


class _Parser:
    def __init__(self, query: str) -> None:
        self._query = query
        self._words = tokenize(query)
        self._next = 0
        self._conditions = 0

    # ------------------------------------------------------------ tokens

    @property
    def _word(self) -> Token:
        return self._words[self._next]

    def _take(self) -> Token:
        word = self._word
        if word.kind is not TokenKind.END:
            self._next += 1
        return word

    def _took(self, *keywords: str) -> bool:
        """Consume these keywords if they come next, and return whether they did."""
        found = self._words[self._next : self._next + len(keywords)]
        if len(found) < len(keywords) or not all(map(Token.says, found, keywords)):
            return False
        self._next += len(keywords)
        return True

    def _took_symbol(self, symbol: str) -> bool:
        word = self._word
        is_next = word.kind is TokenKind.SYMBOL and word.text == symbol
        self._next += is_next
        return is_next

    def _expected(self, what: str) -> BadQuery:
        word = self._word
        found = "the query ends" if word.kind is TokenKind.END else f"found {word.text[:60]!r}"
        return bad(self._query, word.at, f"expected {what} here, but {found}")

    # ------------------------------------------------------------ rules

    def search(self) -> Search:
        where = order = group = None
        if self._word.kind is not TokenKind.END and not self._at_clause():
            where = self._any_of(0)
        if self._took("ORDER", "BY"):
            field = self._field()
            is_descending = self._took("DESC")
            if not is_descending:
                self._took("ASC")
            order = Order(field, is_descending)
        if self._took("GROUP", "BY"):
            group = self._field()
        if self._word.kind is not TokenKind.END:
            raise self._expected("AND, OR, ORDER BY, GROUP BY or the end")
        return Search(where, order, group)

    def _at_clause(self) -> bool:
        by = self._words[self._next + 1]
        return by.says("BY") and (self._word.says("ORDER") or self._word.says("GROUP"))

    def _any_of(self, depth: int) -> Condition:
        found = [self._all(depth)]
        while self._took("OR"):
            found.append(self._all(depth))
        return found[0] if len(found) == 1 else AnyOf(tuple(found))

    def _all(self, depth: int) -> Condition:
        found = [self._one(depth)]
        while self._took("AND"):
            found.append(self._one(depth))
        return found[0] if len(found) == 1 else All(tuple(found))

    def _one(self, depth: int) -> Condition:
        if depth > QUERY_DEPTH_MAX:
            text = (
                f"more than {QUERY_DEPTH_MAX} levels deep; write it with fewer parentheses and"
                " NOTs inside each other, or split it into several queries"
            )
            raise bad(self._query, self._word.at, text)
        if self._took("NOT"):
            return Not(self._one(depth + 1))
        if self._took_symbol("("):
            inner = self._any_of(depth + 1)
            if not self._took_symbol(")"):
                raise self._expected("AND, OR or ')'")
            return inner
        self._count_condition()
        return self._test(self._field())

    def _count_condition(self) -> None:
        self._conditions += 1
        if self._conditions > QUERY_CONDITIONS_MAX:
            text = f"the query has more than {QUERY_CONDITIONS_MAX} conditions"
            raise bad(self._query, self._word.at, text)

    def _field(self) -> QueryField:
        if self._word.kind is not TokenKind.NAME:
            raise self._expected("the name of a field")
        word = self._take()
        # No attribute has a name that is in `FIELDS`, in any case: `SearchKey` refuses that.
        lower = word.text.lower()
        known = (name for name in (lower, lower.removeprefix(BUILT_IN_PREFIX)) if name in FIELDS)
        return QueryField(next(known, word.text), word.at)

    def _test(self, field: QueryField) -> Condition:
        if self._word.kind is TokenKind.SYMBOL and self._word.text in _COMPARISONS:
            how = cast("Comparison", self._take().text)
            return Compare(field, how, self._value())
        if self._took("IS", "NULL"):
            return IsNull(field)
        if self._took("IS", "NOT", "NULL"):
            return Not(IsNull(field))
        if self._took("NOT"):
            # Like `!=`, and as in SQL, it matches no run that lacks the value.
            self._count_condition()
            test = self._keyword_test(field, "IN, BETWEEN, STARTS WITH or CONTAINS")
            return All((Not(IsNull(field)), Not(test)))
        return self._keyword_test(field, _TESTS)

    def _keyword_test(self, field: QueryField, expected: str) -> Condition:
        if self._took("IN"):
            return Among(field, self._values())
        if self._took("BETWEEN"):
            low = self._value()
            if not self._took("AND"):
                raise self._expected("AND and the upper end")
            return Between(field, low, self._value())
        if self._took("STARTS", "WITH") or self._took("STARTS_WITH"):
            return StartsWith(field, self._text())
        if self._took("CONTAINS"):
            return Contains(field, self._text())
        raise self._expected(expected)

    # ------------------------------------------------------------ values

    def _values(self) -> tuple[Value, ...]:
        if not self._took_symbol("("):
            raise self._expected("a list, ('like', 'this')")
        found = [self._value()]
        while self._took_symbol(","):
            found.append(self._value())
        if not self._took_symbol(")"):
            raise self._expected("',' or ')'")
        return tuple(found)

    def _text(self) -> str:
        if self._word.kind is not TokenKind.TEXT:
            raise self._expected("a text in quotes, 'like this'")
        return self._take().text

    def _value(self) -> Value:
        word = self._word
        if word.kind is TokenKind.TEXT:
            return self._take().text
        if self._took("TRUE"):
            return True
        if self._took("FALSE"):
            return False
        if self._took("NOW"):
            return self._now()
        is_negative = self._took_symbol("-")
        if self._word.kind is not TokenKind.NUMBER:
            raise self._expected("a value: 'text', 12.5, true, 2026-06-02T14:00Z or now - 2h")
        return self._number(self._take(), is_negative)

    def _now(self) -> Now:
        if self._took_symbol("(") and not self._took_symbol(")"):
            raise self._expected("')'")
        is_past = self._took_symbol("-")
        if not is_past and not self._took_symbol("+"):
            return Now()
        self._took("INTERVAL")
        if not self._value_continues() and self._word.kind is not TokenKind.TEXT:
            raise self._expected("a duration, as in now - 2h")
        word = self._take()
        try:
            offset_us = to_us(word.text if word.kind is TokenKind.TEXT else self._whole_value(word))
        except ValueError as error:
            raise bad(self._query, word.at, str(error)) from None
        return Now(-offset_us if is_past else offset_us)

    def _value_continues(self) -> bool:
        word = self._word
        is_name = word.kind is TokenKind.NAME and not any(map(word.says, _AFTER_A_VALUE))
        return is_name or word.kind is TokenKind.NUMBER

    def _whole_value(self, first: Token) -> str:
        """Consume the remaining tokens of a duration or a datetime, and return its whole text."""
        last = first
        while (
            self._value_continues()
            or (self._word.kind is TokenKind.SYMBOL and self._word.text in "+-")
            or (
                last.text.isdigit()
                and _COMMA_IN_NUMBER.match(self._query, last.at + len(last.text))
            )
        ):
            last = self._take()
        return self._query[first.at : last.at + len(last.text)]

    def _number(self, word: Token, is_negative: bool) -> Value:
        text = word.text
        if text.isdigit():
            # `int` refuses a text of thousands of digits.
            whole = int(text) if len(text) < 100 else 2**64
            whole = -whole if is_negative else whole
            if not -(2**63) <= whole < 2**63:
                raise bad(self._query, word.at, "a whole number has at most 64 bits")
            return whole
        try:
            number = float(text)
        except ValueError:
            if is_negative:
                raise bad(self._query, word.at, f"{text!r} is not a number") from None
            return self._instant(word)
        if number in (float("inf"), float("-inf")):
            raise bad(self._query, word.at, "the number is too large")
        return -number if is_negative else number

    def _instant(self, word: Token) -> Instant:
        text = self._whole_value(word)
        instant = parse_instant(text)
        if instant is None:
            problem = f"{text[:60]!r} is neither a number nor a datetime like 2026-06-02T14:00Z"
            raise bad(self._query, word.at, problem)
        return instant
