"""Error classes that are made at run time match their `except` clauses, whenever they are made."""

from __future__ import annotations

import gc
import weakref

from fusee import Context, StepFailed, is_error, workflow
from fusee.values.failure.brief import describe_failure
from fusee.values.failure.encode import decode_failure, encode_failure
from tests.support.failures import round_trip

registered = []


class ServiceError(Exception):
    def __init_subclass__(cls, *, status=0):
        super().__init_subclass__()
        registered.append((cls.__name__, status))


def make(name, base=ServiceError, **members):
    return type(name, (base,), {"__module__": __name__, **members})


def test_an_error_matches_every_class_of_its_name_and_no_other():
    first, second, other = make("Gone"), make("Gone"), make("Busy")
    unrelated = make("Gone", OSError)

    for back in (round_trip(first("gone")), round_trip(round_trip(first("gone")))):
        assert isinstance(back, first)
        assert isinstance(back, second)
        assert not isinstance(back, (other, unrelated))
        assert (type(back).__name__, str(back), back.args) == ("Gone", "gone", ("gone",))
        assert describe_failure(encode_failure(back)) == (f"{__name__}:Gone", "gone")


def test_an_error_matches_a_class_that_is_made_after_it_was_read():
    back = round_trip(make("Late")("late"))

    assert isinstance(back, make("Late"))
    assert not isinstance(back, make("Early"))


def test_the_base_class_still_hears_of_its_subclasses():
    round_trip(make("Heard")())

    class Teapot(ServiceError, status=418):
        pass

    assert registered[-1] == ("Teapot", 418)


def test_it_is_also_a_step_failed_whose_fields_do_not_hide_its_own():
    plain, typed = round_trip(make("Plain")("no")), round_trip(make("Typed", type="card")("no"))

    assert isinstance(plain, StepFailed)
    assert (plain.type, plain.message) == (f"{__name__}:Plain", "no")
    assert typed.type == "card"
    assert is_error(typed, f"{__name__}.Typed")


def test_classes_of_a_function_keep_their_bases_slots_and_groups():
    class Local(OSError):
        pass

    class Child(Local):
        __slots__ = ("row",)

    class Batch(ExceptionGroup):
        pass

    child = Child(2, "missing")
    child.row = 7

    back = round_trip(Batch("batch", [child, Local()]))

    assert isinstance(back, Batch)
    assert [isinstance(one, Child) for one in back.exceptions] == [True, False]
    assert all(isinstance(one, Local) for one in back.exceptions)
    assert (back.exceptions[0].row, back.exceptions[0].errno) == (7, 2)


@workflow
async def defines_an_error(ctx: Context) -> None:
    """Only its name is used."""


def test_a_class_that_each_run_defines_is_never_matched():
    per_run = make("PerRun", Exception, __qualname__="defines_an_error.<locals>.PerRun")

    assert type(round_trip(per_run())) is StepFailed


def test_the_oldest_and_the_newest_of_very_many_classes_match():
    classes = [make("Many") for _ in range(400)]

    back = round_trip(classes[-1]())

    assert isinstance(back, classes[0])
    assert isinstance(back, classes[-1])


def test_a_class_is_freed_with_the_last_error_that_matches_it():
    cls = make("Freed")
    reference, back = weakref.ref(cls), decode_failure(encode_failure(cls()))

    del cls, back
    gc.collect()

    assert reference() is None
