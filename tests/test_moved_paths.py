"""The commands in the manuals of earlier releases still find what has moved."""

import importlib.util
from pathlib import Path

import pytest

from tests.support.children import ROOT


@pytest.mark.parametrize("name", ["cancel", "children", "queues"])
def test_a_benchmark_of_a_feature_has_its_earlier_name(name):
    assert Path(importlib.util.find_spec(f"bench.{name}").origin).samefile(
        ROOT / f"bench/features/{name}.py"
    )


@pytest.mark.parametrize(
    "path",
    [
        "helm/fusee/Chart.yaml",
        "helm/fusee/files/fusee.rules.yml",
        "kubernetes/step-workers/pool.yml",
        "compose/compose.yml",
        "prometheus/fusee.rules.yml",
        "grafana/dashboards/fusee-overview.json",
    ],
)
def test_a_file_to_deploy_has_its_earlier_path(path):
    assert (ROOT / "cluster" / path).samefile(ROOT / "cluster/deploy" / path)
