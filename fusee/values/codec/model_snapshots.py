"""Snapshots of pydantic values: the JSON, the patch and the copy, made without reading.

A *simple* schema has only parts that pydantic writes and reads without loss. What can still differ
is in the value: a wrong class, NaN, a zone, or the set of given fields. One function, generated
from the schema, checks those. It returns the copy that the reader would make, the plain data that
pydantic would dump, and the patch that `Patcher.diff` would find (PV-1).

The tables below list what is known to be harmless, so a schema with anything that a later pydantic
adds takes the general path.
"""

from collections.abc import Callable, Sequence
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from enum import Enum, Flag
from functools import cache, partial
from importlib import import_module
from inspect import getattr_static, isdatadescriptor
from itertools import combinations
from typing import Any, NamedTuple
from uuid import UUID

import msgspec

from fusee.base.run_rules import WRITER
from fusee.values.codec.exact import MEMBER
from fusee.values.codec.layouts import is_numbered
from fusee.values.codec.losses import slots_of
from fusee.values.codec.model_layouts import member_patch
from fusee.values.codec.model_patches import Patch, replacement
from fusee.values.codec.plan import class_of
from fusee.values.codec.scalars import is_detached, write
from fusee.values.codec.source import COPY_ANY, IS_FLOAT, IS_INT, NotSimple, Source, require, unless
from fusee.values.codec.tags import ANY
from fusee.values.codec.validators import CONSTRAINTS, FUNCTIONS, MODEL_STATE, is_validator
from fusee.values.codec.zones import zone_details, zone_info_class

_Node = dict[str, Any]
Tags = dict[str, frozenset[str]]
"""The strings that the `Literal` fields of a class allow, by JSON key."""

_LEAVES: dict[str, tuple[type, str]] = {
    "none": (type(None), "True"),
    "bool": (bool, "True"),
    "str": (str, "True"),
    "int": (int, IS_INT),
    "float": (float, IS_FLOAT),
    "decimal": (Decimal, "item.is_finite()"),
    "uuid": (UUID, "True"),
    "date": (date, "True"),
    "time": (time, "item.tzinfo is None and not item.fold"),
    "timedelta": (timedelta, "0 <= item.days < 365"),
}
"""For each kind of immutable value: its class, and what else the value must satisfy."""
_JSON_CLASSES = (type(None), bool, str, int, float, list, dict)
_SEQUENCES: dict[str, type] = {"list": list, "tuple": tuple, "set": set, "frozenset": frozenset}

_READ_KEYS = """type schema schema_ref definitions cls config fields name items_schema keys_schema
    values_schema variadic_item_index choices discriminator expected members function version
    tz_constraint validation_alias serialization_alias extra_behavior init json_schema"""
_IGNORED_KEYS = """ref metadata strict frozen default default_factory default_factory_takes_data
    validate_default copy_default model_name dataclass_name computed_fields generic_origin sub_type
    slots kw_only from_attributes revalidate_instances microseconds_precision allow_inf_nan
    fail_fast json_schema_input_schema python_schema"""
_KEYS = frozenset(f"{_READ_KEYS} {_IGNORED_KEYS}".split())
"""The keys that a node may have. Any other key must be false, as `custom_init` usually is."""
_SETTINGS = """title strict extra_fields_behavior from_attributes revalidate_instances loc_by_alias
    validate_default populate_by_name validate_by_name validate_by_alias serialize_by_alias
    hide_input_in_errors cache_strings regex_engine allow_inf_nan"""
_CONFIG_KEYS = frozenset(_SETTINGS.split())


class SimpleSchema(NamedTuple):
    """What is known about a simple schema."""

    function: Callable[[bool], Callable[[Any], tuple[Any, Any, Patch | None]]]
    """Takes `copies`, and returns the generated function. That raises for a value that is not
    simple."""
    has_validators: bool
    """Whether the results hold only for a reader without validators and constraints."""
    tags: Tags
    """Every variant of the validator refuses other strings under these keys."""


class _Part(NamedTuple):
    """A part of a schema: its code, and what a union needs to know."""

    triple: str
    """The expression for the copy, the plain data and the patch of `item`."""
    cls: Any = None
    """The exact class of all values, if they have one."""
    test: str = ""
    """If values are their own copy and plain data: whether `item` is simple."""
    tags: Tags | None = None
    """Set for a class with fields."""
    body: Sequence[str] = ()
    """If all its fields have a `test`: the lines that set `copy`, `plains` and `patches`."""


_ANY = _Part(f"(item := {COPY_ANY}, item, None)")


def analyse(schema: Any, *, by_alias: bool) -> SimpleSchema | None:
    """Return what is known about a core schema, or None if it is not simple."""
    builder = _Builder(by_alias)
    try:
        part = builder.part(dict(schema), {})
    except Exception:  # `NotSimple`, or a schema of an unknown shape
        return None
    tags = {} if builder.converts_input or builder.has_aliases else part.tags or {}
    function = cache(partial(builder.source.compile, part.triple))
    return SimpleSchema(function, builder.has_validators, tags)


def have_distinct_tags(one: Tags, other: Tags) -> bool:
    """Return whether a `Literal` field keeps each of two classes from reading the other's JSON."""
    return any(one[key].isdisjoint(other[key]) for key in one.keys() & other)


class _Builder:
    """Generates the function. Most methods take a node, and the config of the class around it."""

    def __init__(self, by_alias: bool) -> None:
        self.source = Source()
        self.has_aliases = self.has_validators = False
        self.converts_input = False
        """Whether a validator sees the JSON before pydantic does."""
        self._by_alias = by_alias
        self._definitions: dict[str, _Node] = {}
        self._classes: dict[int, _Part] = {}
        """The parts of the classes by the ID of their node, since a class may refer to itself."""

    def part(self, node: _Node, config: _Node) -> _Part:
        """Return the part for any node. Raises `NotSimple`."""
        node = self._unwrap(node)
        builders: dict[str, Callable[[_Node, _Node], _Part]] = {
            **dict.fromkeys(_LEAVES, self._leaf),
            **dict.fromkeys(_SEQUENCES, self._sequence),
            "any": lambda node, config: _ANY,
            "datetime": self._datetime,
            "enum": self._choice,
            "literal": self._choice,
            "dict": self._dict,
            "nullable": self._nullable,
            "union": self._union,
            "tagged-union": self._tagged_union,
            "model": self._class,
            "dataclass": self._class,
        }
        require(node["type"] in builders)
        return builders[node["type"]](node, config)

    def _unwrap(self, node: _Node) -> _Node:
        """Check a node's keys, and skip the nodes that change neither the JSON nor the copy."""
        kind = node["type"]
        for key, setting in node.items():
            if key in CONSTRAINTS:
                self.has_validators = True
            else:
                require(key in _KEYS or setting is None or setting is False)
        if kind == "definition-ref":
            return self._unwrap(self._definitions[node["schema_ref"]])
        if kind == "json-or-python":
            require(node["ref"].startswith("pydantic.types.JsonValue:"))
            return {"type": "any"}
        if kind == "definitions":
            self._definitions |= {inner["ref"]: inner for inner in node["definitions"]}
        elif kind in FUNCTIONS:
            require(is_validator(node))
            self.has_validators = True
            self.converts_input |= kind != "function-after"
        elif kind not in ("default", "model-field", "dataclass-field"):
            return node
        return self._unwrap(node["schema"])

    # ------------------------------------------------------------ leaves

    def _leaf(self, node: _Node, config: _Node) -> _Part:
        cls, condition = _LEAVES[node["type"]]
        if version := node.get("version"):
            condition = f"item.version == {version:d}"
        is_exact = f"type(item) is {self.source.name(cls)}"
        test = condition if cls in (int, float) else f"{is_exact} and {condition}"
        if cls in (time, timedelta):  # msgspec writes these differently.
            plain = self.source.name(import_module("pydantic_core").to_jsonable_python)
            return _Part(f"((item, {plain}(item), None) if {test} else give_up())", cls)
        return _immutable(test, cls)

    def _choice(self, node: _Node, config: _Node) -> _Part:
        choices = node.get("members") or node["expected"]
        (cls,) = set(map(class_of, choices))
        values = [choice.value if isinstance(choice, Enum) else choice for choice in choices]
        require({*map(type, values)} in ({str}, {int}, {bool}) and not issubclass(cls, Flag))
        validate = import_module("pydantic_core").SchemaValidator(node).validate_json
        copies = [validate(write(choice)) for choice in choices]
        require(not any(map(is_detached, choices)))
        require(copies == choices and {*map(type, copies)} == {cls})
        name = self.source.name
        is_listed = "True" if node["type"] == "enum" else f"item in {name({*choices})}"
        test = f"type(item) is {name(cls)} and {is_listed}"
        if any(map(is_numbered, choices)):
            patch = f"{name(member_patch)}(item)"
            if all(map(is_numbered, choices)) and not issubclass(cls, Flag):  # Each has a name.
                has_layouts = f"{name(WRITER)}.rules.stores_layouts"
                patch = f"({{{MEMBER!r}: item._name_}} if {has_layouts} else {{}})"
            return _Part(f"((item, item, {patch}) if {test} else give_up())", cls)
        return _immutable(test, cls)

    def _datetime(self, node: _Node, config: _Node) -> _Part:
        require(node.get("tz_constraint") in (None, "aware"))
        return _Part(f"{self.source.name(_datetimes().triple)}(item)", datetime)

    # ------------------------------------------------------------ containers

    def _sequence(self, node: _Node, config: _Node) -> _Part:
        cls, items = _SEQUENCES[node["type"]], node["items_schema"]
        if cls is tuple and node.get("variadic_item_index") is None:
            return self._fixed_tuple([self.part(item, config) for item in items])
        if cls is tuple:
            (items,) = items
        item = self.part(items, config)
        if cls is list and item is _ANY:
            return _Part("(item := copy_list(item, depth), item, None)", list)
        if cls in (set, frozenset):
            require(_is_key(item.cls))
            # The order of insertion decides the order of iteration.
            ordered = f"sorted(copies, key={self.source.name(write)})"
            ends = f"{cls.__name__}(plains := {ordered}), plains"
        else:
            ends = "copies, plains" if cls is list else "tuple(copies), plains"
        part = self._container(cls, [], "value", item, ends)
        or_empty = f"(([], (), None) if type(item) is list and not item else {part.triple})"
        return _Part(or_empty, list) if cls is list else part

    def _fixed_tuple(self, items: list[_Part]) -> _Part:
        name = self.source.name()
        body = [unless(f"len(value) == {len(items)}")]
        body.append("copies, plains, patches = [*value], [*value], {}")
        for index, item in enumerate(items):
            body += _steps_at(f"copies[{index}]", f"plains[{index}]", item, str(index))
        body.append("return (*copies,), plains, patches and {'items': patches}")
        self.source.define(name, tuple, body)
        return _Part(f"{name}(item, depth)", tuple)

    def _dict(self, node: _Node, config: _Node) -> _Part:
        keys = self._unwrap(node["keys_schema"])
        key = self.part({"type": "str"} if keys["type"] == "any" else keys, config)
        is_lax = keys["type"] != "literal" and not (keys.get("strict") or config.get("strict"))
        require(key.cls is str or (is_lax and _is_key(key.cls)))
        checks = ["value = value.copy()", "for item in value:", f"    {unless(key.test)}"]
        item = self.part(node["values_schema"], config)
        if item is _ANY and keys["type"] in ("any", "str"):
            return _Part("(item := copy_dict(item, depth), item, None)", dict)
        ends = "value, value" if item.test else "dict(zip(value, copies)), dict(zip(value, plains))"
        return self._container(dict, checks, "value.values()", item, ends)

    def _container(self, cls: type, body: list[str], items: str, item: _Part, ends: str) -> _Part:
        """`ends` is the expression for the copy and the plain data, from lists of the items'."""
        name = self.source.name()
        if item.test:
            body += [f"copies = plains = [*{items}]", "patches = None", "for item in copies:"]
            body.append(f"    {unless(item.test)}")
        elif item.body:  # A call for each item would add a tenth to its time.
            lines = [unless(f"type(value) is {self.source.name(item.cls)}"), *item.body]
            lines += ["if patches: found[str(len(copies))] = patches"]
            lines += ["copies.append(copy)", "rows.append(plains)"]
            body += ["whole, copies, rows, found = value, [], [], {}", f"for value in {items}:"]
            body += [f"    {line}" for line in lines]
            body.append("value, plains, patches = whole, rows, found")
        else:
            lines = _steps(item, "str(len(copies))")
            lines += ["copies.append(item)", "plains.append(plain)"]
            body += ["copies, plains, patches = [], [], {}", f"for item in {items}:"]
            body += [f"    {line}" for line in lines]
        self.source.define(name, cls, [*body, f"return {ends}, patches and {{'items': patches}}"])
        return _Part(f"{name}(item, depth)", cls)

    # ------------------------------------------------------------ unions

    def _nullable(self, node: _Node, config: _Node) -> _Part:
        inner = self.part(node["schema"], config)
        if inner.test:
            return _immutable(f"item is None or {inner.test}", None)
        return _Part(f"((None, None, None) if item is None else {inner.triple})")

    def _union(self, node: _Node, config: _Node) -> _Part:
        choices = [item[0] if class_of(item) is tuple else item for item in node["choices"]]
        members = [self.part(choice, config) for choice in choices]
        require(all(m.tags is not None or m.cls in _JSON_CLASSES for m in members))
        for choice, member in zip(choices, members, strict=True):
            # `Literal[1]` also reads 1.0 and true, which another member may have written.
            require(member.cls is str or self._unwrap(choice)["type"] != "literal")
        for one, other in combinations(members, 2):
            # Older versions of pydantic write False as 0.0 in `float | bool`.
            require(one.cls is not other.cls and {one.cls, other.cls} != {float, bool})
            if all(m.tags is not None or m.cls is dict for m in (one, other)):
                require(have_distinct_tags(one.tags or {}, other.tags or {}))
        return self._by_class(members)

    def _tagged_union(self, node: _Node, config: _Node) -> _Part:
        found = node["discriminator"]
        keys = [found] if type(found) is str else [key for (key,) in found]
        members = {tag: self.part(choice, config) for tag, choice in node["choices"].items()}
        for member in members.values():
            (tags,) = (tags for key, tags in (member.tags or {}).items() if key in keys)
            require(all(members[tag].cls is member.cls for tag in tags))
        return self._by_class(list(members.values()))

    def _by_class(self, members: list[_Part]) -> _Part:
        cases = (f"{m.triple} if type(item) is {self.source.name(m.cls)} else " for m in members)
        return _Part(f"({''.join(cases)}give_up())")

    # ------------------------------------------------------------ classes

    def _class(self, node: _Node, config: _Node) -> _Part:
        """Return the part of a model or a dataclass."""
        if id(node) in self._classes:
            return self._classes[id(node)]
        cls, config, inner = node["cls"], node.get("config", {}), self._unwrap(node["schema"])
        require(_CONFIG_KEYS.issuperset(config) and cls.__new__ is object.__new__)
        is_model = inner["type"] == "model-fields"
        fields = inner["fields"] if is_model else {f["name"]: f for f in inner["fields"]}
        require(all(field.get("init", True) for field in fields.values()))
        keys = self._json_keys(fields, config)
        nodes = {name: self._unwrap(field) for name, field in fields.items()}
        tags = {
            keys[name]: frozenset(field["expected"])
            for name, field in nodes.items()
            if field["type"] == "literal" and all(isinstance(c, str) for c in field["expected"])
        }
        function = self.source.name()
        part = _Part(f"{function}(item, depth)", cls, tags=tags)
        self._classes[id(node)] = part
        items = {n: self._field(field, fields[n]["schema"], config) for n, field in nodes.items()}
        body = self._fields(items, keys)
        extra = inner.get("extra_behavior") or config.get("extra_fields_behavior")
        if is_model:
            require(list(fields) == list(cls.model_fields) and not cls.model_config.get("table"))
            body += self._model_state(cls, fields, allows_extra=extra == "allow")
        else:
            require(list(fields) == list(cls.__dataclass_fields__) and extra != "allow")
            require(not slots_of(cls, tuple(fields)))
            require(not any(isdatadescriptor(getattr_static(cls, name, None)) for name in fields))
            body.append(f"copy = new({self.source.name(cls)}); copy.__dict__.update(fields)")
        self.source.define(function, cls, [*body, "return copy, plains, patches"])
        if all(item.test for item in items.values()):
            part = self._classes[id(node)] = part._replace(body=body)
        return part

    def _fields(self, items: dict[str, _Part], keys: _Node) -> list[str]:
        """Return the lines that set `fields`, `plains` and `patches` from the `__dict__`."""
        is_flat = all(item.test for item in items.values())
        body = ["fields = value.__dict__", "if COPIES: fields = fields.copy()"]
        body.append(unless(f"[*fields] == {self.source.name([*items])}"))
        body.append(f"plains, patches = {'fields, None' if is_flat else 'fields.copy(), {}'}")
        for name, item in items.items():
            body += _steps_at(f"fields[{name!r}]", f"plains[{name!r}]", item, name)
        if [*keys.values()] != [*keys]:
            members = (f"{key!r}: plains[{name!r}]" for name, key in keys.items())
            body.append(f"plains = {{{', '.join(members)}}}")
        return body if is_flat else [*body, "if patches: patches = {'fields': patches}"]

    def _field(self, node: _Node, outer: _Node, config: _Node) -> _Part:
        part = self.part(node, config)
        if part.cls is not float or type(outer.get("default")) is not int:
            return part
        # In `price: float = 0`, the default stays an int.
        is_small_int = "type(item) is int and abs(item) < 2**53"
        return _Part(
            f"((item, float(item), {{'value': item}}) if {is_small_int} else {part.triple})"
        )

    def _json_keys(self, fields: _Node, config: _Node) -> _Node:
        """Return the key of each field. The reader must find each field under its own key."""
        aliases = {name: field.get("validation_alias") or name for name, field in fields.items()}
        for name, alias in aliases.items():
            self.has_aliases |= alias != name
            require(alias == name or alias not in fields)
            if self._by_alias:
                require(alias == (fields[name].get("serialization_alias") or name))
                require(alias == name or config.get("validate_by_alias", True))
            elif alias != name:
                require(config.get("validate_by_name") or config.get("populate_by_name"))
        require(len({*aliases.values()}) == len(fields))
        return aliases if self._by_alias else {name: name for name in fields}

    def _model_state(self, cls: type, fields: _Node, *, allows_extra: bool) -> list[str]:
        """Return the lines that check and copy what a model holds besides its fields."""
        name = self.source.name
        body = ["extra, given = value.__pydantic_extra__, value.__pydantic_fields_set__"]
        body.append("if COPIES: given = given.copy()")
        body.append(unless("type(given) is set and value.__pydantic_private__ is None"))
        known = name({*fields})
        if allows_extra:
            taken = name({*fields, *(field.get("validation_alias") for field in fields.values())})
            body += ["extra = copy_dict(extra, depth)"]
            body += [unless(f"{taken}.isdisjoint(extra)"), "plains = plains | extra"]
            body.append(f"known = {known}.union(extra)")
            known = "known"
        else:
            body.append(unless("extra is None"))
        body += [
            f"if given != {known}:",
            "    patches = patches or {}; patches['set'] = sorted(given)",
            f"    if not given < {known}: given = given & {known}",
            "if COPIES:",
            f"    copy = new({name(cls)})",
        ]
        # Assigning `__class__` to a filled object would be slower, since it raises an audit event.
        setters = (name(getattr_static(cls, slot).__set__) for slot in MODEL_STATE)
        states = zip(setters, ("fields", "given", "extra", "None"), strict=True)
        return [
            *body,
            *(f"    {put}(copy, {state})" for put, state in states),
            "else: copy = value",
        ]


def _immutable(test: str, cls: Any) -> _Part:
    test = test.removesuffix(" and True")
    return _Part(f"((item, item, None) if {test} else give_up())", cls, test)


def _steps(part: _Part, key: str) -> list[str]:
    """Return the lines that set `item` to its copy and `plain`, and add its patch under a key."""
    return [f"item, plain, patch = {part.triple}", f"if patch: patches[{key}] = patch"]


def _steps_at(place: str, plain_place: str, part: _Part, key: str) -> list[str]:
    """Return the lines that do the same for an item of two shallow copies."""
    if part.test:
        return [f"item = {place}", unless(part.test)]
    stores = f"{plain_place} = plain", f"if COPIES: {place} = item"
    return [f"item = {place}", *_steps(part, repr(key)), *stores]


def _is_key(cls: Any) -> bool:
    """Return whether the class may be that of a dict's keys or a set's items."""
    return cls in (int, UUID, date) or (cls is not None and issubclass(cls, str))


class _Datetimes:
    """How the installed pydantic writes and reads datetimes. It has its own class of zones."""

    def __init__(self) -> None:
        core = import_module("pydantic_core")
        self._validate = core.SchemaValidator({"type": "datetime"}).validate_json
        example = datetime(1, 2, 3, microsecond=1000, tzinfo=UTC)
        require(core.to_json(example) == write(example))
        self._own_zone = class_of(self._validate(write(example)).tzinfo)
        self._zones = (self._own_zone, timezone, zone_info_class())

    def triple(self, moment: Any) -> tuple[datetime, datetime, Patch | None]:
        """Return the copy, the plain data and the patch of a simple datetime, or raise."""
        zone = moment.tzinfo
        if type(moment) is not datetime or type(zone) not in self._zones:
            raise NotSimple
        offset: Any = moment.utcoffset()
        if offset.seconds % 60 or offset.microseconds:
            raise NotSimple
        if type(zone) is self._own_zone and not moment.fold:
            return moment, moment, None
        if not zone_details(moment):
            return self._validate(write(moment)), moment, None
        patch = replacement(moment)
        return ANY.lift(msgspec.json.decode(write(patch["value"]))), moment, patch


_datetimes = cache(_Datetimes)
