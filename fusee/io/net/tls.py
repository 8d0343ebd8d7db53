"""Mutual TLS 1.3 between replicas, with certificates that can be renewed without a restart.

New contexts are tested with an in-memory handshake before use. A mismatched key, a broken chain or
an expired certificate is therefore rejected while the old files stay in use. After a successful
reload, `fusee.io.net.cert_rotation` replaces the existing connections.

Changed files are noticed at the next new connection, and by a periodic check on the node's tick.

The hello (`fusee.wire.hello`) checks whose certificate it is, by its subjectAltName.
"""

import ssl
from collections.abc import Iterable
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
lazy from os import PathLike

import msgspec

from fusee.base.certificate_expiry import CertificateExpiry
from fusee.base.errors import EngineError
from fusee.base.logging import logger

LOGGER = logger("fusee.peers")
Chain = list[dict[str, Any]]
"""A certificate and its issuers up to the trusted one, each as `getpeercert` returns it."""


class TlsRefused(EngineError):
    """The certificate, key or authority is unusable. The message says which, and what to do."""


class TlsFiles(msgspec.Struct, frozen=True):
    """Paths of PEM files. Only `authority` is trusted, never the system's certificate store."""

    certificate: Path
    key: Path
    authority: Path


CHECK_S = 60
"""How often a node checks its certificate files when there are no new connections."""
SOON_S = 14 * 86_400
"""A certificate that expires within this time causes a daily warning."""
EXPIRED = "expired"
"""The reason of a handshake that has failed for the dates of a certificate."""
_SOON_PART = 6
"""A short-lived certificate causes it only in its last sixth, after automatic renewal is due."""
_REJECTION_CHARS_MAX = 400
_OUT_OF_DATE = (9, 10)
"""X509_V_ERR_CERT_NOT_YET_VALID and X509_V_ERR_CERT_HAS_EXPIRED."""
_WRONG_PURPOSE = 26
"""X509_V_ERR_INVALID_PURPOSE."""


class ChainEnd(msgspec.Struct, frozen=True):
    """The certificate of a chain that expires first. Its times are Unix times."""

    issuer_name: str
    """Its name, or "" if it is the chain's own certificate."""
    expires_at_s: float
    soon_s: float
    """When the expiry warnings start."""

    @staticmethod
    def of(chain: Chain) -> ChainEnd:
        """Return the end of a chain."""
        first = min(chain, key=_end_of)
        end_s = _end_of(first)
        lifetime_s = end_s - ssl.cert_time_to_seconds(first["notBefore"])
        name = "" if first is chain[0] else _common_name_of(first)
        return ChainEnd(name, end_s, end_s - min(SOON_S, lifetime_s / _SOON_PART))

    def expiry(self, now_s: float, rejection: str = "") -> CertificateExpiry:
        """Judge it at a time."""
        end_s, is_due = self.expires_at_s, now_s >= self.soon_s
        return CertificateExpiry(self.issuer_name, end_s, is_due, now_s >= end_s, rejection)


class Tls:
    """The TLS contexts of a replica, reloaded when their files change."""

    def __init__(self, files: TlsFiles) -> None:
        """Read the files. Raises `TlsRefused`."""
        self.reloads = {"ok": 0, "rejected": 0}
        """The number of reloads, by outcome."""
        self.rejection = ""
        """Why the files on disk were rejected, if they were."""
        self.names: frozenset[str]
        self.end: ChainEnd
        """The end of the chain that is in use."""
        self._files = files
        self._fingerprint = _fingerprint_of(files)
        self._calling: ssl.SSLContext
        self._current: ssl.SSLContext
        self._checked_at_s = 0.0
        self._take(*_load(files))
        self.listening = _context(ssl.PROTOCOL_TLS_SERVER, files)
        """The listener's permanent context. It switches each handshake to the newest context."""
        self.listening.sni_callback = self._hand_over

    @property
    def expires_at_s(self) -> float:
        """The Unix time at which the first certificate of the chain expires."""
        return self.end.expires_at_s

    @property
    def is_rejected(self) -> bool:
        """Whether the files on disk were rejected, so that older ones are still in use."""
        return bool(self.rejection)

    @property
    def calling(self) -> ssl.SSLContext:
        """The context for a new outgoing connection."""
        self.refresh()
        return self._calling

    def secures(self, connection: ssl.SSLObject | None) -> bool:
        """Whether a connection was made with the files that are in use now."""
        return connection is None or connection.context in (self._calling, self._current)

    def still_trusts(self, connection: ssl.SSLObject | None) -> bool:
        """Return whether the current files are certain to accept a connection's peer.

        It is not known which authority signed the peer's certificate, so all must still be trusted.
        """
        if connection is None or self.secures(connection):
            return True
        before, now = connection.context, self._current.get_ca_certs(binary_form=True)
        kept = [one for one in before.get_ca_certs(binary_form=True) if one in now]
        # Compare with the total count: a trusted certificate that is not a CA is in neither list.
        is_all_kept = len(kept) == before.cert_store_stats()["x509"]
        try:
            shown = connection.getpeercert()
        except ValueError:
            return False  # The connection is broken, and its transport has yet to report that.
        return is_all_kept and _end_of(shown or {}) > self._checked_at_s

    def expiry(self, now_s: float) -> CertificateExpiry:
        """Any thread: return the end of the chain that is in use, as of a Unix time."""
        return self.end.expiry(now_s, self.rejection)

    def refresh(self) -> None:
        """Reload the files if they have changed. Unusable files are logged once."""
        if _fingerprint_of(self._files) == self._fingerprint:
            return
        try:
            self.reload()
        except (TlsRefused, OSError) as error:  # A file may vanish while it is read.
            LOGGER.diagnose(
                "certificate-rejected",
                "the renewed certificates are not used, and the old ones stay in use: %s",
                error,
            )
        else:
            LOGGER.info("%s was renewed", self._files.certificate)

    def tick(self, now_s: float) -> None:
        """Reload changed files, and warn if the certificate expires soon. Call on every tick.

        `now_s` is the Unix time.
        """
        if abs(now_s - self._checked_at_s) < CHECK_S:
            return
        self._checked_at_s = now_s
        if self.is_rejected and _are_usable(self._files):
            self._fingerprint = []  # A corrected permission, or a date that has come, changes none.
        self.refresh()
        if now_s >= self.end.soon_s:
            LOGGER.diagnose(
                "certificate-expiring",
                "%s%s expires at %s: renew it, or no replica will connect to this one. Renewed"
                " files are used without a restart",
                self.end.issuer_name and f"the issuer {self.end.issuer_name!r} of ",
                self._files.certificate,
                datetime.fromtimestamp(self.expires_at_s, UTC).isoformat(" ", "seconds"),
                subject=(self._files.certificate, self.expires_at_s),
            )

    def reload(self) -> None:
        """Reload the files. Raises `TlsRefused`, in which case the old ones stay in use."""
        self._fingerprint = _fingerprint_of(
            self._files
        )  # First, so that a concurrent write is seen as a change.
        try:
            loaded = _load(self._files)
        except TlsRefused as error:
            self.reloads["rejected"] += 1
            # The first sentence says what is wrong. A path need not be valid Unicode.
            cause = str(error).partition(". ")[0][:_REJECTION_CHARS_MAX]
            self.rejection = cause.encode(errors="backslashreplace").decode()
            raise
        self._take(*loaded)
        self.reloads["ok"] += 1
        self.rejection = ""

    def _take(self, listening: ssl.SSLContext, calling: ssl.SSLContext, chain: Chain) -> None:
        self._current, self._calling = listening, calling
        self.names = names_of(chain[0])
        self.end = ChainEnd.of(chain)

    def _hand_over(self, handshake: Any, name: str | None, context: ssl.SSLContext) -> None:
        self.refresh()
        handshake.context = self._current


def names_of(certificate: dict[str, Any]) -> frozenset[str]:
    """Return the DNS names of a certificate, as `getpeercert` returns it."""
    found: tuple[tuple[str, str], ...] = certificate.get("subjectAltName", ())
    return frozenset(name for kind, name in found if kind == "DNS")


def peer_expires_at_s(connection: ssl.SSLObject) -> float:
    """Return the Unix time at which the first certificate of a peer's chain expires."""
    return min(map(_end_of, _verified_chain(connection)))


def presented_chain_end(listening: ssl.SSLContext) -> ChainEnd:
    """Return the end of the chain that a context presents. It must not ask for a client's."""
    calling = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    calling.check_hostname, calling.verify_mode = False, ssl.CERT_NONE  # It only reads the chain.
    client, _ = _shake_hands(listening, calling)
    return ChainEnd.of([one.get_info() for one in vars(client)["_sslobj"].get_unverified_chain()])


def is_out_of_date(error: Exception) -> bool:
    """Return whether a handshake failed because a certificate is expired or not yet valid."""
    return isinstance(error, ssl.SSLCertVerificationError) and error.verify_code in _OUT_OF_DATE


def reason_of(error: Exception) -> str:
    """Return the reason under which a failed handshake is counted."""
    return EXPIRED if is_out_of_date(error) else "no TLS"


def _end_of(certificate: dict[str, Any]) -> float:
    return float(ssl.cert_time_to_seconds(certificate["notAfter"]))


def _common_name_of(certificate: dict[str, Any]) -> str:
    parts = dict(pair for part in certificate.get("subject", ()) for pair in part)
    return str(parts.get("commonName") or f"serial number {certificate['serialNumber']}")


def _fingerprint_of(files: TlsFiles) -> list[tuple[int, ...] | None]:
    return fingerprint_of((files.authority, files.certificate, files.key))


def fingerprint_of(paths: Iterable[str | PathLike[str]]) -> list[tuple[int, ...] | None]:
    """Return a fingerprint that changes when a file, or the target of its symlink, changes."""
    found: list[tuple[int, ...] | None] = []
    for path in paths:
        try:
            now = Path(path).stat()
        except OSError:
            found.append(None)
        else:
            found.append((now.st_ino, now.st_size, now.st_mtime_ns))
    return found


def _load(files: TlsFiles) -> tuple[ssl.SSLContext, ssl.SSLContext, Chain]:
    listening = _context(ssl.PROTOCOL_TLS_SERVER, files)
    calling = _context(ssl.PROTOCOL_TLS_CLIENT, files)
    try:
        chain = _verified_chain(_shake_hands(listening, calling)[1])
    except ssl.SSLCertVerificationError as error:
        advice = _advice(files, error)
        raise TlsRefused(f"{files.certificate}: {error.verify_message}. {advice}") from None
    except ssl.SSLError as error:
        raise TlsRefused(f"{files.certificate}: {error.reason or error}") from None
    if not names_of(chain[0]):
        raise TlsRefused(
            f"{files.certificate} has no DNS name as subjectAltName: replicas are known by"
            " <replica>.<cluster>.fusee.internal"
        )
    return listening, calling, chain


def _are_usable(files: TlsFiles) -> bool:
    try:
        _load(files)
    except TlsRefused, OSError:
        return False
    return True


def _advice(files: TlsFiles, error: ssl.SSLCertVerificationError) -> str:
    """Return what to do about a certificate that does not pass verification."""
    if is_out_of_date(error):
        return (
            f"The dates of the certificate and of its issuers, including {files.authority}, must"
            " cover the present: renew it, or correct this machine's clock"
        )
    if error.verify_code == _WRONG_PURPOSE:
        return (
            "A replica is both a server and a client: issue it with the extended key usages"
            " serverAuth and clientAuth"
        )
    return (
        f"It must be signed by an authority in {files.authority}. If there are intermediates"
        " between the two, append them to the certificate's file"
    )


def _context(side: int, files: TlsFiles) -> ssl.SSLContext:
    context = ssl.SSLContext(side)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.check_hostname = False  # The hello checks the names, which are not host names.
    context.verify_mode = ssl.CERT_REQUIRED
    # Trust the authority even if it is an intermediate, as Vault and cert-manager may hand out.
    # Otherwise OpenSSL demands its root, and with the root it trusts every other intermediate too.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    if side == ssl.PROTOCOL_TLS_SERVER:
        context.num_tickets = 0  # A session resumed from a ticket presents no certificate (L-7).
    for path in (files.authority, files.certificate, files.key):
        try:
            with path.open("rb"):
                pass
        except OSError as error:
            raise TlsRefused(f"{path}: {error.strerror}") from None
    try:
        context.load_verify_locations(files.authority)
    except ssl.SSLError as error:
        raise TlsRefused(f"{files.authority} is not a PEM certificate: {error.reason}") from None
    try:
        context.load_cert_chain(files.certificate, files.key, password=_no_password)
    except ssl.SSLError as error:
        what = "do not belong together" if error.reason == "KEY_VALUES_MISMATCH" else "are not PEM"
        raise TlsRefused(f"{files.certificate} and {files.key} {what}: {error.reason}") from None
    except ValueError:
        raise TlsRefused(f"{files.key} is encrypted; provide a key without a password") from None
    return context


def _no_password() -> str:
    raise ValueError


def _shake_hands(
    listening: ssl.SSLContext, calling: ssl.SSLContext
) -> tuple[ssl.SSLObject, ssl.SSLObject]:
    """Run a handshake between both contexts in memory, and return its client and its server."""
    to_server, to_client = ssl.MemoryBIO(), ssl.MemoryBIO()
    server = listening.wrap_bio(to_server, to_client, server_side=True)
    client = calling.wrap_bio(to_client, to_server, server_side=False)
    waiting = [client, server]
    while waiting:
        for side in list(waiting):
            try:
                side.do_handshake()
            except ssl.SSLWantReadError:
                continue
            waiting.remove(side)
    return client, server


def _verified_chain(connection: ssl.SSLObject) -> Chain:
    # The public `get_verified_chain` returns bytes that `ssl` cannot parse.
    return [one.get_info() for one in vars(connection)["_sslobj"].get_verified_chain()]
