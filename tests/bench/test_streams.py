"""The benchmark of streams runs, and gives a figure for every bound."""

import pytest

from bench.features.__main__ import rows_of


@pytest.mark.real
@pytest.mark.slow
def test_a_smoke_test_measures_every_row(tmp_path):
    rows = rows_of("streams", tmp_path, quick=True)

    assert [row.problem for row in rows] == [""] * 5
    assert all(limit.figure in row.figures for row in rows for limit in row.limits)
