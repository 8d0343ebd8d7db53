"""Report certificates that expire soon or have expired (AD-23). Does no I/O.

Connections that are open outlive their certificates. A group may therefore go on committing while
the command can reach none of its quorum, and nothing is lost that a recovery could bring back.
"""

from __future__ import annotations

from datetime import UTC, datetime
from typing import TYPE_CHECKING

from fusee.admin.status.group_view import Reason, ReasonCode

if TYPE_CHECKING:
    from fusee.base.certificate_expiry import CertificateExpiry


def code_of(expiry: CertificateExpiry | None) -> ReasonCode | None:
    """Return the problem of a chain of certificates, if it has one."""
    if expiry is None or not expiry.is_due:
        return None
    return ReasonCode.CERTIFICATE_EXPIRED if expiry.has_expired else ReasonCode.CERTIFICATE_EXPIRING


def certificate_problem(expiry: CertificateExpiry | None, replica: str | None) -> Reason | None:
    """Describe that problem. Without `replica`, the chain is the one that workers are shown."""
    if expiry is None or (code := code_of(expiry)) is None:
        return None
    which = f"certificate of {replica or 'the server'}"
    if expiry.issuer_name:
        which = f"issuer {expiry.issuer_name!r} of the {which}"
    at = datetime.fromtimestamp(expiry.expires_at_s, UTC).strftime("%Y-%m-%d %H:%M:%SZ")
    return Reason(code, f"{which} {'expired' if expiry.has_expired else 'expires'} {at}", replica)
