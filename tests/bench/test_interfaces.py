"""The table of features and interfaces."""

from __future__ import annotations

import pytest

from bench.harness.deployment import BenchmarkError
from bench.interfaces.__main__ import IN_PYTHON, measure_interface, table
from bench.interfaces.features import FEATURES, RESULT, START, Case, Feature


@pytest.mark.slow
@pytest.mark.parametrize("interface", IN_PYTHON)
def test_each_feature_works_through_an_interface(interface, tmp_path):
    costs = measure_interface(IN_PYTHON[interface], list(FEATURES), tmp_path, quick=True)
    assert list(costs) == list(FEATURES)
    assert all(min(pair) > 0 for pair in costs.values())


def test_a_run_that_fails_is_not_measured(tmp_path, monkeypatch):
    case = Case([{"do": "raise", "message": "no"}], [START, RESULT])
    monkeypatch.setitem(FEATURES, "fails", Feature("", 1, lambda _: case))
    with pytest.raises(BenchmarkError, match="WorkflowFailed"):
        measure_interface(IN_PYTHON["sync"], ["fails"], tmp_path, quick=True)


def test_a_cell_has_the_small_cost_and_the_growth():
    text = table({"sync": {"signal": (2.0, 9.0)}, "cli": {"signal": (250.0, 275.0)}})
    assert text.endswith("| `signal` | a signal of N rows | 100 | 2.0 (4.5) | 250 (1.1) |\n")
