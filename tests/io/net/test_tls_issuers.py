"""Certificates as other issuers make them: intermediates, and the files of cert-manager."""

from __future__ import annotations

import ssl
from datetime import UTC, datetime, timedelta

import pytest

pytest.importorskip("cryptography", reason="cryptography is not for this platform")

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import ExtendedKeyUsageOID

from fusee import Cluster
from fusee.io.net.tls import Tls, TlsFiles, TlsRefused, _shake_hands
from tests.io.net.test_peers import group
from tests.support.aio import in_loop, until
from tests.wire.groups import replica

NAMES = {f"{name}.orders.fusee.internal" for name in "abc"}
BOTH = (ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH)


class Issued:
    """A key and its certificate: an authority's if it has a name, else one for all replicas."""

    def __init__(self, name="", *, by=None, days=90, usages=BOTH):
        self.key = ec.generate_private_key(ec.SECP256R1())
        # cert-manager leaves the subject empty unless the Certificate has a commonName.
        self.subject = x509.Name.from_rfc4514_string(f"CN={name}") if name else x509.Name([])
        issuer, end = by or self, datetime.now(UTC) + timedelta(days=days)
        builder = (
            x509.CertificateBuilder()
            .subject_name(self.subject)
            .issuer_name(issuer.subject)
            .public_key(self.key.public_key())
            .serial_number(x509.random_serial_number())
            .not_valid_before(end - timedelta(days=365))
            .not_valid_after(end)
            .add_extension(x509.BasicConstraints(bool(name), None), True)
        )
        if not name:
            alternatives = x509.SubjectAlternativeName([x509.DNSName(one) for one in NAMES])
            builder = builder.add_extension(alternatives, True)
            builder = builder.add_extension(x509.ExtendedKeyUsage(usages), False)
        self.pem = builder.sign(issuer.key, SHA256()).public_bytes(Encoding.PEM)


def write_secret(path, chain, trusted) -> TlsFiles:
    path.mkdir(exist_ok=True)
    files = TlsFiles(path / "tls.crt", path / "tls.key", path / "ca.crt")
    files.certificate.write_bytes(b"".join(one.pem for one in chain))
    files.key.write_bytes(
        chain[0].key.private_bytes(Encoding.PEM, PrivateFormat.TraditionalOpenSSL, NoEncryption())
    )
    files.authority.write_bytes(b"".join(one.pem for one in trusted))
    return files


def cluster_with(certificates, **files) -> Cluster:
    return Cluster("a", {"a": "127.0.0.1:7001"}, name="orders", certificates=certificates, **files)


ROOT = Issued("root")
UPPER = Issued("upper", by=ROOT)
LOWER = Issued("lower", by=UPPER)
LEAF = Issued(by=LOWER)


@pytest.mark.parametrize(
    ("chain", "trusted"),
    [
        pytest.param([LEAF], [LOWER], id="the issuer alone"),
        pytest.param([LEAF, LOWER], [LOWER], id="the issuer in both files"),
        pytest.param([LEAF, LOWER], [UPPER], id="a higher intermediate"),
        pytest.param([LEAF, LOWER, UPPER], [ROOT], id="the root"),
        pytest.param([LEAF, LOWER, UPPER, ROOT], [LOWER], id="a chain beyond the authority"),
        pytest.param([LEAF], [LOWER, UPPER, ROOT], id="the whole chain"),
    ],
)
@in_loop
async def test_replicas_connect_with_any_issuer_in_the_chain_as_authority(tmp_path, chain, trusted):
    files = write_secret(tmp_path, chain, trusted)

    own = {name: Tls(files) for name in "ab"}

    async with group(replica("a"), replica("b"), tls=own) as ((a, b), _):
        await until(lambda: bool(a.peers.connected) and bool(b.peers.connected))


def test_an_intermediate_does_not_admit_other_certificates_of_its_root(tmp_path):
    sibling = Issued("sibling", by=UPPER)
    own = Tls(write_secret(tmp_path / "own", [LEAF, LOWER, UPPER], [LOWER]))
    other = Tls(write_secret(tmp_path / "other", [Issued(by=sibling), sibling, UPPER], [ROOT]))

    with pytest.raises(ssl.SSLCertVerificationError):
        _shake_hands(own.listening, other.calling)
    with pytest.raises(ssl.SSLCertVerificationError):
        _shake_hands(other.listening, own.calling)


EXPIRED = Issued("expired", by=ROOT, days=-1)


@pytest.mark.parametrize(
    ("chain", "trusted", "advice"),
    [
        ([LEAF], [ROOT], "append them to the certificate's file"),
        ([Issued(by=EXPIRED)], [EXPIRED], "has expired.*its issuers, including .*ca.crt"),
        ([Issued(by=LOWER, usages=BOTH[:1])], [LOWER], "serverAuth and clientAuth"),
        ([Issued(by=LOWER, usages=BOTH[1:])], [LOWER], "serverAuth and clientAuth"),
    ],
)
def test_a_refusal_gives_the_advice_for_its_cause(tmp_path, chain, trusted, advice):
    with pytest.raises(TlsRefused, match=advice):
        Tls(write_secret(tmp_path, chain, trusted))


def test_a_mounted_secret_of_cert_manager_is_found_and_renewed(tmp_path):
    # The kubelet links each name through `..data`, and replaces that one link to update them all.
    write_secret(tmp_path / "..1", [LEAF], [LOWER])
    (tmp_path / "..data").symlink_to("..1")
    for name in ("tls.crt", "tls.key", "ca.crt"):
        (tmp_path / name).symlink_to(f"..data/{name}")
    tls = cluster_with(tmp_path).tls()
    first_end_s = tls.expires_at_s

    write_secret(tmp_path / "..2", [Issued(by=LOWER, days=30)], [LOWER])
    (tmp_path / "..data_tmp").symlink_to("..2")
    (tmp_path / "..data_tmp").replace(tmp_path / "..data")
    tls.refresh()

    assert tls.names == NAMES
    assert tls.expires_at_s < first_end_s  # A later end would be hidden by that of the issuer.


def test_a_named_file_wins_over_fusees_name_and_that_over_cert_managers(tmp_path):
    write_secret(tmp_path, [LEAF], [LOWER])
    for name in ("a.key", "ca.pem"):
        (tmp_path / name).touch()

    files = cluster_with(tmp_path, key_file=tmp_path / "named.key").tls_files

    assert files == TlsFiles(tmp_path / "tls.crt", tmp_path / "named.key", tmp_path / "ca.pem")


def test_an_empty_directory_is_refused_by_fusees_names(tmp_path):
    with pytest.raises(TlsRefused, match="ca.pem: No such file"):
        cluster_with(tmp_path).tls()
