"""The status warns before any certificate of a chain expires, and names it afterwards."""

from __future__ import annotations

import asyncio
import os
import ssl
import time
from datetime import UTC, datetime, timedelta

import click
import pytest

pytest.importorskip("cryptography", reason="cryptography is not for this platform")

from cluster.local.ports import free_ports
from fusee import Engine, WebConfig
from fusee.admin.plans.failover import FailoverRefused, view_change_targets
from fusee.admin.status.candidates import loss_of
from fusee.admin.status.certificates import certificate_problems
from fusee.admin.status.evaluate import evaluate_group
from fusee.admin.status.poll import poll_group
from fusee.admin.status.problems import EngineFacts, problems_of, remedy_of
from fusee.admin.status.replies import NoReply, PollFailure
from fusee.base.certificate_expiry import PortCertificates
from fusee.cli.cluster.status_output import advice_on
from fusee.cli.main import cli
from fusee.cli.target.group import unreachable_failure
from fusee.io.net.dev_certificates import Authority
from fusee.io.net.tls import Tls
from fusee.runtime.config import EngineConfig
from fusee.wire.admin_messages import PeerReport
from tests.support.aio import in_loop, until
from tests.support.fakes.replica_statuses import NOW_US, heard, standing, table
from tests.support.problems import Surfaces

DAY_S = 86_400


def issued(path, name, *, own_days, authority_days=3_650) -> Tls:
    Authority("orders", days=authority_days).write(path)
    return Tls(Authority.at(path, "orders", days=own_days).issue(path, name))


@pytest.mark.parametrize(
    ("own_days", "authority_days", "named"),
    [
        (365, 3_650, "certificate of r1"),
        (3_650, 365, "issuer 'orders development authority' of the certificate of r1"),
    ],
)
def test_the_first_expiry_of_a_chain_is_reported_two_weeks_ahead(
    tmp_path, own_days, authority_days, named
):
    tls = issued(tmp_path, "r1", own_days=own_days, authority_days=authority_days)

    def reasons(after_days):
        expiry = tls.expiry(time.time() + after_days * DAY_S)
        replies = [standing(0), standing(1, certificate=expiry), standing(2)]
        return evaluate_group([heard(one) for one in replies]).reasons

    (expiring,), (expired,) = reasons(352), reasons(366)
    assert reasons(350) == ()
    assert (expiring.code, expired.code) == ("certificate_expiring", "certificate_expired")
    assert expiring.text.startswith(f"{named} expires 20")


def test_an_authority_that_is_trusted_but_not_in_the_chain_does_not_count(tmp_path):
    issued(tmp_path / "old", "r0", own_days=1, authority_days=1)
    files = issued(tmp_path, "r0", own_days=365)._files
    files.authority.write_text((tmp_path / "old/ca.pem").read_text() + files.authority.read_text())

    assert Tls(files).expires_at_s > time.time() + 364 * DAY_S


def test_a_short_lived_certificate_is_no_problem_before_its_renewal_is_overdue(tmp_path):
    tls = issued(tmp_path, "r0", own_days=6)

    assert not list(certificate_problems(tls.expiry(time.time() + 4 * DAY_S), "r0"))
    assert list(certificate_problems(tls.expiry(time.time() + 5.5 * DAY_S), "r0"))


def test_a_rejected_renewal_is_a_problem_until_the_files_are_corrected(tmp_path):
    tls = issued(tmp_path, "r1", own_days=365)
    renewed = Authority.at(tmp_path, "orders").issue(tmp_path / "renewed", "r1")

    def status():
        tls.refresh()
        replies = [standing(0), standing(1, certificate=tls.expiry(time.time())), standing(2)]
        return evaluate_group([heard(one) for one in replies])

    renewed.certificate.replace(tmp_path / "r1.pem")
    half_renewed = status()
    renewed.key.replace(tmp_path / "r1.key")

    (reason,) = half_renewed.reasons
    assert (reason.code, reason.replica) == ("certificate_rejected", "r1")
    assert "r1.key do not belong together" in reason.text
    assert "r1 could not start again" in loss_of(half_renewed, "r1").text
    assert "could not start" not in loss_of(half_renewed, "r2").text
    assert status().state == "healthy"


def test_rejected_files_are_tried_again_although_they_look_unchanged(tmp_path):
    tls = issued(tmp_path, "r1", own_days=365)
    good = (tmp_path / "r1.key").read_bytes()
    (tmp_path / "r1.key").write_bytes(bytes(len(good)))
    tls.refresh()
    assert tls.is_rejected
    rejected = (tmp_path / "r1.key").stat()

    (tmp_path / "r1.key").write_bytes(good)
    os.utime(tmp_path / "r1.key", ns=(rejected.st_atime_ns, rejected.st_mtime_ns))
    tls.tick(time.time())

    assert not tls.is_rejected


def test_the_certificate_that_a_server_shows_its_workers_is_reported(tmp_path):
    expiry = issued(tmp_path, "server", own_days=365).expiry(time.time() + 360 * DAY_S)

    first, *_ = problems_of(EngineFacts(certificates=PortCertificates(server=expiry)))

    assert first.text.startswith("certificate of the server expires")


@pytest.mark.parametrize(("age_days", "said"), [(0, ""), (360, "expires"), (370, "expired")])
@in_loop
async def test_the_certificate_of_the_web_port_is_reported_until_its_renewal(
    tmp_path, monkeypatch, age_days, said
):
    monkeypatch.setattr("fusee.web.tls.CHECK_S", 0.02)
    authority = Authority.at(tmp_path, "orders", days=365)
    authority._now = datetime.now(UTC) - timedelta(days=age_days)
    files = authority.issue(tmp_path, "web")
    web = WebConfig(cert_file=files.certificate, key_file=files.key, client_ca_file=files.authority)
    api, health = free_ports(2)
    ports = {"api": f"127.0.0.1:{api}", "health": f"127.0.0.1:{health}"}

    async with Engine.open(tmp_path / "data", workflows=[], web=web, **ports) as engine:
        engine.frontend._config = EngineConfig()  # The test reads the pages without TLS.
        engine.frontend._policies.clear()
        surfaces = Surfaces(engine, health, "--dir", tmp_path / "data")
        text = await surfaces.agree_on(*(["web_certificate_expiring"] if said else []))

        renewed = Authority.at(tmp_path, "orders", days=365).issue(tmp_path, "renewed")
        renewed.certificate.replace(files.certificate)
        renewed.key.replace(files.key)
        await until(lambda: not engine.runtime.port_certificates().web.is_due, every_s=0.01)

    assert (f"certificate of the web port {said}" in text) == bool(said)


@in_loop
async def test_a_poll_tells_an_expired_certificate_from_other_refusals(tmp_path):
    ours = issued(tmp_path, "bastion", own_days=365)
    authority = Authority.at(tmp_path, "orders", days=1)
    authority._now = datetime.now(UTC) - timedelta(days=2)
    files = authority.issue(tmp_path, "r0")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(files.certificate, files.key)

    async with await asyncio.start_server(print, "127.0.0.1", 0, ssl=context) as server:
        address = f"127.0.0.1:{server.sockets[0].getsockname()[1]}"
        (result,) = await poll_group([address], ours, member_s=120)

    assert (result.trouble, result.is_expired) == (PollFailure.NOT_AUTHORISED, True)
    assert "restart nothing" in unreachable_failure([result]).message


def expired(slot: int) -> NoReply:
    return NoReply(table()[slot].address, PollFailure.NOT_AUTHORISED, "out of date", 1, True)


UNHEARD = tuple(PeerReport(slot, heard_ms=60_000) for slot in (0, 2))


@pytest.mark.parametrize(
    ("asked", "state"),
    [
        ([heard(standing(0)), expired(1), expired(2)], "degraded"),
        ([expired(0), heard(standing(1, silence_ms=1_000)), expired(2)], "degraded"),
        ([expired(0), heard(standing(1, silence_ms=1_000)), heard(standing(2))], "degraded"),
        ([heard(standing(0)), heard(standing(1)), expired(2)], "degraded"),
        ([heard(standing(0, is_abdicated=True)), expired(1), expired(2)], "unavailable"),
        ([expired(0), heard(standing(1, peers=UNHEARD)), expired(2)], "unavailable"),
    ],
)
def test_after_the_expiry_the_status_names_it_and_advises_no_recovery(asked, state):
    view = evaluate_group(asked)

    with click.Context(cli):
        said = "\n".join([*advice_on(view), *map(remedy_of, view.reasons)])
    assert (view.state, [one.code for one in view.reasons]) == (state, ["certificate_expired"])
    assert "Replace the certificate's files" in said
    assert not any(advice in said.lower() for advice in ("recover", "bring back"))
    assert not loss_of(view, "r1").keeps_quorum


def test_an_unplanned_failover_advises_no_recovery_either():
    view = evaluate_group([heard(standing(0)), expired(1), expired(2)])

    with pytest.raises(FailoverRefused, match="certificates of r1 and r2 out of date") as refused:
        view_change_targets(view)

    assert "recover" not in str(refused.value)


def refused(slot: int) -> NoReply:
    return NoReply(table()[slot].address, PollFailure.CONNECTION_REFUSED, "refused", 1)


def remembering(slot: int, days_left: dict[int, int]):
    """Return the reply of a replica that has seen these certificates of its peers."""
    ends_s = {peer: NOW_US / 1e6 + days * DAY_S for peer, days in days_left.items()}
    peers = tuple(PeerReport(peer, certificate_end_s=end_s) for peer, end_s in ends_s.items())
    return heard(standing(slot, peers=peers))


@pytest.mark.parametrize(
    ("days_left", "code"), [(-1, "certificate_expired"), (1, "replica_unreachable")]
)
def test_replicas_that_cannot_start_for_their_certificates_need_no_recovery(days_left, code):
    view = evaluate_group([remembering(0, {1: days_left, 2: 1}), refused(1), refused(2)])

    with click.Context(cli), pytest.raises(FailoverRefused) as unplanned:
        view_change_targets(view)
    with click.Context(cli):
        advice = "\n".join(advice_on(view))

    assert view.state == "unavailable"
    assert [one.code for one in view.reasons] == ["no_quorum", code, "replica_unreachable"]
    for said in (advice, remedy_of(view.reasons[0]), str(unplanned.value)):
        assert ("recover" in said) == (days_left > 0)
        assert ("r1 cannot start with an expired certificate" in said) == (days_left < 0)


def test_a_peer_that_has_missed_a_renewal_does_not_make_a_certificate_expire():
    view = evaluate_group([remembering(0, {2: 90}), remembering(1, {2: -1}), refused(2)])

    assert [one.code for one in view.reasons if one.replica == "r2"] == ["replica_unreachable"]
