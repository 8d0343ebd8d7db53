"""Report certificates that expire soon, have expired or were rejected (AD-23). Does no I/O.

Connections that are open outlive their certificates. A group may therefore go on committing while
the command can reach none of its quorum, and nothing is lost that a recovery could bring back.
"""

from collections.abc import Iterator, Sequence
from datetime import UTC, datetime

from fusee.admin.status.group_view import Reason, ReasonCode
lazy from fusee.base.certificate_expiry import CertificateExpiry
lazy from fusee.base.worker_report import SessionCertificate

_NAMES_SHOWN = 3


def certificate_problems(expiry: CertificateExpiry | None, replica: str | None) -> Iterator[Reason]:
    """Yield the problems of a chain. Without `replica`, it is the one that workers are shown."""
    if expiry is None:
        return
    which = f"certificate of {replica or 'the server'}"
    if expiry.is_due:
        is_over = expiry.has_expired
        code = ReasonCode.CERTIFICATE_EXPIRED if is_over else ReasonCode.CERTIFICATE_EXPIRING
        yield Reason(code, _expiry_text(expiry, which), replica)
    if expiry.rejection:
        text = f"renewed {which} rejected ({expiry.rejection})"
        yield Reason(ReasonCode.CERTIFICATE_REJECTED, text, replica)


def session_certificate_problems(found: Sequence[SessionCertificate]) -> Iterator[Reason]:
    """Yield one problem of each kind for a server's workers and clients (SV-22)."""
    expired = [one for one in found if one.expiry.has_expired]
    valid = [one for one in found if not one.expiry.has_expired]
    if expired:
        text = _expiry_text(expired[0].expiry, f"certificate of {_sessions_text(expired)}")
        yield Reason(ReasonCode.CERTIFICATE_EXPIRED, text)
    if due := [one for one in valid if one.expiry.is_due]:
        text = _expiry_text(due[0].expiry, f"certificate of {_sessions_text(due)}")
        yield Reason(ReasonCode.CERTIFICATE_EXPIRING, text)
    if rejected := [one for one in found if one.expiry.rejection]:
        which, cause = _sessions_text(rejected), rejected[0].expiry.rejection
        text = f"renewed certificate of {which} rejected ({cause})"
        yield Reason(ReasonCode.CERTIFICATE_REJECTED, text)
    if refused := [one for one in valid if one.refusal]:
        text = f"{_sessions_text(refused)} could not connect again ({refused[0].refusal})"
        yield Reason(ReasonCode.CERTIFICATE_UNTRUSTED, text)


def web_certificate_problems(expiry: CertificateExpiry | None) -> Iterator[Reason]:
    """Yield the problem of the chain that the web port presents, if it has one."""
    if expiry is not None and expiry.is_due:
        text = _expiry_text(expiry, "certificate of the web port")
        yield Reason(ReasonCode.WEB_CERTIFICATE_EXPIRING, text)


def stopped_replica_problem(name: str, expired_at_s: float) -> Reason:
    """Describe a replica that does not answer, and that cannot start with its last certificate."""
    text = f"{name} unreachable, and its certificate expired {_time_text(expired_at_s)}"
    return Reason(ReasonCode.CERTIFICATE_EXPIRED, text, name, renew_and_start([name]))


def renew_and_start(names: Sequence[str]) -> str:
    """Return the remedy for such replicas."""
    return "\n".join(
        f"{name} cannot start with an expired certificate or issuer, but loses no data. Replace"
        f" the files, and start {name} on its directory. To check the files on its host: fusee"
        " config check"
        for name in names
    )


def _sessions_text(found: Sequence[SessionCertificate]) -> str:
    names = [f"{'worker' if one.is_worker else 'client'} {one.name}" for one in found]
    more = f" and {len(names) - _NAMES_SHOWN:,} more" if len(names) > _NAMES_SHOWN else ""
    return ", ".join(names[:_NAMES_SHOWN]) + more


def _expiry_text(expiry: CertificateExpiry, which: str) -> str:
    if expiry.issuer_name:
        which = f"issuer {expiry.issuer_name!r} of the {which}"
    verb = "expired" if expiry.has_expired else "expires"
    return f"{which} {verb} {_time_text(expiry.expires_at_s)}"


def _time_text(at_s: float) -> str:
    return datetime.fromtimestamp(at_s, UTC).strftime("%Y-%m-%d %H:%M:%SZ")
