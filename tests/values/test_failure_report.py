"""A recorded failure as users see it."""

from __future__ import annotations

import msgspec
import pytest

from fusee.base.errors import StepFailed
from fusee.base.run_rules import call_at_level
from fusee.record.encryption.turns import Unreadable
from fusee.values.failure.encode import decode_failure, encode_failure, raise_site
from fusee.values.failure.recorded import frames_in
from fusee.values.failure.report import FAILURE_CHARS_MAX, FailureReader, plain_error


@pytest.fixture(params=[1, 5], ids=["version 1", "version 2"])
def record(request):
    return lambda error: call_at_level(request.param, encode_failure, error)


def raised(error, cause=None):
    try:
        raise error from cause
    except BaseException as caught:
        return caught


def test_causes_contexts_members_and_notes_are_read(record):
    try:
        try:
            {}["amount"]
        except KeyError:
            raise OSError("no disk")  # noqa: B904 - the context is the subject
    except OSError as caught:
        first = caught
    second = ValueError(reason := raised(TimeoutError()))  # Version 1 nests it in the arguments.
    second.add_note("in row 7")

    payload = record(raised(ExceptionGroup("two", [first, raised(second, reason)])))
    failure = FailureReader().read(payload)

    one, two = failure.members
    assert (one.type, one.module, one.message) == ("OSError", "builtins", "no disk")
    assert (one.context.type, one.context.frames[-1].code) == ("KeyError", '{}["amount"]')
    assert (two.cause.type, two.notes) == ("TimeoutError", ["in row 7"])
    assert not any(each.is_shortened for each in (failure, one, two))
    assert raise_site(payload).startswith(f"{__file__}:{one.frames[-1].line} in test_causes")
    assert "Member 2 of 2:\n    Traceback (most recent call last):\n      File" in str(failure)
    assert str(failure).endswith("    ValueError\n    | in row 7")


def test_the_frames_of_an_error_that_was_raised_again_form_one_stack(record):
    def step():
        raise KeyError("amount")

    def code(error):
        raise error

    with pytest.raises(KeyError) as in_step:
        step()
    with pytest.raises(KeyError) as in_code:
        code(decode_failure(record(in_step.value)))

    frames = FailureReader().read(record(in_code.value)).frames

    assert [one.function for one in frames if one.function in ("code", "step")] == ["code", "step"]


def test_a_cycle_of_causes_ends(record):
    first, second = raised(ValueError("a")), raised(KeyError("b"))
    first.__cause__, second.__cause__ = second, first

    failure = FailureReader().read(record(first))

    assert (failure.cause.type, failure.cause.cause) == ("KeyError", None)
    assert raise_site(record(first)).endswith(" in raised")


def test_a_group_that_repeats_its_members_stays_small(record):
    group = raised(ValueError("x" * 50_000))
    for _ in range(7):
        group = raised(ExceptionGroup("again", [group] * 50))

    failure = FailureReader().read(record(group))

    assert failure.is_shortened
    assert len(msgspec.json.encode(failure)) < 2 * FAILURE_CHARS_MAX


def test_a_reader_without_room_still_gives_the_type_and_the_message(record):
    reader, payload = FailureReader(1_000), record(raised(KeyError("a"), OSError()))

    first, *_, last = (reader.read(payload) for _ in range(10))

    assert (first.is_shortened, len(first.frames), first.cause.type) == (False, 1, "OSError")
    assert (last.is_shortened, str(last)) == (True, "KeyError: 'a'\n| (shortened)")


def test_the_applications_frames_get_the_room_before_those_of_a_library(record):
    library = {}
    source = "def down(n): return down(n - 1) if n else 1 / 0"
    exec(compile(source, "/venv/site-packages/deep.py", "exec"), library)
    with pytest.raises(ZeroDivisionError) as caught:
        library["down"](50)

    failure = FailureReader(1_000).read(record(caught.value))

    assert failure.is_shortened
    assert [one.origin for one in failure.frames][:2] == ["application", "library"]


def test_a_missing_class_keeps_its_name(record):
    failure = FailureReader().read(record(StepFailed("declined", "stripe.error:CardError")))

    assert (failure.type, str(failure)) == ("CardError", "stripe.error.CardError: declined")


@pytest.mark.parametrize(
    "payload", [b"", b"\xff", b"[]", b"[" * 100_000, Unreadable("key")], ids=len
)
def test_bytes_that_are_no_failure_give_none(payload):
    assert (FailureReader().read(payload), raise_site(bytes(payload))) == (None, "")


@pytest.mark.parametrize(
    ("file", "origin"),
    [
        ("/srv/fusee/shop/steps.py", "application"),
        ("/srv/lib/billing.py", "application"),
        ("<string>", "application"),
        ("/opt/venv/lib/python3.14/site-packages/fusee/sdk/op.py", "fusee"),
        ("C:\\Python311\\Lib\\asyncio\\taskgroups.py", "fusee"),
        ("/usr/lib/python3.13t/concurrent/futures/thread.py", "fusee"),
        ("/usr/lib/python3/dist-packages/httpx/_client.py", "library"),
        ("/usr/lib/python3.11/json/decoder.py", "library"),
    ],
)
def test_a_frame_of_any_machine_has_its_origin(file, origin):
    (frame,) = frames_in(f'  File "{file}", line 3, in f\n    File "x", line 1, in g\n')

    assert (frame.file, frame.line, frame.origin) == (file, 3, origin)


@pytest.mark.parametrize(
    ("text", "plain"),
    [
        ("builtins:KeyError: 'a:b: c'", "KeyError: 'a:b: c'"),
        ("shop.steps:f.<locals>.Sold: ", "f.<locals>.Sold: "),
        ("KeyError: a: b", "KeyError: a: b"),
        ("<encrypted with key 1>", "<encrypted with key 1>"),
    ],
)
def test_the_text_of_an_error_loses_only_its_module(text, plain):
    assert plain_error(text) == plain
