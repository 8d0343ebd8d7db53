"""The certificate authority of a group. It runs on the controller, where its key stays."""

from __future__ import annotations

import os
import secrets
from collections.abc import Iterable
from datetime import UTC, datetime, timedelta
from itertools import pairwise
from pathlib import Path

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from .errors import Refused

AUTHORITY_DAYS = 3650
CLOCK_SKEW = timedelta(minutes=5)
_PURPOSES = (ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH)
_PEM = serialization.Encoding.PEM


def create_authority(directory: Path, cluster: str, now: datetime) -> None:
    """Write `ca.pem` and `ca.key`. Files of a previous authority move to a subdirectory."""
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    previous = [path for path in (directory / "ca.pem", directory / "ca.key") if path.exists()]
    if previous:
        retired = directory / f"retired-{now:%Y%m%dT%H%M%S.%f}"
        retired.mkdir(mode=0o700)
        for path in previous:
            path.rename(retired / path.name)
    key = ec.generate_private_key(ec.SECP256R1())
    # Hosts trust two authorities during a rotation, and OpenSSL looks them up by name.
    name = _name(f"{cluster[:40]} authority {secrets.token_hex(4)}")
    certificate = (
        _builder(name, key.public_key(), now, now + timedelta(days=AUTHORITY_DAYS))
        .issuer_name(name)
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(_key_usage(is_authority=True), critical=True)
        .sign(key, hashes.SHA256())
    )
    secret = key.private_bytes(
        _PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    descriptor = os.open(directory / "ca.key", os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    with os.fdopen(descriptor, "wb") as file:
        file.write(secret)
    (directory / "ca.pem").write_bytes(certificate.public_bytes(_PEM))


def read_authority(directory: Path, now: datetime) -> str:
    """Return the text of `ca.pem`, unless it is unreadable or has expired."""
    path = directory / "ca.pem"
    try:
        text = path.read_text()
        certificates = x509.load_pem_x509_certificates(text.encode())
    except (OSError, ValueError) as error:
        raise Refused(f"Cannot read {path}: {error}. Restore it, or set fusee_pki_dir.") from None
    if all(one.not_valid_after_utc < now for one in certificates):
        raise Refused(
            f"The authority {path} has expired. Supply a new one, or run"
            " fusee.cluster.rotate_certificates with -e fusee_pki_new_authority=true."
        )
    return text


def sign_request(directory: Path, request: str, dns_name: str, days: int, now: datetime) -> str:
    """Return a replica's certificate. Only the public key is taken from the request."""
    authority = x509.load_pem_x509_certificate(read_authority(directory, now).encode())
    try:
        key = serialization.load_pem_private_key((directory / "ca.key").read_bytes(), None)
    except (OSError, ValueError, TypeError) as error:
        raise Refused(
            f"Cannot read the key {directory / 'ca.key'}: {error}. Restore it unencrypted, or run"
            " fusee.cluster.rotate_certificates with -e fusee_pki_new_authority=true."
        ) from None
    if key.public_key() != authority.public_key():
        raise Refused(f"ca.key and ca.pem in {directory} do not belong together. Restore both.")
    if days < 1:
        raise Refused("Set fusee_pki_days to 1 or more.")
    public_key = x509.load_pem_x509_csr(request.encode()).public_key()
    end = min(now + timedelta(days=days), authority.not_valid_after_utc)
    certificate = (
        _builder(_name(dns_name.partition(".")[0]), public_key, now, end)
        .issuer_name(authority.subject)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(_key_usage(is_authority=False), critical=True)
        .add_extension(x509.ExtendedKeyUsage(_PURPOSES), critical=False)
        .add_extension(x509.SubjectAlternativeName([x509.DNSName(dns_name)]), critical=False)
        .add_extension(
            x509.AuthorityKeyIdentifier.from_issuer_public_key(key.public_key()), critical=False
        )
        .sign(key, hashes.SHA256())
    )
    return certificate.public_bytes(_PEM).decode()


def certificate_problem(
    text: str, authority: str, dns_name: str, now: datetime | None = None
) -> str:
    """Return why the other replicas would refuse a certificate chain, or an empty string."""
    now = now or datetime.now(UTC)
    try:
        chain = x509.load_pem_x509_certificates(text.encode())
    except ValueError:
        return "is not a PEM certificate"
    for one in chain:
        if one.not_valid_after_utc < now:
            return f"expired on {one.not_valid_after_utc:%Y-%m-%d}"
        if one.not_valid_before_utc > now:
            return f"is not valid before {one.not_valid_before_utc:%Y-%m-%d %H:%M} UTC"
    names = [
        name
        for extension in chain[0].extensions
        if isinstance(extension.value, x509.SubjectAlternativeName)
        for name in extension.value.get_values_for_type(x509.DNSName)
    ]
    if dns_name not in names:
        return f"lacks the subjectAltName {dns_name}"
    for extension in chain[0].extensions:
        usage = extension.value
        if isinstance(usage, x509.ExtendedKeyUsage) and not set(_PURPOSES) <= set(usage):
            return "does not allow both server and client authentication"
    is_linked = all(_is_issued_by(one, issuer) for one, issuer in pairwise(chain))
    if not (is_linked and any(_is_issued_by(chain[-1], root) for root in _parse(authority))):
        return "is not signed by the authority in fusee_pki_dir"
    return ""


def trust_bundle(texts: Iterable[str]) -> str:
    """Join PEM texts into one that has each certificate once."""
    blocks = {one.public_bytes(_PEM).decode() for text in texts for one in _parse(text)}
    return "".join(sorted(blocks))


def _parse(text: str) -> list[x509.Certificate]:
    try:
        return x509.load_pem_x509_certificates(text.encode())
    except ValueError:
        return []


def _is_issued_by(certificate: x509.Certificate, issuer: x509.Certificate) -> bool:
    try:
        certificate.verify_directly_issued_by(issuer)
    except (ValueError, TypeError, InvalidSignature):
        return False
    return True


def _name(common_name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common_name)])


def _builder(
    subject: x509.Name, key: ec.EllipticCurvePublicKey, now: datetime, end: datetime
) -> x509.CertificateBuilder:
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .public_key(key)
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - CLOCK_SKEW)
        .not_valid_after(end)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key), critical=False)
    )


def _key_usage(*, is_authority: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=not is_authority,
        key_cert_sign=is_authority,
        crl_sign=is_authority,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        encipher_only=False,
        decipher_only=False,
    )
