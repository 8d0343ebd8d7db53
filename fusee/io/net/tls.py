"""TLS between replicas: version 1.3, both certificates, one authority, and renewal without a stop.

A pair of contexts is made whole and tried, by a handshake with itself in memory, before anybody
uses it: a key that does not fit, a chain that does not lead to the authority, or a certificate
that is out of date is refused while the old one still serves. Then connections that are there are
made anew, too (`fusee.io.net.cert_rotation`).

Files that were renewed are noticed by whoever connects next, and by the node's tick: a certificate
lives for weeks, an application for longer, and nobody restarts it for that.

Whose certificate it is decides the hello (`fusee.wire.hello`), by subjectAltName.
"""

from __future__ import annotations

import ssl
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

import msgspec

from fusee.base.errors import EngineError
from fusee.base.logging import logger

if TYPE_CHECKING:
    from pathlib import Path


LOGGER = logger("fusee.peers")


class TlsRefused(EngineError):
    """Certificate, key and authority do not serve; the text says which, and what to do."""


class TlsFiles(msgspec.Struct, frozen=True):
    """PEM files. `authority` is the cluster's own; the system's are never asked."""

    certificate: Path
    key: Path
    authority: Path


LOOK_S = 60
"""How often a node looks at its certificate, though nobody connects."""
WARN_S = 86_400
SOON_S = 14 * 86_400
"""A certificate that ends so soon is warned of once a day, unless it was made for less."""
_SOON_PART = 6
"""So is one in the last part of its life of so many: who renews by himself has done it by then."""
_OUT_OF_DATE = (9, 10)
"""X509_V_ERR_CERT_NOT_YET_VALID and X509_V_ERR_CERT_HAS_EXPIRED."""
_WRONG_PURPOSE = 26
"""X509_V_ERR_INVALID_PURPOSE."""


class Tls:
    """The contexts that connections are secured with; renewed files are taken as they come."""

    def __init__(self, files: TlsFiles) -> None:
        """Read the files. Raises `TlsRefused`."""
        self.reloads = {"ok": 0, "rejected": 0}
        """How reloads have ended."""
        self.is_rejected = False
        """The files that lie there now do not serve, and older ones are in use."""
        self.names: frozenset[str]
        self.expires_at_s: float
        """Unix time at which the certificate ends."""
        self._files = files
        self._seen = _seen(files)
        self._calling: ssl.SSLContext
        self._current: ssl.SSLContext
        self._soon_s: float
        """Unix time from which on it ends soon."""
        self._looked_at_s = self._warned_at_s = 0.0
        self._take(*_load(files))
        self.listening = _context(ssl.PROTOCOL_TLS_SERVER, files)
        """For the listener, which keeps it for ever: each handshake is given the newest one."""
        self.listening.sni_callback = self._hand_over

    @property
    def calling(self) -> ssl.SSLContext:
        """For a connection that this replica makes now."""
        self.refresh()
        return self._calling

    def secures(self, connection: ssl.SSLObject | None) -> bool:
        """Whether a connection was made with the files that are in use now."""
        return connection is None or connection.context in (self._calling, self._current)

    def still_trusts(self, connection: ssl.SSLObject | None) -> bool:
        """Whether the files that are in use now are sure to let in whom older ones have.

        Which of several authorities has signed for him is not known, so none may have gone.
        """
        if connection is None or self.secures(connection):
            return True
        before, now = connection.context, self._current.get_ca_certs(binary_form=True)
        kept = [one for one in before.get_ca_certs(binary_form=True) if one in now]
        # Against the count of all: what is trusted without being a CA is in neither list.
        is_all_kept = len(kept) == before.cert_store_stats()["x509"]
        try:
            shown = connection.getpeercert()
        except ValueError:
            return False  # It has broken, which its transport is still to tell.
        return is_all_kept and _end_of(shown or {}) > self._looked_at_s

    def refresh(self) -> None:
        """Take the files if they have changed; what does not serve is told once."""
        if _seen(self._files) == self._seen:
            return
        try:
            self.reload()
        except (TlsRefused, OSError) as error:  # They may go while they are read.
            LOGGER.warning("renewed certificates are not used, the old ones are: %s", error)
        else:
            LOGGER.info("%s was renewed", self._files.certificate)

    def look(self, now_s: float) -> None:
        """Called with every tick, at a Unix time: see to renewals, and warn where there is none."""
        if abs(now_s - self._looked_at_s) < LOOK_S:
            return
        self._looked_at_s = now_s
        self.refresh()
        # However the clock was set meanwhile.
        if now_s >= self._soon_s and abs(now_s - self._warned_at_s) >= WARN_S:
            self._warned_at_s = now_s
            LOGGER.warning(
                "%s ends at %s: renew it, or no replica will connect with this one. Renewed files"
                " are used without a restart",
                self._files.certificate,
                datetime.fromtimestamp(self.expires_at_s, UTC).isoformat(" ", "seconds"),
            )

    def reload(self) -> None:
        """Read the files again and use them from now on. Raises `TlsRefused`; the old ones stay."""
        self._seen = _seen(self._files)  # First: what is written meanwhile is another change.
        try:
            loaded = _load(self._files)
        except TlsRefused:
            self.reloads["rejected"] += 1
            self.is_rejected = True
            raise
        self._take(*loaded)
        self.reloads["ok"] += 1
        self.is_rejected = False

    def _take(
        self, listening: ssl.SSLContext, calling: ssl.SSLContext, certificate: dict[str, Any]
    ) -> None:
        self._current, self._calling = listening, calling
        self.names = names_of(certificate)
        self.expires_at_s = _end_of(certificate)
        life_s = self.expires_at_s - ssl.cert_time_to_seconds(certificate["notBefore"])
        self._soon_s = self.expires_at_s - min(SOON_S, life_s / _SOON_PART)
        self._warned_at_s = 0.0

    def _hand_over(self, handshake: Any, name: str | None, context: ssl.SSLContext) -> None:
        self.refresh()
        handshake.context = self._current


def names_of(certificate: dict[str, Any]) -> frozenset[str]:
    """Return the DNS names of a certificate, as `getpeercert` returns it."""
    found: tuple[tuple[str, str], ...] = certificate.get("subjectAltName", ())
    return frozenset(name for kind, name in found if kind == "DNS")


def is_out_of_date(error: Exception) -> bool:
    """Whether a handshake has failed for the dates in the other's certificate."""
    return isinstance(error, ssl.SSLCertVerificationError) and error.verify_code in _OUT_OF_DATE


def reason_of(error: Exception) -> str:
    """Return the word by which a failed handshake is counted; there is no hello to answer yet."""
    return "expired" if is_out_of_date(error) else "no TLS"


def _end_of(certificate: dict[str, Any]) -> float:
    return float(ssl.cert_time_to_seconds(certificate["notAfter"]))


def _seen(files: TlsFiles) -> list[tuple[int, ...] | None]:
    """Return what changes with the files, or with where links to them lead."""
    found: list[tuple[int, ...] | None] = []
    for path in (files.authority, files.certificate, files.key):
        try:
            now = path.stat()
        except OSError:
            found.append(None)
        else:
            found.append((now.st_ino, now.st_size, now.st_mtime_ns))
    return found


def _load(files: TlsFiles) -> tuple[ssl.SSLContext, ssl.SSLContext, dict[str, Any]]:
    listening = _context(ssl.PROTOCOL_TLS_SERVER, files)
    calling = _context(ssl.PROTOCOL_TLS_CLIENT, files)
    try:
        certificate = _shake_hands(listening, calling)
    except ssl.SSLCertVerificationError as error:
        advice = _advice(files, error)
        raise TlsRefused(f"{files.certificate}: {error.verify_message}. {advice}") from None
    except ssl.SSLError as error:
        raise TlsRefused(f"{files.certificate}: {error.reason or error}") from None
    if not names_of(certificate):
        raise TlsRefused(
            f"{files.certificate} has no DNS name as subjectAltName: replicas are known by"
            " <replica>.<cluster>.fusee.internal"
        )
    return listening, calling, certificate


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
    context.check_hostname = False  # The hello looks at the names; addresses are nobody's name.
    context.verify_mode = ssl.CERT_REQUIRED
    # Trust the authority even if it is an intermediate, as Vault and cert-manager may hand out.
    # Otherwise OpenSSL demands its root, and with the root it trusts every other intermediate too.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    if side == ssl.PROTOCOL_TLS_SERVER:
        context.num_tickets = 0  # Who resumes by a ticket shows no certificate (L-7).
    for path in (files.authority, files.certificate, files.key):
        try:
            with path.open("rb"):
                pass
        except OSError as error:
            raise TlsRefused(f"{path}: {error.strerror}") from None
    try:
        context.load_verify_locations(files.authority)
    except ssl.SSLError as error:
        raise TlsRefused(f"{files.authority} is no PEM certificate: {error.reason}") from None
    try:
        context.load_cert_chain(files.certificate, files.key, password=_no_password)
    except ssl.SSLError as error:
        what = "do not belong together" if error.reason == "KEY_VALUES_MISMATCH" else "are no PEM"
        raise TlsRefused(f"{files.certificate} and {files.key} {what}: {error.reason}") from None
    except ValueError:
        raise TlsRefused(f"{files.key} is encrypted; nobody is there to type a password") from None
    return context


def _no_password() -> str:
    raise ValueError


def _shake_hands(listening: ssl.SSLContext, calling: ssl.SSLContext) -> dict[str, Any]:
    """Let both contexts talk to each other in memory; return the certificate as others see it."""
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
    certificate: dict[str, Any] = server.getpeercert() or {}
    return certificate
