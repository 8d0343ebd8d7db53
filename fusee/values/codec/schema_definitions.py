"""Name the JSON Schemas of classes, so that a class has one definition however often it is used.

A schema first refers to drafts, of which one class may have many: pydantic describes it again for
each model that contains it, and so does each worker of a server. Two drafts become one definition
if their classes have the same name, and they describe the same JSON.
"""

import json
import re
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from itertools import chain, count
from typing import Any, cast

Schema = dict[str, Any]
DEFINITIONS = "#/$defs/"

_ONE_SCHEMA = ("items", "additionalProperties", "propertyNames", "contentSchema")
_SCHEMA_LISTS = ("anyOf", "oneOf", "allOf", "prefixItems")
_SCHEMA_MAPS = ("properties", "patternProperties")
_ANNOTATIONS = ("title", "description", "examples", "default")
_NO_CONSTRAINT: tuple[Any, ...] = (True, {}, [])


class Definitions:
    """The definitions of classes. Each has the name of its class as its `title`."""

    def __init__(self, earlier: Mapping[str, Schema] | None = None) -> None:
        """Begin with earlier definitions, which keep their names."""
        self._drafts: dict[str, Schema] = {}
        self._shapes: dict[str, tuple[str, list[str]]] = {}
        self._names: dict[str, str] = {}
        """By draft, the name of its definition."""
        self._chosen: dict[str, str] = {}
        """By the name of a definition, the draft that it is written from."""
        self._of_class: defaultdict[str, list[str]] = defaultdict(list)
        """By the name of a class, its chosen drafts."""
        self._taken: set[str] = set()
        for name, draft in self._add_all(earlier or {}).items():
            self._choose(draft, name)

    def named(self) -> dict[str, Schema]:
        """Return the definitions by name."""
        renaming = _renaming(self._names)
        chosen = self._chosen.items()
        return {name: with_references(self._drafts[draft], renaming) for name, draft in chosen}

    def draft(self, title: str) -> tuple[Schema, Schema]:
        """Add a draft. Return the reference to it, and the draft for the caller to complete."""
        key = str(len(self._drafts))
        self._drafts[key] = {"title": title}
        return {"$ref": DEFINITIONS + key}, self._drafts[key]

    def drafted(self, node: Any, definitions: Mapping[str, Schema]) -> Any:
        """Add definitions as drafts, and return a copy of `node` that refers to those."""
        return with_references(node, _renaming(self._add_all(definitions)))

    def resolved(self, node: Any, suffix: str = "") -> Any:
        """Return a copy of `node` that refers to definitions instead of drafts.

        If the name of a class is taken, its definition gets `suffix`, or else a number.
        """
        ahead = [node]

        def reference_of(draft: str) -> str:
            if draft in self._drafts and draft not in self._names and not self._share(draft):
                self._choose(draft, self._new_name(self._drafts[draft]["title"], suffix))
                ahead.append(self._drafts[draft])
            return DEFINITIONS + self._names.get(draft, draft)

        copies = [with_references(one, reference_of) for one in ahead]  # The list grows meanwhile.
        return copies[0]

    def _add_all(self, definitions: Mapping[str, Schema]) -> dict[str, str]:
        drafts = {name: str(len(self._drafts) + n) for n, name in enumerate(definitions)}
        for name, draft in drafts.items():
            schema = with_references(definitions[name], _renaming(drafts))
            self._drafts[draft] = {"title": name, **schema}
        return drafts

    def _new_name(self, title: str, suffix: str) -> str:
        """Choose a name that OpenAPI accepts, and that no generator confuses with another."""
        stem = re.sub(r"[^\w.]+", "_", title, flags=re.ASCII).strip("_") or "Class"
        names = chain((stem, stem + suffix), (f"{stem}{suffix}{number}" for number in count(2)))
        return next(one for one in names if identifier_of(one) not in self._taken)

    def _choose(self, draft: str, name: str) -> None:
        self._names[draft], self._chosen[name] = name, draft
        self._of_class[_class_of(self._drafts[draft])].append(draft)
        self._taken.add(identifier_of(name))

    def _share(self, draft: str) -> bool:
        """Give a draft the name of a definition that is the same; return whether there is one."""
        for chosen in self._of_class[_class_of(self._drafts[draft])]:
            if pairs := self._matches(chosen, draft):
                self._names[draft] = self._names[chosen]
                for kept, other in pairs:
                    written = self._chosen.get(self._names.get(kept, ""), kept)
                    _keep_common_defaults(self._drafts[written], self._drafts[other])
                return True
        return False

    def _matches(self, one: str, other: str) -> list[tuple[str, str]]:
        """Pair two drafts and all that they refer to. Return nothing if any pair differs."""
        pairs, seen = [(one, other)], {(one, other)}
        for left, right in pairs:  # The list grows meanwhile.
            (text, references), (other_text, others) = self._shape(left), self._shape(right)
            if text != other_text:
                return []
            pairs += (added := {*zip(references, others, strict=True)} - seen)
            seen |= added
        return pairs

    def _shape(self, draft: str) -> tuple[str, list[str]]:
        """Return the JSON that a draft describes as a text, and the drafts that it refers to."""
        if draft not in self._shapes:
            references: list[str] = []

            def note(name: str) -> str:
                references.extend({name} & self._drafts.keys())
                return DEFINITIONS if name in self._drafts else name

            schema = with_references(self._drafts[draft], lambda name: DEFINITIONS + name)
            for part in parts_of(schema):
                _normalize(part)
            ordered = json.loads(json.dumps(schema, sort_keys=True, default=repr))
            text = json.dumps([_class_of(self._drafts[draft]), with_references(ordered, note)])
            self._shapes[draft] = text, references
        return self._shapes[draft]


def _class_of(draft: Schema) -> str:
    """Return the name of a draft's class without modules and enclosing classes, as pydantic has."""
    return re.sub(r"[\w<>]+\.|[\W_]", "", draft["title"])


def _normalize(schema: Schema) -> None:
    """Remove what says nothing about the JSON, and what pydantic and Fusee write differently."""
    if "const" in schema:
        schema["enum"] = [schema.pop("const")]
    for keyword in ("required", "items", "additionalProperties"):
        if schema.get(keyword) in _NO_CONSTRAINT:
            del schema[keyword]
    for keyword in (*_ANNOTATIONS, "uniqueItems", *(("type",) if "enum" in schema else ())):
        schema.pop(keyword, None)


def _keep_common_defaults(kept: Schema, other: Schema) -> None:
    """Remove the defaults that two drafts disagree on, because a generated client sends them."""
    for key, member in properties_of(kept).items():
        if member.get("default") != other["properties"][key].get("default"):
            member.pop("default", None)


def _renaming(names: Mapping[str, str]) -> Callable[[str], str]:
    return lambda name: DEFINITIONS + names.get(name, name)


def identifier_of(name: str) -> str:
    """Return what remains of a name when a generator changes its case and its separators."""
    return re.sub(r"[\W_]", "", name).lower()


def properties_of(schema: Schema) -> dict[str, Schema]:
    """Return the schemas of an object's members, except those that are only true or false."""
    members: Schema = schema.get("properties", {})
    return {key: one for key, one in members.items() if not isinstance(one, bool)}


def parts_of(schema: Any) -> Iterator[Schema]:
    """Yield a schema and all that are inside it, but no user's value, such as a default."""
    if isinstance(schema, dict):
        found = cast("Schema", schema)
        yield found
        inner = chain(
            map(found.get, _ONE_SCHEMA),
            *(found.get(keyword, ()) for keyword in _SCHEMA_LISTS),
            *(found.get(keyword, {}).values() for keyword in _SCHEMA_MAPS),
        )
        for one in inner:
            yield from parts_of(one)


def with_references(node: Any, reference_of: Callable[[str], str]) -> Any:
    """Return a copy of a schema in which each `#/$defs/NAME` is `reference_of(NAME)`."""
    if isinstance(node, dict):
        members = cast("Schema", node).items()
        return {key: with_references(one, reference_of) for key, one in members}
    if isinstance(node, list):
        return [with_references(one, reference_of) for one in cast("list[Any]", node)]
    if isinstance(node, str) and node.startswith(DEFINITIONS):
        return reference_of(node.removeprefix(DEFINITIONS))
    return node
