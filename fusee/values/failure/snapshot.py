"""Read-only stand-ins for the objects in a recorded exception that cannot be stored."""

from collections.abc import Iterator, Mapping
from typing import Any, NoReturn, cast

import msgspec

from fusee.values.failure.recorded import find_object, name_of_class


class SnapshotContents(msgspec.Struct, omit_defaults=True, rename={"class_name": "type"}):
    """What a snapshot knows of its object. This is also the stored form."""

    class_name: str
    kind: str = ""
    """Selects the snapshot's class in `_CLASSES`."""
    attributes: dict[str, Any] = {}
    items: list[tuple[Any, Any]] = []
    """The keys and values of a mapping."""
    repr_text: str | None = None
    text: str | None = None
    """`str(object)`, if it differs from the repr."""
    is_true: bool = True
    equals: Any = None
    """A plain value that the object compares equal to, such as the text of a URL."""


class Snapshot:
    """A read-only copy of an object that a recorded exception held, such as an HTTP response.

    It has the object's public attributes without credentials, its `repr` and its `str`. It is not
    an instance of the object's class and does not have its methods. To get the object itself,
    register its class with `fusee.register_type`.
    """

    __slots__ = ("_contents",)

    _contents: SnapshotContents

    def __getattr__(self, name: str) -> Any:
        contents = contents_of(self)
        if name in contents.attributes:
            return contents.attributes[name]
        known = ", ".join(one for one in contents.attributes if not one.startswith("_"))
        raise AttributeError(
            f"the recorded error holds a snapshot of {contents.class_name}, which has no attribute"
            f" {name!r} (it has: {known or 'none'}). Read the value in the step and put it on your"
            " own exception, or register the class with fusee.register_type"
        )

    def __setattr__(self, name: str, value: object) -> NoReturn:
        raise AttributeError(f"cannot set {name!r}: a snapshot is read-only")

    def __delattr__(self, name: str) -> NoReturn:
        raise AttributeError(f"cannot delete {name!r}: a snapshot is read-only")

    def __dir__(self) -> list[str]:
        return [*super().__dir__(), *self._contents.attributes]

    def __repr__(self) -> str:
        return self._contents.repr_text or f"<snapshot of {self._contents.class_name}>"

    def __str__(self) -> str:
        return repr(self) if self._contents.text is None else self._contents.text

    def __bool__(self) -> bool:
        return self._contents.is_true

    def __eq__(self, other: object) -> bool:
        contents = self._contents
        if isinstance(other, Snapshot):
            return contents == other._contents
        if contents.kind == "class":
            return isinstance(other, type) and name_of_class(other) == contents.equals
        return NotImplemented if contents.equals is None else bool(contents.equals == other)

    def __hash__(self) -> int:
        contents = self._contents
        return hash(contents.class_name if contents.equals is None else contents.equals)

    def __reduce__(self) -> tuple[Any, ...]:
        return make_snapshot, (self._contents,)


class MappingSnapshot(Snapshot, Mapping[Any, Any]):
    """A snapshot of a mapping that is not a plain dict."""

    __slots__ = ()

    def __getitem__(self, key: Any) -> Any:
        for known, value in self._contents.items:
            if self._is_same_key(known, key):
                return value
        raise KeyError(key)

    def _is_same_key(self, known: Any, key: Any) -> bool:
        return bool(known == key)

    def __iter__(self) -> Iterator[Any]:
        return (key for key, _ in self._contents.items)

    def __len__(self) -> int:
        return len(self._contents.items)

    def __bool__(self) -> bool:
        return bool(self._contents.items)

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, Mapping):
            return NotImplemented
        return dict(self._contents.items) == dict(cast("Mapping[Any, Any]", other))

    __hash__ = Snapshot.__hash__

    def __repr__(self) -> str:
        return repr(dict(self._contents.items))


class HeadersSnapshot(MappingSnapshot):
    """A snapshot of HTTP headers. Looking up a name ignores its case."""

    __slots__ = ()

    def _is_same_key(self, known: Any, key: Any) -> bool:
        return str(known).lower() == str(key).lower()


class ResponseSnapshot(Snapshot):
    """A snapshot of an HTTP response. It has the body only if the step had read it."""

    __slots__ = ()

    @property
    def text(self) -> str:
        """The body as text."""
        try:
            return str(self.content, self.encoding or "utf-8", "replace")
        except LookupError:  # The server named an encoding that Python does not have.
            return str(self.content, "utf-8", "replace")

    def json(self, **options: Any) -> Any:
        """Return the body parsed as JSON. The options are those of `json.loads`."""
        import json  # Every HTTP library has imported it, and other programs need not.

        if not self._contents.class_name.startswith("requests."):
            return json.loads(self.content, **options)
        try:
            return json.loads(self.text, **options)
        except json.JSONDecodeError as error:
            error_class = find_object("requests.exceptions:JSONDecodeError") or type(error)
            raise error_class(error.msg, error.doc, error.pos) from None


class FutureSnapshot(Snapshot):
    """A snapshot of a finished `concurrent.futures.Future`, such as tenacity's last attempt."""

    __slots__ = ()

    def done(self) -> bool:
        """Return True: the future had finished."""
        return True

    def cancelled(self) -> bool:
        """Return False: the future had finished."""
        return False

    def exception(self, timeout: float | None = None) -> BaseException | None:
        """Return the exception that the call raised, or None."""
        return cast("BaseException | None", self._exception)

    def result(self, timeout: float | None = None) -> Any:
        """Return the value that the call returned, or raise its exception."""
        if self._exception is not None:
            raise self._exception
        return self._result


_CLASSES: dict[str, type[Snapshot]] = {
    "mapping": MappingSnapshot,
    "headers": HeadersSnapshot,
    "response": ResponseSnapshot,
    "future": FutureSnapshot,
}


def make_snapshot(contents: SnapshotContents) -> Snapshot:
    """Return the snapshot with these contents."""
    snapshot = object.__new__(_CLASSES.get(contents.kind, Snapshot))
    object.__setattr__(snapshot, "_contents", contents)
    return snapshot


def contents_of(snapshot: Snapshot) -> SnapshotContents:
    """Return what a snapshot holds."""
    return cast("SnapshotContents", object.__getattribute__(snapshot, "_contents"))
