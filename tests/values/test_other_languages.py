"""Errors and values that come from an SDK of another language."""

import pytest

from fusee.base.errors import StepFailed
from fusee.base.run_rules import call_at_level
from fusee.values.codec.js_tags import for_python
from fusee.values.failure.encode import decode_failure, encode_failure
from fusee.values.failure.exact_fields import DATA_MARK, keep_fields, with_exact_fields
from fusee.values.failure.report import FailureReader

FIELDS = '{"url":"https://pay.example/?token=abc123"}'
LEVEL = 6


def recorded(level, *, is_exact):
    error = StepFailed("confirm", "Unconfirmed")
    error.add_note(DATA_MARK + FIELDS)
    keep_fields(error, FIELDS, is_exact=is_exact)
    return call_at_level(level, encode_failure, error)


def test_code_gets_the_exact_fields_of_an_error_and_a_report_does_not():
    payload = recorded(LEVEL, is_exact=True)
    error = decode_failure(payload)

    assert with_exact_fields(error.__notes__, vars(error)) == [DATA_MARK + FIELDS]
    assert "token=***" in str(FailureReader().read(payload))
    assert "abc123" not in str(FailureReader().read(payload))


def test_the_exact_fields_lose_a_credential_that_the_message_has():
    error = StepFailed("GET https://pay.example/?token=abc123", "Unconfirmed")
    error.add_note(DATA_MARK + FIELDS)
    keep_fields(error, FIELDS, is_exact=True)

    assert b"abc123" not in encode_failure(error)


@pytest.mark.parametrize(("level", "is_exact"), [(LEVEL - 1, True), (LEVEL, False)])
def test_an_older_run_and_an_error_of_a_library_record_only_masked_fields(level, is_exact):
    assert b"abc123" not in recorded(level, is_exact=is_exact)


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        (b"U", b""),
        (b'{"a":U,"b":[U,{"c":U}],"d":null}', b'{"b":[null,{}],"d":null}'),
        (b'[U,12345678901234567890123,{"$js":["bigint","1"]}]', None),
        (b"[U", b'[{"$js":["undefined"]}'),
    ],
)
def test_python_gets_undefined_as_json_would_have_it(given, expected):
    payload = given.replace(b"U", b'{"$js":["undefined"]}')

    assert for_python(payload) == (given.replace(b"U", b"null") if expected is None else expected)


def test_python_gets_a_converted_class_and_nan_in_their_plain_forms():
    payload = b'[{"$js":["class","Decimal","9.90"]},{"$js":["number","NaN"]}]'

    assert for_python(payload) == b'["9.90","NaN"]'


def test_a_number_beside_undefined_keeps_its_digits():
    payload = b'{"price":1.234567890123456789,"note":{"$js":["undefined"]}}'

    assert for_python(payload) == b'{"price":1.234567890123456789}'
