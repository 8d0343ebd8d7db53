"""Count open runs by their holds from the rollups, for the status and the metrics (RU-3)."""

from collections import Counter
from collections.abc import Callable

from fusee.search.expressions import All, Compare, IsNull, Not, QueryField, Search
lazy from fusee.store.search.overview import RollupReader

_FIELDS = "workflow", "held"
"""The fields of the keys of `RollupReader.open_runs`."""


def count_holds(search: Search, read: Callable[[], RollupReader]) -> Counter[str | None] | None:
    """Return the groups of a resolved count, or None if it needs more than the rollups have."""
    if search.group is None or search.group.name not in _FIELDS:
        return None
    wanted: list[tuple[str, object]] = []
    is_open = is_held = False
    for test in search.where.conditions if isinstance(search.where, All) else (search.where,):
        match test:
            case Compare(QueryField("status"), "=", "running"):
                is_open = True
            case Compare(QueryField(name), "=", value) if name in _FIELDS:
                wanted.append((name, value))
                is_held |= name == "held"
            case IsNull(QueryField("held")):
                wanted.append(("held", None))
            case Not(IsNull(QueryField("held"))):
                is_held = True
            case _:
                return None
    if not (is_open or is_held):
        return None
    groups: Counter[str | None] = Counter()
    for key, count in read().open_runs().items():
        run: dict[str, str | None] = dict(zip(_FIELDS, key, strict=True))
        if all(run[name] == value for name, value in wanted) and (run["held"] or not is_held):
            groups[run[search.group.name]] += count
    return groups
