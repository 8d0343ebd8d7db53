"""A replica makes the deploy check by default, also if its group is an argument."""

import pytest

from fusee import Cluster, Engine


@pytest.mark.parametrize(("given", "is_on"), [({}, True), ({"deploy_check": False}, False)])
def test_a_replica_checks_unless_the_setting_says_otherwise(tmp_path, given, is_on):
    cluster = Cluster("a", {"a": "127.0.0.1:7001"})
    engine = Engine.open(tmp_path, workflows=[], cluster=cluster, **given)

    assert engine.config.deploy_check is is_on


def test_a_standalone_engine_does_not_check(tmp_path):
    assert not Engine.open(tmp_path, workflows=[]).config.deploy_check
