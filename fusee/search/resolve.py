"""Check a query against the attributes that exist, and convert its values to comparable ones.

A field is either built in, or an attribute that at least one run has. If a run lacks the attribute,
every comparison with it is false, even `!=`. `NOT` inverts any condition.

Applications may have attributes named like the newer built-in fields, such as `state`. The name
then means the attribute, and `run.state` always means the field (FR-3).
"""

from collections.abc import Callable, Mapping, Sequence

from msgspec.structs import replace

from fusee.record.attributes import AttributeKind
from fusee.search.expressions import (
    All,
    Among,
    AnyOf,
    Between,
    Compare,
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
    Test,
    Value,
)
from fusee.search.instants import parse_instant
from fusee.search.tokenizer import BUILT_IN_PREFIX, bad
lazy from fusee.base.errors import BadQuery

TEXT, LIST, NUMBER, BOOL, TIME = AttributeKind

STATUS = "status"
HELD = "held"
STATE = "run.state"
ATTEMPT = "run.attempt"
STEP = "run.step"
ERROR = "run.error"
ERROR_TYPE = "run.error_type"
ERROR_PATTERN = "run.error_pattern"
HAS_LATER_RUN = "run.has_later_run"
DISMISSED = "run.dismissed"
QUEUE = "run.queue"
BUILD = "run.build"
FIELDS: Mapping[str, AttributeKind] = {
    "id": TEXT,
    "run": NUMBER,
    "workflow": TEXT,
    "version": TEXT,
    "status": TEXT,
    "held": TEXT,
    "started": TIME,
    "closed": TIME,
    STATE: TEXT,
    ATTEMPT: NUMBER,
    STEP: TEXT,
    ERROR: TEXT,
    ERROR_TYPE: TEXT,
    ERROR_PATTERN: TEXT,
    HAS_LATER_RUN: BOOL,
    DISMISSED: BOOL,
    QUEUE: TEXT,
    BUILD: TEXT,
}
"""The built-in fields, each by the name that no attribute can have."""
GROUPS = (
    STATUS,
    "workflow",
    "version",
    HELD,
    STATE,
    ATTEMPT,
    STEP,
    ERROR,
    ERROR_TYPE,
    ERROR_PATTERN,
    HAS_LATER_RUN,
    DISMISSED,
    QUEUE,
    BUILD,
)
ORDERS = ("started", "closed")
ERRORS_ARE_ENCRYPTED = "errors cannot be searched, because payloads are encrypted"

Known = Mapping[str, frozenset[AttributeKind]]
"""Maps the name of each existing attribute to the kinds of its values."""

_WORDS = {TEXT: "text", LIST: "list", NUMBER: "number", BOOL: "boolean", TIME: "time"}
_SAMPLES = {
    TEXT: "'like this'",
    NUMBER: "12.5",
    BOOL: "true or false",
    TIME: "2026-06-02T14:00Z or now - 2h",
}


def kind_of(value: Value) -> AttributeKind:
    """Return the kind of a value in a query."""
    match value:
        case bool():
            return BOOL
        case str():
            return TEXT
        case int() | float():
            return NUMBER
        case Instant() | Now():
            return TIME


def resolve(
    search: Search,
    query: str,
    known: Known,
    statuses: tuple[str, ...],
    now_us: int,
    *,
    states: tuple[str, ...] = (),
    is_encrypted: Callable[[], bool] = lambda: False,
) -> Search:
    """Return the query with every time as an `Instant`, and with names spelled as stored.

    `statuses` and `states` are the values of those two fields. Raises `BadQuery` for a value that
    does not fit its field, and for a test of encrypted errors.
    """
    resolver = _Resolver(query, known, {STATUS: statuses, STATE: states}, now_us, is_encrypted)
    where = None if search.where is None else resolver.condition(search.where)
    order = None if search.order is None else resolver.order(search.order)
    group = None if search.group is None else resolver.group(search.group)
    return Search(where, order, group)


def _short(name: str) -> str:
    return name.removeprefix(BUILT_IN_PREFIX)


class _Resolver:
    def __init__(
        self,
        query: str,
        known: Known,
        words: Mapping[str, tuple[str, ...]],
        now_us: int,
        is_encrypted: Callable[[], bool],
    ) -> None:
        self._query = query
        self._known = known
        self._words = words
        """The possible values of the fields that have only a few."""
        self._is_encrypted = is_encrypted
        self._now_us = now_us

    def _bad(self, field: QueryField, problem: str) -> BadQuery:
        return bad(self._query, field.at, problem)

    def _find(self, field: QueryField) -> tuple[QueryField, frozenset[AttributeKind]]:
        """Return a field's stored spelling and its kinds, preferring an exact match of case."""
        if field.name in FIELDS:
            return self._built_in(field)
        kinds = self._known.get(field.name)
        if kinds:
            return field, kinds
        same = sorted({name for name in self._known if name.lower() == field.name.lower()})
        if len(same) > 1:
            raise self._bad(field, f"{field.name!r} can be {' or '.join(same)}; write one of them")
        if same:
            return QueryField(same[0], field.at), self._known[same[0]]
        if (prefixed := BUILT_IN_PREFIX + field.name.lower()) in FIELDS:
            return self._built_in(QueryField(prefixed, field.at))
        if field.name.startswith(BUILT_IN_PREFIX):
            raise self._bad(field, f"{field.name!r} is none of the fields {', '.join(FIELDS)}")
        return field, frozenset()

    def _refuse_typo(self, field: QueryField) -> None:
        """Refuse a name that is nearly a known one, in a test that would then match every run."""
        from difflib import get_close_matches  # Only a mistake needs it.

        names = {name.lower(): name for name in (*map(_short, FIELDS), *self._known)}
        if near := get_close_matches(field.name.lower(), names, n=3, cutoff=0.7):
            hint = " or ".join(names[name] for name in near)
            raise self._bad(field, f"no run has {field.name!r}; did you mean {hint}?")

    def _built_in(self, field: QueryField) -> tuple[QueryField, frozenset[AttributeKind]]:
        if field.name in (ERROR, ERROR_TYPE, ERROR_PATTERN) and self._is_encrypted():
            raise self._bad(
                field,
                f"{ERRORS_ARE_ENCRYPTED}: neither the type nor the text of an error is indexed. Use"
                " step, attempt or state",
            )
        return field, frozenset((FIELDS[field.name],))

    def group(self, field: QueryField) -> QueryField:
        """Check that runs can be grouped by a field, and resolve its name."""
        prefixed = BUILT_IN_PREFIX + field.name.lower()
        if field.name not in GROUPS and prefixed not in GROUPS:
            *others, last = map(_short, GROUPS)
            raise self._bad(field, f"runs can be grouped by {', '.join(others)} or {last}")
        found, _ = self._find(field)
        if found.name not in GROUPS:
            raise self._bad(
                field,
                f"{found.name!r} is a search attribute, and runs cannot be grouped by those; for"
                f" the built-in field, write {prefixed}",
            )
        return found

    def order(self, order: Order) -> Order:
        """Check that runs can be sorted by the order's field, and resolve its name."""
        field, kinds = self._find(order.field)
        if field.name in FIELDS and field.name not in ORDERS:
            text = (
                f"runs can be sorted by {', '.join(ORDERS)} or an attribute, not by {field.name!r}"
            )
            raise self._bad(field, text)
        if len(kinds) > 1 or LIST in kinds:
            what = " and ".join(f"{_WORDS[kind]}s" for kind in sorted(kinds))
            raise self._bad(
                field,
                f"{field.name!r} cannot be sorted: its values are {what}; sort by an attribute"
                " whose values have one type and are not lists",
            )
        return Order(field, order.descending)

    def condition(self, condition: Condition, is_negated: bool = False) -> Condition:
        """Resolve the fields and values of a condition."""
        match condition:
            case Not(inner):
                return Not(self.condition(inner, not is_negated))
            case All(conditions):
                return All(tuple(self.condition(one, is_negated) for one in conditions))
            case AnyOf(conditions):
                return AnyOf(tuple(self.condition(one, is_negated) for one in conditions))
            case _:
                return self._test(condition, is_negated)

    def _test(self, test: Test, is_negated: bool) -> Condition:
        field, kinds = self._find(test.field)
        test = replace(test, field=field)
        if not kinds:  # No run has set the attribute yet, so every kind of value fits.
            kinds = frozenset(AttributeKind)
            if is_negated != isinstance(test, IsNull):
                self._refuse_typo(field)
        match test:
            case IsNull():
                return test
            case Compare(_, how, value):
                if how not in ("=", "!="):
                    self._check_ordered(field, kinds)
                return Compare(field, how, self._value(field, kinds, value))
            case Among(_, values):
                return _by_kind(field, [self._value(field, kinds, value) for value in values])
            case Between(_, low, high):
                self._check_ordered(field, kinds)
                low, high = (self._value(field, kinds, value) for value in (low, high))
                if kind_of(low) != kind_of(high):
                    raise self._bad(field, "both ends of BETWEEN must have the same type")
                return Between(field, low, high)
            case StartsWith():
                if TEXT not in kinds or field.name in self._words:
                    raise self._bad(
                        field,
                        f"STARTS WITH cannot be used with {field.name!r}; it needs a text field"
                        " other than status and state",
                    )
                return test
            case Contains():
                if LIST not in kinds and field.name != ERROR:
                    raise self._bad(field, f"{field.name!r} is not a list; compare it with =")
                return test

    def _check_ordered(self, field: QueryField, kinds: frozenset[AttributeKind]) -> None:
        if kinds <= {BOOL} or field.name in self._words:
            raise self._bad(field, f"{field.name!r} has no order; compare it with = or !=")

    def _value(self, field: QueryField, kinds: frozenset[AttributeKind], value: Value) -> Value:
        if field.name in self._words:
            return self._word(field, value)
        if isinstance(value, Now):
            value = Instant(self._now_us + value.offset_us)
        if isinstance(value, str) and TEXT not in kinds and TIME in kinds:
            value = parse_instant(value) or value
        if kind_of(value) in kinds:
            return value
        name = field.name
        if kinds <= {LIST}:
            raise self._bad(field, f"{name!r} is a list; write {name} CONTAINS 'like this'")
        wanted = " or ".join(f"a {_WORDS[kind]}" for kind in sorted(kinds))
        samples = " or ".join(_SAMPLES[kind] for kind in sorted(kinds - {LIST}))
        what = f"{name!r} is {wanted}, written {samples}"
        raise self._bad(field, f"{what}; it cannot be compared with a {_WORDS[kind_of(value)]}")

    def _word(self, field: QueryField, value: Value) -> str:
        words = self._words[field.name]
        for word in words:
            if isinstance(value, str) and _letters(value) == _letters(word):
                return word
        problem = f"a {_short(field.name)} is one of {', '.join(words)}; got {value!r}"
        for name, others in self._words.items():
            if value in others:
                problem += f". Write {_short(name)} = {value!r}"
        raise self._bad(field, problem)


def _letters(status: str) -> str:
    """Normalise the spelling of a status, so that 'timed_out' equals 'TimedOut' and 'timed out'."""
    return "".join(filter(str.isalnum, status.lower())).replace("canceled", "cancelled")


def _by_kind(field: QueryField, values: Sequence[Value]) -> Condition:
    """Split an IN test into one test per kind of value."""
    of_kind: dict[AttributeKind, list[Value]] = {}
    for value in values:
        of_kind.setdefault(kind_of(value), []).append(value)
    tests = tuple(Among(field, tuple(found)) for found in of_kind.values())
    return tests[0] if len(tests) == 1 else AnyOf(tests)
