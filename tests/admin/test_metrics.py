"""Metrics agree with `fusee cluster status`, and omit what a replica does not know."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

import pytest
from hypothesis import given
from msgspec.structs import fields, replace

from fusee.admin.health.checks import EngineStage, Vitals
from fusee.admin.metrics.archive import ARCHIVE_METRICS
from fusee.admin.metrics.problems import PROBLEM_METRICS
from fusee.admin.metrics.replica import CATALOGUE
from fusee.admin.metrics.work import HISTOGRAMS, WORK_METRICS
from fusee.admin.metrics.workers import WORKER_METRICS
from fusee.admin.status.group_view import GroupView, ReplicaRole, ReplicaView
from tests.admin.health.test_checks import vitals_of
from tests.admin.scrapes import knowing_everything, scrape
from tests.node.groups import Group
from tests.node.status_views import look, vitals

ROOT = Path(__file__).parents[2]
METRICS = (*CATALOGUE, *PROBLEM_METRICS, *WORK_METRICS, *ARCHIVE_METRICS, *WORKER_METRICS)
NAMES = {metric.name for metric in (*METRICS, *HISTOGRAMS)}
OF_WHO_ASKS = None
"""What only the one who asks all replicas knows; Prometheus has `up`, `instance` and its times."""

OF_A_REPLICA = {
    "slot": "fusee_replica_info",
    "name": "fusee_replica_info",
    "role": "fusee_replica_is_primary",
    "status": "fusee_replica_status",
    "view": "fusee_replica_view",
    "durable_op": "fusee_log_durable_op",
    "commit_op": "fusee_log_commit_op",
    "lag_ops": "fusee_replication_lag_ops",
    "lag_bytes": "fusee_replication_lag_bytes",
    "lag_ms": "fusee_replication_lag_seconds",
    "version": "fusee_build_info",
    "build": "fusee_build_info",
    "clock_ms": "fusee_clock_offset_seconds",
    "repaired": "fusee_repair_operations_total",
    "repaired_ago_ms": "fusee_repair_timestamp_seconds",
    "flags": "fusee_replica_flag",
    "has_expired_certificate": "fusee_tls_certificate_expiry_timestamp_seconds",
    "is_seen_by_peers": "fusee_peer_silence_seconds",
    "log_fault": "fusee_problem",
    "missing_code": "fusee_problem",
    "deploy_check": "fusee_problem",
    "certificate_expired_at_s": "fusee_problem",
    "key_id": "fusee_problem",  # A lacked key is `keys_differ`.
    "key_ids": "fusee_encryption_key_info",
    "mode": "fusee_problem",  # Replicas in different modes have `settings_differ`.
    "unconnected": "fusee_peer_connected",
    "trouble": "fusee_peer_flag",
    "last_known": "fusee_peer_silence_seconds",
    "refused": "fusee_connections_refused_total",
    "silence_ms": "fusee_silence_timeout_seconds",
    "quorum_ms": "fusee_quorum_timeout_seconds",
    "backoff_ms": "fusee_silence_backoff_seconds",
    "readable_level": "fusee_build_info",
    "store": "fusee_store_size_bytes",
} | dict.fromkeys(("address", "incarnation", "rtt_us", "text"), OF_WHO_ASKS)
OF_A_GROUP = {
    "cluster": "fusee_replica_info",
    "group_id": "fusee_replica_info",
    "state": "fusee_replica_has_primary",
    "epoch": "fusee_group_epoch",
    "format_level": "fusee_group_format_level",
    "quorum": "fusee_quorum_replicas",
    "spare": "fusee_quorum_margin_replicas",
    "primary": "fusee_view_begun_timestamp_seconds",
    "last_primary": "fusee_replica_view",
    "confirmed_op": "fusee_log_commit_op",
    "commit_op": "fusee_log_commit_op",
    "replicas": "fusee_group_replicas",
    "runs": "fusee_runs_open",
    "workers": "fusee_server_workers",
    "pools": "fusee_pool_waiting_steps",
    "joining_replicas": "fusee_learner_lag_ops",
} | dict.fromkeys(
    ("reasons", "answering", "seen_at_us", "seen_through", "foreign_replicas", "planned"),
    OF_WHO_ASKS,
)


def test_all_that_cluster_status_says_has_its_metric():
    everything = scrape(knowing_everything())

    assert everything.names == NAMES
    assert set(OF_A_REPLICA) == {field.name for field in fields(ReplicaView)}
    assert set(OF_A_GROUP) == {field.name for field in fields(GroupView)}
    assert {*OF_A_REPLICA.values(), *OF_A_GROUP.values()} - NAMES == {OF_WHO_ASKS}


def calm(group, primary):
    """Nothing happens."""


def with_a_deaf_backup(group, primary):
    group.cut.add((primary.slot, (primary.slot + 1) % 3))


def with_a_stuck_store(group, primary):
    group.desks[(primary.slot + 1) % 3].node.handover_policy.note_stuck(True)


def with_another_primary(group, primary):
    primary.node.hand_over(None)


@pytest.mark.parametrize(
    "befall", [calm, with_a_deaf_backup, with_a_stuck_store, with_another_primary]
)
def test_metrics_and_cluster_status_agree(befall):
    group = Group()
    group.connect()
    primary = group.primary()
    group.times.run(30)
    primary.append(b"before")
    group.times.run(30)
    befall(group, primary)
    group.times.run(100)
    group.primary().append(b"after")
    group.times.run(2_100)

    view = look(group)
    scrapes = [scrape(vitals(group, slot)) for slot in range(3)]
    leader = scrapes[view.primary.slot]
    assert leader.get("fusee_quorum_margin_replicas") == view.spare
    assert leader.get("fusee_view_begun_timestamp_seconds") == view.primary.since_us / 1e6
    for replica, own in zip(view.replicas, scrapes, strict=True):
        assert own.get("fusee_replica_is_primary") == (replica.role is ReplicaRole.PRIMARY)
        assert own.words("fusee_replica_status", "status") == {replica.status}
        said_of_it = leader.words("fusee_peer_flag", "flag", peer=replica.name)
        assert own.words("fusee_replica_flag", "flag") | said_of_it == set(replica.flags)
        for field in ("view", "durable_op", "commit_op", "repaired"):
            assert own.get(OF_A_REPLICA[field]) == getattr(replica, field), field
        for field in ("silence_ms", "quorum_ms"):
            assert round(own.get(OF_A_REPLICA[field]) * 1000) == getattr(replica, field), field
        for field, unit in (("lag_ops", 1), ("lag_bytes", 1), ("lag_ms", 1000), ("clock_ms", 1000)):
            value = leader.get(OF_A_REPLICA[field], peer=replica.name)
            assert (value and round(value * unit)) == getattr(replica, field), field
        assert (own.get("fusee_group_replicas"), own.get("fusee_quorum_replicas")) == (3, 2)


def test_a_backup_has_no_sample_of_what_only_the_primary_knows():
    group = Group()
    backup = (group.primary().slot + 1) % 3
    group.times.run(2_000)

    found = scrape(vitals(group, backup))

    only = {metric.name for metric in CATALOGUE if metric.help.endswith(". Primary only.")}
    assert len(only) > 3
    assert not found.names & only
    assert found.get("fusee_replica_has_primary") == 1


def test_a_primary_that_is_cut_off_claims_nothing_and_the_view_change_is_counted():
    group = Group()
    group.connect()
    old = group.primary().slot
    group.times.run(30)
    group.isolate(old)
    new = group.primary(but=old).slot
    group.times.run(2_100)

    deposed, successor = scrape(vitals(group, old)), scrape(vitals(group, new))

    assert deposed.get("fusee_replica_is_primary") == 0
    assert deposed.get("fusee_replica_has_primary") == 0
    assert deposed.get("fusee_quorum_margin_replicas") is None
    assert successor.get("fusee_quorum_margin_replicas") == 0
    assert successor.get("fusee_view_changes_total", reason="silence") == 1
    assert successor.get("fusee_view_changes_total", reason="handover") == 0


@pytest.mark.parametrize(
    ("of", "status", "leads"),
    [
        (Vitals(stage=EngineStage.OPENING), "recovering", 0),
        (Vitals(stage=EngineStage.BLANK), "blank", 0),
        (Vitals(stage=EngineStage.OPEN), "normal", 1),
        (Vitals(stage=EngineStage.OPEN, stopped="OSError(5)"), "stopped", 0),
    ],
)
def test_an_engine_without_a_group_says_how_it_is(of, status, leads):
    found = scrape(of)

    assert found.words("fusee_replica_status", "status") == {status}
    assert found.get("fusee_replica_is_primary") == found.get("fusee_replica_has_primary") == leads


def test_an_engine_that_closes_takes_no_calls_and_so_is_no_primary():
    assert (
        scrape(Vitals(stage=EngineStage.CLOSING, leads=True)).get("fusee_replica_is_primary") == 0
    )


@given(vitals_of)
def test_whatever_a_replica_is_in_each_series_comes_once_and_names_it(of):
    found = scrape(replace(of, cluster='or"ders\n', replica="a"))

    series = [(one.name, *sorted(one.labels.items())) for one in found.samples]
    assert len(set(series)) == len(series)
    assert {(one.labels["cluster"], one.labels["replica"]) for one in found.samples} == {
        ('or"ders\n', "a")
    }


WITHOUT_THE_EXTRA = """
import sys
sys.modules["prometheus_client"] = None
from fusee.admin.health.checks import EngineStage, Vitals
from fusee.admin.health.pages import page_of
for name in ("livez", "metrics"):
    page = page_of(name, "", Vitals(stage=EngineStage.OPEN))
    print(page.code, page.body.decode().splitlines()[0])
"""


@pytest.mark.real
def test_without_the_extra_probes_answer_and_metrics_say_what_to_install():
    said = subprocess.check_output([sys.executable, "-c", WITHOUT_THE_EXTRA], cwd=ROOT, text=True)

    assert said.splitlines() == [
        "200 [+]loop ok",
        "501 metrics need prometheus-client: install Fusee's extra `server`",
    ]


@pytest.mark.manual
def test_each_metric_is_written_down_and_each_alert_asks_for_what_there_is():
    page = (ROOT / "docs/reference/metrics.md").read_text()
    rules = (ROOT / "cluster/deploy/prometheus/fusee.rules.yml").read_text()
    everything = scrape(knowing_everything())

    assert set(re.findall(r"^\| `(fusee_\w+)`", page, re.M)) == NAMES
    named = re.findall(r"\bfusee_\w+", rules + page + (ROOT / "docs/monitoring.md").read_text())
    assert set(named) <= NAMES | {sample.name for sample in everything.samples}
    selectors = re.findall(r'(fusee_\w+)\{(\w+)=~?"([^"]+)"', rules)
    assert selectors
    for name, label, words in selectors:
        known = {one.labels[label] for one in everything.samples if one.name == name}
        assert set(words.split("|")) <= known, name


@pytest.mark.manual
def test_each_alert_has_a_test_and_links_to_its_section_of_the_runbook():
    rules = (ROOT / "cluster/deploy/prometheus/fusee.rules.yml").read_text()
    tests = (ROOT / "cluster/deploy/prometheus/fusee.rules.test.yml").read_text()
    sections = re.findall(r"^### (Fusee\w+)$", (ROOT / "docs/monitoring.md").read_text(), re.M)
    alerts = re.findall(r"alert: (\w+)", rules)

    assert sections == alerts
    assert re.findall(r"runbook: (\S+)", rules) == [
        f"docs/monitoring.md#{alert.lower()}" for alert in alerts
    ]
    assert set(re.findall(r'alertname(?:="|: )(\w+)', tests)) == set(alerts)
