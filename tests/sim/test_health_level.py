"""Seeds of the health level are clean, repeat exactly, and reach both verdicts."""

from __future__ import annotations

import pytest

from sim.levels import health

pytestmark = pytest.mark.slow


def test_the_status_agrees_with_the_experiments_in_healthy_and_degraded_groups():
    outcomes = [health.run_seed(seed) for seed in range(8)]

    assert [one.violations for one in outcomes if not one.is_clean] == []
    assert {"healthy", "degraded"} <= {mark for one in outcomes for mark in one.marks}
    assert health.run_seed(0) == outcomes[0]
