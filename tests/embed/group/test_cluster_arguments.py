"""What `Cluster` is given is checked before anything listens."""

from __future__ import annotations

from datetime import timedelta

import pytest

from fusee import Cluster
from fusee.vr.state import MS, ProtocolTiming

HERE = {"a": "127.0.0.1:7001", "b": "[::1]:7002", "c": "localhost:7003"}


@pytest.mark.parametrize(
    ("replicas", "listen"),
    [({**HERE, "b": "10.0.4.12:7001"}, None), (HERE, "0.0.0.0:7001"), (HERE, "[::]:7001")],
)
def test_other_machines_need_certificates_or_a_word(replicas, listen):
    with pytest.raises(ValueError, match="no certificates: pass certificates=DIR"):
        Cluster("a", replicas, listen=listen)
    assert Cluster("a", replicas, listen=listen, plain=True).tls() is None


def test_replicas_on_one_machine_need_neither():
    assert Cluster("a", HERE, listen="127.0.0.1:7009").tls() is None


def test_the_silence_timeout_is_one_second_and_backs_off_to_a_minute():
    timing = Cluster("a", HERE).timing

    assert timing == ProtocolTiming()
    assert (timing.silence_ns, timing.silence_max_ns) == (1000 * MS, 60_000 * MS)


@pytest.mark.parametrize("given", ["300ms", 0.3, timedelta(milliseconds=300)])
def test_the_silence_timeout_is_a_duration_and_sets_the_right_to_act(given):
    timing = Cluster("a", HERE, silence_timeout=given, max_silence_timeout=given).timing

    assert (timing.silence_ns, timing.silence_max_ns) == (300 * MS, 300 * MS)
    assert timing.quorum_ns == 200 * MS


def test_the_default_limit_is_never_below_the_timeout():
    assert Cluster("a", HERE, silence_timeout="2m").timing.silence_max_ns == 120_000 * MS


@pytest.mark.parametrize(
    ("given", "error", "text"),
    [
        ({"silence_timeout": "149ms"}, ValueError, "silence_timeout='149ms' is out of range"),
        ({"silence_timeout": -1}, ValueError, "out of range"),
        ({"silence_timeout": "soon"}, ValueError, "silence_timeout: 'soon' is not a duration"),
        ({"silence_timeout": None}, TypeError, "silence_timeout: a NoneType is not a duration"),
        ({"max_silence_timeout": "2h"}, ValueError, "max_silence_timeout='2h' is out of range"),
        ({"max_silence_timeout": "500ms"}, ValueError, "is shorter than silence_timeout='1s'"),
    ],
)
def test_a_timeout_that_cannot_work_is_refused_by_name(given, error, text):
    with pytest.raises(error, match=text):
        Cluster("a", HERE, **given)
