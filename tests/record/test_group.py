"""Searching encoded records without decoding them."""

from hypothesis import given
from hypothesis import strategies as st

from fusee.record.group import QUEUED_HEAD, has_head


@given(st.lists(st.sampled_from([b"\x95", b"\x95" * 9, b"\x38", b"x"])).map(b"".join))
def test_a_head_is_found_however_often_its_first_byte_occurs(data):
    assert has_head(data, QUEUED_HEAD) == (QUEUED_HEAD in data)
