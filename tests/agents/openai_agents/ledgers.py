"""A context whose objects are shared and hold what JSON loses, and random changes of it."""

from collections import Counter, defaultdict, deque
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from enum import StrEnum
from typing import Any
from zoneinfo import ZoneInfo

from pydantic import BaseModel

OSLO = ZoneInfo("Europe/Oslo")


class Tier(StrEnum):
    GOLD = "gold"
    IRON = "iron"


class Patch(BaseModel):
    name: str | None = None
    email: str | None = None


@dataclass
class Entry:
    price: Decimal = Decimal(5)
    at: datetime = datetime(2027, 3, 25, 9, tzinfo=OSLO)
    tags: set[int] = field(default_factory=set)
    patch: Patch = field(default_factory=Patch)


@dataclass
class Ledger:
    entries: list[Entry] = field(default_factory=lambda: [Entry(), Entry()])
    current: Entry | None = None
    by_number: dict[int, Entry] = field(default_factory=dict)
    pair: tuple[Entry, int] | None = None
    recent: deque[int] = field(default_factory=lambda: deque([1, 2], maxlen=2))
    loose: dict[str, Any] = field(
        default_factory=lambda: {"tier": Tier.GOLD, "counts": Counter(), "log": defaultdict(list)}
    )


def edit(ledger, rng):
    """Make one change. No entry leaves the ledger."""
    entry, number = rng.choice(ledger.entries), rng.randrange(4)
    current = ledger.current or entry
    changes = [
        lambda: setattr(ledger, "current", entry),
        lambda: setattr(ledger, "pair", (entry, number)),
        lambda: setattr(ledger, "by_number", {number: entry, **ledger.by_number}),
        lambda: ledger.entries.insert(number, rng.choice([Entry(), entry, replace(entry)])),
        lambda: rng.shuffle(ledger.entries),
        lambda: setattr(current, "price", current.price + 1),
        lambda: setattr(current, "price", round(current.price, number)),
        lambda: setattr(current, "at", current.at + timedelta(days=7)),
        lambda: setattr(current, "at", current.at.astimezone(rng.choice([UTC, OSLO]))),
        lambda: current.tags.symmetric_difference_update({number}),
        lambda: setattr(current.patch, rng.choice(["name", "email"]), rng.choice([None, "x"])),
        lambda: ledger.recent.append(number),
        lambda: ledger.loose.update(tier=rng.choice(list(Tier)), one=rng.choice([1, 1.0, True])),
        lambda: ledger.loose.update(tier=ledger.loose.pop("tier")),
        lambda: ledger.loose.update(fresh=Counter("ab"[:number])),
        lambda: ledger.loose["counts"].update([rng.choice(list(Tier))]),
        lambda: ledger.loose["log"][str(number)].append(number),
    ]
    rng.choice(changes)()


def picture(ledger, held=()):
    """Return a text with every detail of a ledger, including which objects are the same."""
    entries = [*ledger.entries, ledger.current, *ledger.by_number.values(), *held]
    entries = [one for one in (*entries, *(ledger.pair or ())) if isinstance(one, Entry)]
    ids = [id(part) for one in entries for part in (one, one.tags, one.patch)]
    details = [
        (
            one.price,
            f"{one.at} {one.at.tzinfo}",
            sorted(one.tags),
            one.patch.model_dump(exclude_unset=True),
        )
        for one in entries
    ]
    return repr(
        [details, list(map(ids.index, ids)), list(ledger.by_number), ledger.recent, ledger.loose]
    )
