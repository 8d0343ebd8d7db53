"""Seeded random annotations and values for them, some of which are spoiled."""

import copy
import dataclasses
import enum
import gc
import operator
import random
from collections import OrderedDict
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from typing import Annotated, Any, Literal, NamedTuple, NotRequired, Optional, TypedDict, Union
from uuid import UUID
from zoneinfo import ZoneInfo

import attrs
import msgspec
import pydantic

RECORDS = (pydantic.BaseModel, msgspec.Struct)


class State(enum.StrEnum):
    NEW = "new"
    PAID = "paid"


class Size(enum.Enum):
    SMALL = 1
    LARGE = 2


class Colour(enum.Enum):
    RED = "red"
    BLUE = "1"


class Text(str):
    __slots__ = ()


class Items(list):
    pass


NOON = datetime(2026, 6, 2, 12, tzinfo=UTC)
BERLIN = ZoneInfo("Europe/Berlin")
MOMENTS = [
    NOON,
    NOON.replace(microsecond=1000),
    NOON.replace(fold=1),
    NOON.astimezone(BERLIN),
    datetime(2026, 10, 25, 2, 30, tzinfo=BERLIN, fold=1),
    datetime(1880, 1, 1, tzinfo=BERLIN),
    datetime(1, 1, 1, tzinfo=timezone(timedelta(hours=5))),
    NOON.astimezone(timezone(timedelta(hours=-3, minutes=-30))),
    NOON.astimezone(timezone(timedelta(hours=1), "CET")),
    pydantic.TypeAdapter(datetime).validate_json('"2026-06-02T12:00:00+02:00"'),
]
TEXTS = ["", "a", " b ", "1", "true", "2026-06-02", 'é\x00\x7f"\\\u2028😀', "$fusee"]
JSON = [None, 1, 1.0, "x", [1, [True, 2.5]], {"a": {"b": None}}, {}]
LEAVES = {
    str: TEXTS,
    int: [0, 1, -7, 2**63, 10**40],
    bool: [True, False],
    float: [0.0, -0.0, 1.0, 0.1, 1e16, 1e-7, 5e-324, 1.7976931348623157e308, 0, 3],
    Decimal: [Decimal(text) for text in ("1.10", "-0", "1E+3", "1E-30", "0.000", "9" * 40)],
    UUID: [UUID(int=7), UUID("12345678-1234-4234-9234-123456789abc")],
    datetime: MOMENTS,
    date: [date.min, date(2026, 6, 2)],
    time: [time(0), time(1, 2, 3, 40), time(1, fold=1), time(1, tzinfo=UTC)],
    timedelta: [timedelta(0), timedelta(364, 86399, 999999), timedelta(0, 0, -1), timedelta.max],
    bytes: [b"", b"ab", b"\xff"],
    State: list(State),
    Size: list(Size),
    Colour: list(Colour),
    Literal["a", "1"]: ["a", "1"],
    Literal[1, 2]: [1, 2],
    Literal[State.NEW]: [State.NEW],
    Any: JSON,
}
MODEL_LEAVES = {
    Annotated[int, pydantic.Field(ge=0)]: [0, 5, -1],
    Annotated[str, pydantic.Field(max_length=1, pattern="a")]: TEXTS,
    Annotated[str, pydantic.AfterValidator(lambda text: text + "!")]: TEXTS,
    Annotated[int, pydantic.BeforeValidator(lambda number: number + 1)]: [1, 2],
    Annotated[int, pydantic.PlainSerializer(lambda number: 0)]: [0, 1],
    pydantic.constr(strip_whitespace=True): TEXTS,
    Annotated[Decimal, pydantic.Field(decimal_places=1)]: LEAVES[Decimal],
    pydantic.AwareDatetime: MOMENTS,
    pydantic.PastDatetime: MOMENTS,
    pydantic.NaiveDatetime: MOMENTS,
    pydantic.UUID4: LEAVES[UUID],
    pydantic.StrictInt: [1],
    getattr(pydantic, "JsonValue", Any): JSON,  # Pydantic 2.0 lacks it.
}
CHOICES = ["a", "1", "2", "", "true", "null", "2026-06-02", "YWI=", 0, 1, 2, -1, 2**63, 10**40]
LITERALS = [*CHOICES, True, False, None, State.NEW, Size.SMALL, Colour.BLUE]
CYCLE = []
CYCLE.append(CYCLE)
DEEP = []
for _ in range(210):
    DEEP = [DEEP]
SPOILED = [
    *(None, True, 1, 1.0, "1", "paid", State.PAID, Text("a"), "\ud800", 10**5000, b"a", (1,), {1}),
    *(float("nan"), float("inf"), Decimal("NaN"), NOON, NOON.replace(tzinfo=None), NOON.date()),
    *([], Items(), {}, OrderedDict(), {1: 2}, {Text("a"): 1}, [float("nan")], CYCLE, DEEP),
    *({"$fusee": 1}, {"$fusee": ["exact", 1, {}]}),
]
CONFIGS = [
    *[{}] * 6,
    *({"extra": extra} for extra in ("allow", "forbid")),
    {"strict": True},
    {"frozen": True, "validate_default": True},
    {"populate_by_name": True},
    {"alias_generator": str.upper},
    {"alias_generator": str.upper, "populate_by_name": True},
    {"str_to_upper": True},
    {"use_enum_values": True},
]
FIELD_OPTIONS = [*[{}] * 30, {"alias": "b"}, {"serialization_alias": "s"}, {"exclude": True}]


def refuse_false(instance, field, item):
    if not item:
        raise ValueError(f"{field.name} is empty")


class Types:
    """Makes random annotations, each with a function that makes its values."""

    def __init__(self, seed, config):
        self.config = config
        self.random = random.Random(seed)

    def spoiling(self, make):
        return lambda: self.random.choice(SPOILED) if self.random.random() < 0.03 else make()

    def any(self, depth, in_model):
        kinds = [self.leaf] * 5 + [self.literal, self.enumeration]
        if depth:
            kinds += [self.sequence, self.mapping, self.optional, self.union, self.record]
            kinds += [self.model] * in_model
        annotation, make = self.random.choice(kinds)(depth - 1, in_model)
        return annotation, self.spoiling(make)

    def leaf(self, depth, in_model):
        leaves = LEAVES | MODEL_LEAVES if in_model else LEAVES
        annotation = self.random.choice(list(leaves))
        return annotation, lambda: self.random.choice(leaves[annotation])

    def literal(self, depth=0, in_model=False):
        values = self.random.sample(LITERALS, self.random.randrange(1, 4))
        return Literal[tuple(values)], lambda: self.random.choice(values)

    def enumeration(self, depth=0, in_model=False):
        base = self.random.choice([str, int])
        values = self.random.sample([value for value in CHOICES if type(value) is base], 2)

        class Detached(base, enum.Enum):
            def __new__(cls, value):
                member = base.__new__(cls, values.index(value))
                member._value_ = value
                return member

        parent = self.random.choice([enum.Enum, Detached, enum.Enum("Mixed", {}, type=base)])
        cls = parent("Generated", dict(zip("AB", values, strict=True)))
        return cls, lambda: self.random.choice(list(cls))

    def sequence(self, depth, in_model):
        cls = self.random.choice([list, list, tuple, set, "pair"])
        item, make = self.key() if cls is set else self.any(depth, in_model)
        if cls == "pair":
            return tuple[item, int], lambda: (make(), 1)
        annotation = tuple[item, ...] if cls is tuple else cls[item]
        return annotation, lambda: cls(make() for _ in range(self.random.randrange(4)))

    def key(self):
        if self.random.random() < 0.3:
            return self.random.choice([self.literal, self.enumeration])()
        key = self.random.choice([*[str] * 8, *(leaf for leaf in LEAVES if leaf is not Any)])
        return key, lambda: self.random.choice(LEAVES[key])

    def mapping(self, depth, in_model):
        (key, make_key), (item, make) = self.key(), self.any(depth, in_model)
        return dict[key, item], lambda: {
            make_key(): make() for _ in range(self.random.randrange(3))
        }

    def optional(self, depth, in_model):
        item, make = self.any(depth, in_model)
        return Optional[item], lambda: self.random.choice([None, make()])  # noqa: UP045

    def union(self, depth, in_model):
        shape = self.random.choice(["any", "literals", "scalars", "classes", "tagged"])
        if shape == "any":
            members = [self.any(depth, in_model) for _ in range(2)]
        elif shape == "literals":
            members = self.random.sample([self.literal(), self.any(0, in_model)], 2)
        elif shape == "scalars":
            classes = self.random.sample([str, int, bool, float], 2)
            members = [(c, lambda c=c: self.random.choice(LEAVES[c])) for c in classes]
            members.append(self.sequence(depth, in_model))
        else:
            build = self.model if in_model else self.record
            tags = self.random.choice(["xy", "xyz", "xyz", "xx" if shape == "classes" else "yx"])
            members = [build(depth, in_model, tag) for tag in tags]
        annotation = Union[tuple(member for member, _ in members)]  # noqa: UP007
        if shape == "tagged" and in_model:
            annotation = Annotated[annotation, pydantic.Field(discriminator="kind")]
        makers = [make for _, make in members]
        return annotation, lambda: operator.call(self.random.choice(makers))

    def fields(self, depth, in_model, tag):
        fields = {"kind": (Literal[tag], self.spoiling(lambda: tag))} if tag else {}
        names = self.random.sample("abcd", self.random.randrange(1, 4))
        return fields | {name: self.any(depth, in_model) for name in names}

    def record(self, depth, in_model, tag=None):
        fields = self.fields(depth, in_model, tag)
        pairs = [(name, annotation) for name, (annotation, _) in fields.items()]
        kind = "dataclass" if in_model else self.random.choice(["dataclass", *"adsnt"])
        if kind == "t":
            cls = TypedDict("Record", dict(pairs) | {"z": NotRequired[int]})
        elif kind == "n":
            cls = NamedTuple("Record", pairs)
        elif kind == "a":
            cls = self.attrs_class(pairs)
        elif kind == "s":
            cls = msgspec.defstruct("Record", pairs, rename=self.random.choice([None, "upper"]))
        else:
            cls = dataclasses.make_dataclass("Record", pairs, slots=self.random.random() < 0.2)

        def make():
            names = self.random.sample(list(fields), len(fields))
            with attrs.validators.disabled():
                value = cls(**{name: fields[name][1]() for name in names})
            if kind not in "nt" and self.random.random() < 0.3:
                assign = setattr if kind == "s" else object.__setattr__
                assign(value, names[0], fields[names[0]][1]())
            state = value if kind == "t" else getattr(value, "__dict__", {})
            self.spoil_state(state)
            return value

        return cls, make

    def attrs_class(self, pairs):
        options = [{}, {"validator": refuse_false}, {"converter": lambda item: item or None}]
        fields = {
            name: attrs.field(type=hint, **self.random.choice(options)) for name, hint in pairs
        }
        slots, frozen = (self.random.random() < 0.5 for _ in range(2))
        return attrs.make_class("Record", fields, slots=slots, frozen=frozen, cache_hash=frozen)

    def spoil_state(self, state):
        chance = self.random.random()
        if chance < 0.03:
            state["z"] = 1
        elif chance < 0.05 and state:
            state.popitem()
        elif chance < 0.1 and state:  # The order of a model's fields is that of its dump.
            name = next(iter(state))
            state[name] = state.pop(name)

    def model(self, depth, in_model, tag=None):
        fields = self.fields(depth, True, tag)
        config = ({} if tag else self.random.choice(CONFIGS)) | self.config
        declared, optional = {}, set()
        for name, (annotation, make) in fields.items():
            options = {} if name == "kind" else self.random.choice(FIELD_OPTIONS)
            if self.random.random() < 0.5:
                optional.add(name)
                default = make()
                options = options | self.random.choice(
                    [
                        {"default": default},
                        {"default_factory": lambda default=default: copy.deepcopy(default)},
                    ]
                )
            declared[name] = (annotation, pydantic.Field(**options))
        cls = pydantic.create_model("Model", __config__=pydantic.ConfigDict(**config), **declared)
        subclass = type("Subclass", (cls,), {})

        def make():
            value = (subclass if self.random.random() < 0.02 else cls).model_construct()
            value.__dict__.update({name: make() for name, (_, make) in fields.items()})
            given = {n for n in fields if n not in optional or self.random.random() < 0.5}
            value.__pydantic_fields_set__.update(given)
            if config.get("extra") == "allow" and self.random.random() < 0.7:
                name = self.random.choice("eeeab")
                value.__pydantic_extra__[name] = self.random.choice([*JSON, NOON])
                value.__pydantic_fields_set__.update(self.random.choice([name, ""]))
            self.spoil_state(value.__dict__)
            return value

        return cls, make


def shown(value):
    """Return everything about a value that code can observe, including what `==` overlooks."""
    if isinstance(value, pydantic.BaseModel):
        state = (value.__dict__, value.model_extra, sorted(value.model_fields_set))
        return type(value), shown(state)
    if dataclasses.is_dataclass(value) and hasattr(value, "__dict__"):
        return type(value), shown(value.__dict__)
    if isinstance(value, dict):
        return type(value), shown(list(value.items()))
    if isinstance(value, (list, tuple)):
        return type(value), [shown(item) for item in value]
    return type(value), repr(value)


def mutable_parts(value):
    """Return the mutable objects in a value by their IDs."""
    parts, todo = {}, [value]
    while todo:
        part = todo.pop()
        is_record = dataclasses.is_dataclass(part) or isinstance(part, RECORDS)
        is_record |= attrs.has(type(part))
        if id(part) not in parts and not isinstance(part, type):
            if is_record or isinstance(part, (list, dict, set)):
                parts[id(part)] = part
            if id(part) in parts or isinstance(part, tuple):
                todo += gc.get_referents(part)
    return parts


def random_case(seed, in_model, **config):
    """Return an annotation and eight values."""
    types = Types(seed, config)
    kinds = [types.model, types.model, types.union] if in_model else [types.record, types.any]
    annotation, make = types.random.choice(kinds)(2 if seed % 3 == 0 else 1, in_model)
    return annotation, [make() for _ in range(8)]
