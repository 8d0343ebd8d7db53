"""The decisions that the plugins make on the controller."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest
from ansible_collections.fusee.cluster.plugins.filter import filters
from ansible_collections.fusee.cluster.plugins.modules.group_info import check_states, has_reached
from ansible_collections.fusee.cluster.plugins.plugin_utils import pki
from ansible_collections.fusee.cluster.plugins.plugin_utils.errors import Refused
from ansible_collections.fusee.cluster.plugins.plugin_utils.inventory import members_of
from ansible_collections.fusee.cluster.plugins.plugin_utils.sources import find_sources
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

NOW = datetime(2030, 1, 1, tzinfo=UTC)
NAME = "a.orders.fusee.internal"


def members(**changes):
    hosts = {name: {"ansible_host": f"192.0.2.{n}"} for n, name in enumerate("abc", 1)}
    hosts["c"] |= changes
    return members_of(hosts, "orders", 7001, 7003)


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"fusee_address": "192.0.2.1"}, "a and c have the same address"),
        ({"fusee_replica_name": "b"}, "b and c have the same name"),
        ({"fusee_replica_name": "Node_3"}, "Set fusee_replica_name of c"),
        ({"fusee_address": "127.0.0.1"}, "cannot reach c"),
        ({"fusee_address": "0.0.0.0"}, "cannot reach c"),
        ({"fusee_address": "192.0.2.3:7001"}, "without a port"),
        ({"fusee_peer_port": 7002}, "fusee_peer_port differs between hosts"),
    ],
)
def test_an_inventory_that_cannot_be_a_group_is_refused(changes, message):
    with pytest.raises(Refused, match=message):
        members(**changes)


def test_an_ipv6_address_is_bracketed_in_endpoints():
    assert members(fusee_address="2001:DB8:0::3")[2]["peer"] == "[2001:db8::3]:7001"


def test_hosts_in_one_rack_or_on_one_kernel_share_a_failure_domain():
    hosts = [
        {"host": "a", "failure_domain": "rack-1", "boot_id": "1"},
        {"host": "b", "failure_domain": "rack-1", "boot_id": "2"},
        {"host": "c", "failure_domain": "", "boot_id": "2"},
        {"host": "d", "failure_domain": ""},
        {"host": "e", "failure_domain": ""},
    ]

    assert filters.shared_failure_domains(hosts) == [
        "a and b are in the failure domain rack-1",
        "b and c run on one machine",
    ]


def test_a_drained_replica_restarts_first_and_the_primary_last():
    replicas = [
        {"name": "a", "role": "primary", "flags": []},
        {"name": "b", "role": "backup", "flags": []},
        {"name": "c", "role": "backup", "flags": ["drained"]},
    ]

    assert filters.restart_order({"replicas": replicas}, members()) == ["c", "b", "a"]


def test_a_changed_address_is_a_difference_in_membership():
    status = {"replicas": [{"name": one["name"], "address": one["peer"]} for one in members()]}

    assert filters.membership_differences(status, members()) == []
    assert len(filters.membership_differences(status, members(fusee_address="192.0.2.9"))) == 2


@pytest.mark.parametrize(
    ("reason", "is_healthy"),
    [
        ({"code": "runs_held"}, True),
        ({"code": "restore_paused", "scope": "engine"}, True),
        ({"code": "backup_failing", "scope": "engine"}, True),
        ({"code": "no_workers", "scope": "engine"}, False),
        ({"code": "replica_unreachable", "scope": "replicas"}, False),
        ({"code": "replica_unreachable"}, False),
    ],
)
def test_a_play_waits_only_for_replicas_and_workers(reason, is_healthy):
    assert has_reached({"primary": {"name": "a"}, "reasons": [reason]}, "healthy") == is_healthy


def test_a_rolling_play_begins_without_workers_but_not_without_a_replica():
    def is_restartable(code):
        return has_reached({"primary": {"name": "a"}, "reasons": [{"code": code}]}, "restartable")

    assert (is_restartable("no_workers"), is_restartable("disk_full")) == (True, False)


def test_systemd_expands_nothing_in_a_command():
    command = filters.systemd_command("uvicorn 'my app' --format=%h $HOME", "/opt/bin")

    assert command == '"/opt/bin/uvicorn" "my app" "--format=%%h" "$$HOME"'


def test_the_release_id_follows_the_contents(tmp_path):
    def release(*requirements):
        return find_sources(str(tmp_path), requirements, "").release

    wheel = tmp_path / "fusee-1-py3-none-any.whl"
    wheel.write_text("one")
    first = release()
    wheel.write_text("one")
    assert release() == first
    assert release("httpx") != first
    wheel.write_text("two")
    assert release() != first


def test_requirements_whose_target_can_move_are_named_without_their_urls(tmp_path):
    (tmp_path / "fusee-1-py3-none-any.whl").touch()
    pinned = [
        *("", "# a comment", "--no-index", "    --hash=sha256:00", "Fusee[web]", "own>=1"),
        *("a==1.2 \\", "b[x] == 2; python_version > '3'", "c @ git+ssh://git@host/c@0123abc"),
        *("d @ git+https://host/d@v1.2#subdirectory=d", "e @ https://host/e-1-py3-none-any.whl"),
    ]
    moving = [
        *("f", "g>=1  # not ==2", "h==1.*", "i; os_name == 'posix'"),
        *("j @ git+https://me:secret@host/j@main", "git+ssh://git@10.0.0.1/k"),
    ]

    sources = find_sources(str(tmp_path), pinned + moving, "")

    assert sources.unpinned(["own>=1"]) == [*"fghij", "a git URL"]


def test_fusee_is_never_taken_from_an_index(tmp_path):
    with pytest.raises(Refused, match="not published on PyPI"):
        find_sources(str(tmp_path), ["fusee[server]==0.1.0"], "")

    requirements = tmp_path / "requirements.txt"
    requirements.write_bytes(b"\xef\xbb\xbffusee[server] @ git+file:///src/fusee@v1\r\nhttpx\r\n")
    assert find_sources("", [], str(requirements)).requirements[1] == "httpx"


def test_two_versions_of_one_wheel_are_refused(tmp_path):
    for version in (1, 2):
        (tmp_path / f"fusee-{version}-py3-none-any.whl").touch()

    with pytest.raises(Refused, match="several wheels of fusee"):
        find_sources(str(tmp_path), [], "")


def issue(directory):
    builder = x509.CertificateSigningRequestBuilder().subject_name(x509.Name([]))
    request = builder.sign(ec.generate_private_key(ec.SECP256R1()), hashes.SHA256())
    text = request.public_bytes(serialization.Encoding.PEM).decode()
    return pki.sign_request(directory, text, NAME, 30, NOW)


def test_a_certificate_is_judged_by_its_dates_its_name_and_its_authority(tmp_path):
    pki.create_authority(tmp_path, "orders", NOW)
    certificate, old = issue(tmp_path), pki.read_authority(tmp_path, NOW)
    pki.create_authority(tmp_path, "orders", NOW)
    new = pki.read_authority(tmp_path, NOW)

    def problem(authority=old, name=NAME, days=0):
        return pki.certificate_problem(certificate, authority, name, NOW + timedelta(days))

    assert problem() == problem(pki.trust_bundle([new, old, ""])) == ""
    assert problem(days=31) == "expired on 2030-01-31"
    assert problem(days=-1).startswith("is not valid before")
    assert problem(name="b.orders.fusee.internal").startswith("lacks the subjectAltName")
    assert problem(new).startswith("is not signed")
    assert pki.trust_bundle([old, old]) == old
    assert next(tmp_path.glob("retired-*/ca.pem")).read_text() == old
    assert (tmp_path / "ca.key").stat().st_mode & 0o777 == 0o600


def test_a_certificate_for_servers_only_is_refused(tmp_path, monkeypatch):
    pki.create_authority(tmp_path, "orders", NOW)
    with monkeypatch.context() as patch:
        patch.setattr(pki, "_PURPOSES", [x509.ExtendedKeyUsageOID.SERVER_AUTH])
        certificate = issue(tmp_path)

    problem = pki.certificate_problem(certificate, pki.read_authority(tmp_path, NOW), NAME, NOW)
    assert problem == "does not allow both server and client authentication"


def test_an_expired_authority_signs_nothing(tmp_path):
    pki.create_authority(tmp_path, "orders", NOW - timedelta(pki.AUTHORITY_DAYS + 1))

    with pytest.raises(Refused, match="has expired"):
        issue(tmp_path)


def test_only_the_deploy_checks_of_the_restarted_host_count():
    failed, passed = {"deploy_check": {"state": "failed"}}, {"deploy_check": {"state": "passed"}}
    group = {"replicas": [{"name": "a"}, {"name": "b", **failed}, {"name": "c", **passed}]}
    workers = [{"name": "h1:7", **passed}, {"name": "h1:8", **failed}, {"name": "h2:7"}]
    servers = {"replicas": [{"name": "a"}], "server": {"workers": workers}}

    assert [check_states(group, name, "h1") for name in "abc"] == [
        {"passed"},
        {"failed"},
        {"passed"},
    ]
    assert check_states(servers, "a", "h1") == {"passed", "failed"}
    assert check_states(servers, "a", "h2") == {"passed"}
    assert check_states(servers, "a", "h3") == {"absent"}
