"""A delta rebuilds exactly the input that it was made from, or is refused."""

from __future__ import annotations

from contextlib import suppress
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from fusee.record.delta import (
    BadDelta,
    Delta,
    apply_delta,
    decode_delta,
    encode_delta,
    make_delta,
)

TEXT = Random(1).randbytes(100_000)


def stored(base: bytes, data: bytes) -> bytes:
    return encode_delta(make_delta(1, base, data))


def edited(random: Random, data: bytes, alphabet: bytes) -> bytes:
    start = random.randint(0, len(data))
    end = min(len(data), start + random.choice([0, 1, 40, 3000]))
    new = bytes(random.choices(alphabet, k=random.choice([0, 1, 31, 33, 700])))
    if random.random() < 0.2:
        return data[start:end] + data[:start] + data[end:]
    return data[:start] + new + data[end:]


@pytest.mark.parametrize("alphabet", [b"a", b"ab", b"a" * 200 + b"b", bytes(range(256))], ids=len)
def test_any_edits_are_rebuilt_exactly(alphabet):
    random = Random(7)
    for _ in range(150):
        data = base = bytes(random.choices(alphabet, k=random.choice([0, 5, 64, 900, 9000])))
        for _ in range(random.randint(0, 6)):
            data = edited(random, data, alphabet)

        assert apply_delta(decode_delta(stored(base, data)), base) == data


@pytest.mark.parametrize(
    ("data", "new_bytes"),
    [
        (TEXT, 0),
        (TEXT + b"x" * 1000, 1000),
        (b"x" * 1000 + TEXT, 1000),
        (TEXT[1000:] + b"x" * 1000, 1000),
        (TEXT[:5000] + TEXT[60_000:] + b"x", 1),
        (b"y" + TEXT[:50_000] + b"x" * 1000 + TEXT[51_000:] + b"z", 1002),
        (TEXT[50_000:] + TEXT[:50_000], 0),
    ],
    ids=["same", "appended", "prepended", "slid", "cut", "edited", "rotated"],
)
def test_a_delta_is_little_larger_than_what_is_new(data, new_bytes):
    assert len(stored(TEXT, data)) <= new_bytes + 80


def test_an_input_with_more_edits_than_searches_is_still_rebuilt():
    base = Random(2).randbytes(500_000)
    data = bytearray(base)
    data[::100] = bytes(5000)

    assert apply_delta(make_delta(1, base, bytes(data)), base) == data


def test_the_stored_format_is_fixed():
    recorded = bytes.fromhex("940309c410edde256ef7001b5e74722aca3d6128b393920004c4042c333435920401")

    assert apply_delta(decode_delta(recorded), b"[1,2]") == b"[1,2,345]"
    assert encode_delta(decode_delta(recorded)) == recorded


@pytest.mark.parametrize("base", [b"", TEXT[:-1], TEXT[:-1] + b"?", b"?" + TEXT], ids=len)
def test_another_base_is_refused(base):
    with pytest.raises(BadDelta, match="does not fit its base, the input at position 1"):
        apply_delta(make_delta(1, TEXT, TEXT + b"more"), base)


def test_a_copy_beyond_the_base_is_refused():
    with pytest.raises(BadDelta):
        apply_delta(Delta(1, 2**40, b"", [(0, 2**40)]), TEXT)


@given(st.data())
def test_damaged_bytes_never_give_another_input(data):
    wanted = TEXT[10:200] + b"more"
    damaged = bytearray(stored(TEXT[:200], wanted))
    damaged[data.draw(st.integers(0, len(damaged) - 1))] ^= data.draw(st.integers(1, 255))
    cut = data.draw(st.none() | st.integers(0, len(damaged)))

    with suppress(BadDelta):
        assert apply_delta(decode_delta(bytes(damaged[:cut])), TEXT[:200]) == wanted
