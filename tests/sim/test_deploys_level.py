"""Seeds of the deploys level are clean, repeat exactly, and strike during a check."""

from __future__ import annotations

import pytest

from sim.levels import deploys

pytestmark = pytest.mark.slow


def test_a_bad_build_gets_no_run_and_causes_no_outage():
    outcomes = [deploys.run_seed(seed) for seed in range(3)]

    assert [one.violations for one in outcomes if not one.is_clean] == []
    assert any(mark.startswith("checking:") for one in outcomes for mark in one.marks)
    assert deploys.run_seed(0) == outcomes[0]
