"""The API gives the stack and the fields of an SDK's error as fields, beside its notes."""

import json

import msgspec
import pytest

from fusee.base.errors import StepFailed
from fusee.values.failure.encode import encode_failure
from fusee.values.failure.recorded import FailureInfo
from fusee.web.api.failures import RaisedError, raised_error_of


def failed(*notes):
    error = StepFailed("declined", "CardError")
    for note in notes:
        error.add_note(note)
    return error


def answer_for(error):
    return json.loads(msgspec.json.encode(raised_error_of(encode_failure(error))), parse_float=str)


def test_each_error_of_a_chain_has_its_own_stack_and_data():
    notes = ["Stack: CardError\n  at pay", 'Data: {"amount":19.90}']
    error = ExceptionGroup("all", [failed("Stack: member")])
    error.__cause__ = failed(*notes)

    answer = answer_for(error)

    assert (answer["stack"], answer["data"]) == (None, None)
    assert answer["members"][0]["stack"] == "member"
    cause = answer["cause"]
    assert (cause["stack"], cause["data"]) == ("CardError\n  at pay", {"amount": "19.90"})
    assert cause["notes"] == notes


@pytest.mark.parametrize("text", ['{"cut": "ab', "see the log", "", "[" * 20_000])
def test_a_note_that_is_no_json_gives_no_data(text):
    assert answer_for(failed(f"Data: {text}"))["data"] is None


def test_it_has_each_field_of_a_report():
    assert RaisedError.__struct_fields__ == (*FailureInfo.__struct_fields__, "stack", "data")
