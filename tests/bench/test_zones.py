"""A step between simulated zones: its bound, and real deployments behind the relays."""

import shutil
import sys

import pytest

from bench import zones
from bench.reporting.tables import bounds_table


@pytest.mark.parametrize(
    ("name", "sample", "verdict"),
    [
        ("zones_group", (3300, 1100, 1100), "reached"),
        ("zones_servers", (3301, 1100, 1100), "NOT REACHED"),
        ("zones_group", (3300, 4000, 1100), "DISTURBED"),
        ("zones_group", (1900, 1100, 1100), "FAILED"),
        ("zones_far_worker", (2900, 1100, 1100), "FAILED"),
        ("zones_far_worker", (9000, 1100, 1100), "reported"),
    ],
)
def test_a_step_is_compared_with_the_measured_delays(name, sample, verdict):
    row = zones.row(name, [zones.Sample(*sample)])

    assert row.verdict == verdict
    assert ("1.10 ms" in bounds_table([row])) == (verdict != "FAILED")


@pytest.mark.skipif(sys.platform != "linux" or not shutil.which("cc"), reason="needs Linux and cc")
@pytest.mark.real
@pytest.mark.slow
@pytest.mark.parametrize("name", ["zones_group", "zones_far_worker"])
def test_a_deployment_has_both_delays(name, tmp_path):
    (row,) = zones.measure([name], tmp_path, quick=True)

    assert not row.problem
    assert min(row.figures["round_trip_us"], row.figures["flush_us"]) >= 1000
