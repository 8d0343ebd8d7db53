"""A failure is rebuilt if its classes have changed, or have several built-in bases."""

import dataclasses
from collections import namedtuple

import attrs
import msgspec
import pydantic
import pytest

from fusee import StepFailed
from fusee.base.run_rules import call_at_level
from fusee.values.codec import varying_defaults
from fusee.values.failure.encode import decode_failure, encode_failure


def dataclass(names, **options):
    fields = [(name, list, dataclasses.field(default_factory=list)) for name in names]
    return dataclasses.make_dataclass("Detail", fields, **options)


CLASSES = {
    "dataclass": dataclass,
    "slots": lambda names: dataclass(names, slots=True),
    "exception": lambda names: dataclass(names, bases=(Exception,)),
    "attrs": lambda names: attrs.make_class(
        "Detail", {name: attrs.field(factory=list) for name in names}, slots=True
    ),
    "model": lambda names: pydantic.create_model("Detail", **{one: (list, []) for one in names}),
    "Struct": lambda names: msgspec.defstruct("Detail", [(name, list, []) for name in names]),
    "tuple": lambda names: namedtuple("Detail", names, defaults=[[] for _ in names]),
}


@pytest.mark.parametrize("make", CLASSES.values(), ids=CLASSES)
@pytest.mark.parametrize("names", [["new", "old", "kept"], ["kept"], ["new", "kept"]])
def test_a_class_may_gain_and_lose_fields(make, names, monkeypatch):
    def deploy(fields):
        cls = make(fields)
        cls.__module__ = __name__
        monkeypatch.setitem(globals(), "Detail", cls)
        return cls

    warnings = set()  # The engine logs each text once.
    monkeypatch.setattr(varying_defaults, "listeners", [lambda code, text: warnings.add(text)])
    data = encode_failure(ValueError(deploy(["old", "kept"])(old=[1], kept=[2])))
    cls = deploy(names)

    for _ in range(2):
        (detail,) = decode_failure(data).args

    expected = {"new": [], "old": [1], "kept": [2]}
    assert type(detail) is cls
    assert [getattr(detail, name) for name in names] == [expected[name] for name in names]
    assert len(warnings) == (names == ["new", "kept"])


class Overdue(RuntimeError, TimeoutError):
    pass


def test_a_class_with_two_built_in_bases_arrives_as_itself_at_level_6():
    error = decode_failure(call_at_level(6, encode_failure, Overdue("late", 3)))

    assert (type(error), error.args) == (Overdue, ("late", 3))


def test_from_level_7_on_it_is_also_a_step_failed_however_often_it_is_recorded():
    error = Overdue("late")
    for _ in range(3):
        error = decode_failure(encode_failure(error))

        assert type(error).__bases__ == (Overdue, StepFailed)
        assert (error.args, str(error)) == (("late",), "late")
        assert (error.type, error.message) == (f"{__name__}:Overdue", "late")


class Declined(ValueError, OSError):
    type = "card"


class Final(ValueError, OSError):
    def __init_subclass__(cls):
        raise TypeError


def test_such_a_class_keeps_its_own_attributes_and_may_refuse_subclasses():
    declined = Declined("no")
    declined.message = "ask the bank"

    error = decode_failure(encode_failure(declined))

    assert (error.type, error.message) == ("card", "ask the bank")
    assert type(decode_failure(encode_failure(Final()))) is Final


def test_the_stand_in_for_such_a_class_has_both_bases():
    class Local(ValueError, OSError):
        pass

    missing = encode_failure(Overdue("late")).replace(b":Overdue", b":Missing")
    for data, cls in [(missing, Overdue), (encode_failure(Local("late")), Local)]:
        error = decode_failure(data)
        for one in (error, decode_failure(encode_failure(error))):
            assert all(isinstance(one, base) for base in (StepFailed, *cls.__bases__))


@pytest.mark.parametrize("level", range(1, 6))
def test_an_earlier_format_level_keeps_its_step_failed(level):
    assert type(decode_failure(call_at_level(level, encode_failure, Overdue()))) is StepFailed


@dataclasses.dataclass
class ApiError(Exception):
    hints: tuple = dataclasses.field(default_factory=tuple)


class MissingError(ApiError):
    hints = ("check the ID",)

    def __init__(self, key):
        self.key = key


def test_a_field_that_a_constructor_leaves_out_is_not_new(monkeypatch):
    monkeypatch.setattr(varying_defaults, "listeners", [(warnings := []).append])

    error = decode_failure(encode_failure(MissingError("a")))

    assert (error.key, error.hints, warnings) == ("a", ("check the ID",), [])
