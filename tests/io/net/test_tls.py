"""Unusable certificates are rejected before use, and renewal interrupts nothing."""

from __future__ import annotations

import asyncio
import shutil
import ssl
import stat
import time
from contextlib import suppress
from datetime import UTC, datetime, timedelta

import msgspec
import pytest

pytest.importorskip("cryptography", reason="cryptography is not for this platform")

from fusee.base.limits import HANDSHAKES_MAX
from fusee.base.logging import PROCESS
from fusee.io.net.cert_rotation import LATER_S
from fusee.io.net.dev_certificates import Authority
from fusee.io.net.tls import Tls, TlsFiles, TlsRefused
from fusee.vr.reconfig.members import MemberTable
from tests.io.net.test_peers import Replica, group, view
from tests.support.aio import in_loop, in_loop_ahead, run_on, until
from tests.wire.groups import members, replica

DAY_S = 86_400


@pytest.fixture
def authority(tmp_path):
    made = Authority("orders")
    made.write(tmp_path)
    return made


def test_a_certificate_is_known_by_its_name_and_its_end(authority, tmp_path):
    tls = Tls(authority.issue(tmp_path, "a"))
    assert tls.names == {"a.orders.fusee.internal"}
    in_a_year = datetime.now(UTC) + timedelta(days=365)
    assert abs(tls.expires_at_s - in_a_year.timestamp()) < 60


def test_keys_are_for_their_owner_alone_and_never_replaced(authority, tmp_path):
    files = authority.issue(tmp_path, "a")
    assert stat.S_IMODE(files.key.stat().st_mode) == 0o600
    before = files.key.read_bytes()
    with pytest.raises(FileExistsError):
        authority.issue(tmp_path, "a")
    with pytest.raises(FileExistsError):
        Authority("orders").write(tmp_path)
    assert files.key.read_bytes() == before


def other_authority(files, authority, path):
    other = Authority("orders")
    other.write(path / "other")
    shutil.copy(path / "other" / "ca.pem", files.authority)


def out_of_date(files, authority, path):
    old = Authority("orders", now=datetime.now(UTC) - timedelta(days=400))
    for name in ("ca.pem", "ca.key", "a.pem", "a.key"):
        (path / name).unlink()
    old.write(path)
    old.issue(path, "a")


def other_key(files, authority, path):
    shutil.copy(authority.issue(path, "b").key, files.key)


def half_written(files, authority, path):
    data = files.certificate.read_bytes()
    files.certificate.write_bytes(data[: len(data) // 2])


def no_name(files, authority, path):
    nameless = authority.issue(path, "nameless", names=[])
    shutil.copy(nameless.certificate, files.certificate)
    shutil.copy(nameless.key, files.key)


def gone(files, authority, path):
    files.key.unlink()


SPOILED = {
    other_authority: "signed by",
    out_of_date: "expired",
    other_key: "do not belong together",
    half_written: "not PEM",
    no_name: "subjectAltName",
    gone: "No such file",
}


@pytest.mark.parametrize("spoil", SPOILED)
def test_what_does_not_serve_is_refused_and_says_why(authority, tmp_path, spoil):
    files = authority.issue(tmp_path, "a")
    spoil(files, authority, tmp_path)
    with pytest.raises(TlsRefused, match=SPOILED[spoil]):
        Tls(files)


@pytest.mark.parametrize("spoil", SPOILED)
def test_a_bad_renewal_leaves_the_old_certificate_in_use(authority, tmp_path, spoil):
    files = authority.issue(tmp_path, "a")
    tls = Tls(files)
    calling = tls.calling
    spoil(files, authority, tmp_path)
    with pytest.raises(TlsRefused):
        tls.reload()
    assert tls.calling is calling
    assert tls.reloads == {"rejected": 1, "ok": 0}
    assert tls.is_rejected


@pytest.fixture
def tick(monkeypatch):
    """Tick at a time that the rule for "only once" sees too."""

    def tick(tls, now_s):
        monkeypatch.setattr(PROCESS, "_wall_us", lambda: int(now_s * 1e6))
        tls.tick(now_s)

    return tick


def test_a_certificate_that_ends_soon_is_warned_of_until_it_is_renewed(tmp_path, caplog, tick):
    Authority("orders").write(tmp_path)
    files = Authority.at(tmp_path, "orders", days=30).issue(tmp_path, "a")
    tls, now_s = Tls(files), time.time()

    for days in (0, 24, 26, 26.5, 27.1):
        tick(tls, now_s + days * DAY_S)
    assert [record.message for record in caplog.records if "renew it" in record.message] == [
        record.message for record in caplog.records
    ]
    assert len(caplog.records) == 2

    renewed = Authority.at(tmp_path, "orders", days=90).issue(tmp_path / "renewed", "a")
    renewed.certificate.replace(files.certificate)
    tls.tick(now_s + 28 * DAY_S)  # Half of it: the old one is still in use.
    renewed.key.replace(files.key)
    tls.tick(now_s + 29 * DAY_S)

    assert tls.expires_at_s > now_s + 89 * DAY_S
    assert tls.reloads == {"rejected": 1, "ok": 1}
    assert not tls.is_rejected


def test_a_clock_that_was_years_ahead_for_a_moment_silences_no_warning(tmp_path, caplog, tick):
    Authority("orders").write(tmp_path)
    tls, now_s = Tls(Authority.at(tmp_path, "orders", days=30).issue(tmp_path, "a")), time.time()

    tick(tls, now_s + 3650 * DAY_S)
    tick(tls, now_s)
    caplog.clear()
    tick(tls, now_s + 26 * DAY_S)

    assert "renew it" in caplog.text


@pytest.mark.parametrize("kind", ["asyncio", "uvloop"])
def test_replicas_talk_over_tls_and_a_renewal_stops_nothing(tmp_path, kind):
    run_on(kind, _talk_and_renew(tmp_path))


async def _talk_and_renew(path) -> None:
    authority = Authority("orders")
    authority.write(path)
    own = {name: Tls(authority.issue(path, name)) for name in ("a", "b")}
    async with group(replica("a"), replica("b"), tls=own) as ((a, b), _):
        await until(lambda: bool(a.peers.connected) and bool(b.peers.connected))
        a.peers.send(1, view(1))
        await until(lambda: b.heard == [(0, view(1))])
        later = Authority.at(path, "orders", days=500)
        for name in own:
            renewed = later.issue(path / "renewed", name)
            shutil.copy(renewed.certificate, path / f"{name}.pem")
            shutil.copy(renewed.key, path / f"{name}.key")
        assert not a.went
        b.peers._up[0].abort()  # What is connected anew shows the new one.
        await until(lambda: len(b.came) == 2 and bool(a.peers.connected))
        shown = b.peers._up[0]._transport.get_extra_info("ssl_object").getpeercert()
        assert ssl.cert_time_to_seconds(shown["notAfter"]) > time.time() + 499 * DAY_S
        assert own["a"].expires_at_s < time.time() + 366 * DAY_S  # Its authority ends first.
        assert b.peers.certificate_ends_s == {a.peers.me.incarnation: own["a"].expires_at_s}
        a.peers.send(1, view(2))
        await until(lambda: b.heard == [(0, view(1)), (0, view(2))])


@pytest.mark.parametrize("who", ["a", "b"])
def test_who_is_connected_shows_a_renewed_certificate_and_nobody_hears_of_an_end(tmp_path, who):
    in_loop_ahead(lambda loop: _renew(loop, tmp_path, who))()


async def _renew(loop, path, who) -> None:
    authority = Authority("orders")
    authority.write(path)
    own = {name: Tls(authority.issue(path, name)) for name in ("a", "b")}
    async with group(replica("a"), replica("b"), tls=own) as ((a, b), ports):
        for one in (a, b):
            rows = [
                msgspec.structs.replace(row, address=f"127.0.0.1:{ports.get(row.slot, 1)}")
                for row in one.peers.me.members
            ]
            one.peers.me = msgspec.structs.replace(one.peers.me, members=tuple(rows))
        await until(lambda: bool(a.peers.connected) and bool(b.peers.connected))
        renewed = Authority.at(path, "orders", days=500).issue(path / "renewed", who)
        shutil.copy(renewed.certificate, path / f"{who}.pem")
        shutil.copy(renewed.key, path / f"{who}.key")
        renewing, other = (a, b) if who == "a" else (b, a)
        own[who].refresh()
        renewing.peers.tick()
        await asyncio.sleep(0)
        loop.ahead_s += LATER_S if who == "b" else 0  # The other might renew, too.

        def shown() -> float:
            renewing.peers.tick()
            up = other.peers._up.get(renewing.peers.me.slot)
            assert up is not None
            return ssl.cert_time_to_seconds(up.tls.getpeercert()["notAfter"])

        await until(lambda: shown() == own[who].expires_at_s)
        assert a.went == b.went == []


@in_loop
async def test_whom_the_authority_does_not_know_any_more_is_hung_up_on(tmp_path_factory):
    path = tmp_path_factory.mktemp("certificates")
    authority = Authority("orders")
    authority.write(path)
    own = {name: Tls(authority.issue(path, name)) for name in ("a", "b")}
    async with group(replica("a"), replica("b"), tls=own) as ((a, b), _):
        await until(lambda: bool(a.peers.connected) and bool(b.peers.connected))
        other = Authority("orders")
        other.write(path / "other")
        files = other.issue(path / "other", "a")
        shutil.copy(files.certificate, path / "a.pem")
        shutil.copy(files.key, path / "a.key")
        shutil.copy(files.authority, path / "ca.pem")
        own["a"].refresh()

        def look() -> bool:
            a.peers.tick()
            return not a.peers.connected

        await until(look)
        await until(lambda: a.peers.refused["no TLS"] > 0)


@pytest.mark.parametrize("stranger", ["other cluster's authority", "other replica", "plain"])
@in_loop
async def test_nobody_gets_in_without_the_right_certificate(
    tmp_path_factory, monkeypatch, stranger
):
    # If the members called the stranger too, it would accept them before they refuse it.
    monkeypatch.setattr("fusee.io.net.peers.AWAIT_INCOMING_S", DAY_S)
    path = tmp_path_factory.mktemp("certificates")
    authority = Authority("orders")
    authority.write(path)
    own = {name: Tls(authority.issue(path, name)) for name in ("b", "c")}
    if stranger == "other replica":
        own["a"] = own["c"]
    elif stranger == "plain":
        own["a"] = None
    else:
        other = Authority("orders")
        other.write(path / "other")
        own["a"] = Tls(other.issue(path / "other", "a"))
    async with group(replica("a"), replica("b"), replica("c"), tls=own) as ((a, b, c), _):
        await until(lambda: bool(b.peers.connected) and bool(c.peers.connected))
        for _ in range(200):
            await asyncio.sleep(0)
        if stranger == "other replica":
            await until(lambda: b.peers.refused["index_mismatch"] > 0)
        else:
            await until(lambda: a.peers.refused["no TLS"] > 0 or stranger == "plain")
        assert b.came == [2]
        assert c.came == [1]
        assert not a.came


@pytest.mark.parametrize(("shown", "connected"), [("a", {0}), ("bastion", set[int]())])
@in_loop
async def test_a_stranger_becomes_a_member_only_with_its_certificate(
    authority, tmp_path, shown, connected
):
    own = {"a": Tls(authority.issue(tmp_path, shown)), "c": Tls(authority.issue(tmp_path, "c"))}
    async with group(replica("a", epoch=2, life=1, a=1), replica("c"), tls=own) as ((_, c), _):
        await until(lambda: bool(c.peers.connected))
        c.peers.set_members(MemberTable(2, members(a=1)), ())
        assert c.peers.connected == connected


@pytest.mark.parametrize("who", ["a", "b"])
@in_loop
async def test_a_certificate_that_ends_while_it_is_used_is_refused_as_expired(
    authority, tmp_path, who
):
    own = {name: Tls(authority.issue(tmp_path, name)) for name in ("a", "b")}
    ended = Authority.at(tmp_path, "orders", days=-10 / DAY_S).issue(tmp_path / "ended", who)
    for context in (own[who].calling, own[who]._current):
        context.load_cert_chain(ended.certificate, ended.key)
    async with group(replica("a"), replica("b"), tls=own, hello_s=300) as ((a, b), _):
        other = b if who == "a" else a
        await until(lambda: bool(other.peers.refused))
        assert other.peers.refused.keys() == {"expired"}


@pytest.mark.parametrize("kind", ["asyncio", "uvloop"])
def test_members_come_in_while_strangers_never_finish_a_handshake(tmp_path, kind):
    run_on(kind, _keep_the_door_busy(tmp_path))


async def _keep_the_door_busy(path):
    authority = Authority("orders")
    authority.write(path)
    own = {name: Tls(authority.issue(path, name)) for name in ("a", "b")}
    async with group(replica("b"), tls=own, hello_s=60) as ((b,), ports):
        strangers = [
            await asyncio.open_connection("127.0.0.1", ports[1]) for _ in range(HANDSHAKES_MAX + 3)
        ]
        await until(lambda: b.peers.refused["too many in a TLS handshake"] >= 3)
        for reader, _ in strangers[:3]:
            with suppress(ConnectionResetError):
                assert await reader.read() == b""
        member = Replica(replica("a"), tls=own["a"])
        member.peers.call({1: ("127.0.0.1", ports[1])})
        await until(lambda: b.came == [0])
        await member.peers.close()
        for _, writer in strangers:
            writer.close()


def test_an_encrypted_key_is_refused_at_once(authority, tmp_path):
    from cryptography.hazmat.primitives.serialization import (
        BestAvailableEncryption,
        Encoding,
        PrivateFormat,
        load_pem_private_key,
    )

    files = authority.issue(tmp_path, "a")
    key = load_pem_private_key(files.key.read_bytes(), None)
    secret = key.private_bytes(
        Encoding.PEM, PrivateFormat.PKCS8, BestAvailableEncryption(b"secret")
    )
    files.key.write_bytes(secret)
    with pytest.raises(TlsRefused, match="password"):
        Tls(TlsFiles(files.certificate, files.key, files.authority))
