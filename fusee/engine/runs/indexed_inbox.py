"""A long inbox, in which an outcome is found and removed without a scan (SP-7)."""

from collections import OrderedDict
from collections.abc import Iterable, Iterator
from typing import Literal, cast

from fusee.engine.program import OpResult

type Item = OpResult | str


class IndexedInbox:
    """Has those methods of a list that the engine calls on an inbox."""

    __slots__ = ("_count", "_items", "_places")

    def __init__(self, items: Iterable[Item]) -> None:
        self._count = 0
        self._items: OrderedDict[int, Item] = OrderedDict()
        self._places: dict[int | str, list[int]] = {}
        """By position or name, the keys in `_items`, oldest first."""
        for item in items:
            self.append(item)

    def find(self, position: int) -> OpResult | None:
        """Return the outcome of an operation, if it is here."""
        places = self._places.get(position)
        return None if places is None else cast("OpResult", self._items[places[0]])

    def append(self, item: Item) -> None:
        """Add an item behind all others."""
        self._count += 1
        self._items[self._count] = item
        self._places.setdefault(_key(item), []).append(self._count)

    def insert(self, _index: Literal[0], item: Item, /) -> None:
        """Add an item before all others."""
        self._count += 1
        self._items[self._count] = item
        self._items.move_to_end(self._count, last=False)
        self._places.setdefault(_key(item), []).insert(0, self._count)

    def remove(self, item: Item) -> None:
        """Remove the oldest item with this one's position or name."""
        places = self._places[_key(item)]
        del self._items[places.pop(0)]
        if not places:
            del self._places[_key(item)]

    def clear(self) -> None:
        """Remove all items."""
        self._items.clear()
        self._places.clear()

    def __getitem__(self, _index: Literal[0], /) -> Item:
        return next(iter(self))

    def __delitem__(self, _index: Literal[0], /) -> None:
        self.remove(self[0])

    def __contains__(self, name: str) -> bool:
        return name in self._places

    def __iter__(self) -> Iterator[Item]:
        return iter(self._items.values())

    def __len__(self) -> int:
        return len(self._items)


def _key(item: Item) -> int | str:
    return item if isinstance(item, str) else item.position
