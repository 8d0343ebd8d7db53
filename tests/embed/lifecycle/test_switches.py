"""The variables that restore an earlier release's behaviour need no change of a program."""

import pytest

from fusee import Cluster, ConfigError, EngineConfig
from fusee.embed.arguments import resolve_config

REPLICAS = {"a": "127.0.0.1:7001"}
HOUR_NS = 3600 * 10**9


@pytest.fixture(autouse=True)
def variables(monkeypatch):
    monkeypatch.setenv("FUSEE_RECORD_ERRORS_ON_CLOSE", "true")
    monkeypatch.setenv("FUSEE_CLUSTER_HANG_TIMEOUT", "1h")
    monkeypatch.setenv("FUSEE_DIAGNOSTICS", "nan-text=ignore,lossy-value=error")


@pytest.mark.parametrize("source", [None, EngineConfig()])
def test_they_apply_to_an_engine_with_a_path_and_a_cluster_in_its_code(source):
    own = Cluster("a", REPLICAS)

    config, cluster = resolve_config(source, own, dir="data")

    assert (config.record_errors_on_close, config.diagnostics) == (True, {"nan-text": "ignore"})
    assert (cluster.timing.hang_ns, own.timing.hang_ns) == (HOUR_NS, 0)


def test_what_the_program_sets_wins():
    own = {"record_errors_on_close": False, "diagnostics": {"nan-text": "error"}}

    config, cluster = resolve_config(
        None, Cluster("a", REPLICAS, hang_timeout=2), dir="data", **own
    )

    assert {name: getattr(config, name) for name in own} == own
    assert cluster.timing.hang_ns == 2 * 10**9


def test_a_bad_value_is_refused_with_the_name_of_its_variable(monkeypatch):
    monkeypatch.setenv("FUSEE_RECORD_ERRORS_ON_CLOSE", "maybe")

    with pytest.raises(ConfigError, match="FUSEE_RECORD_ERRORS_ON_CLOSE"):
        resolve_config(None, None, dir="data")
