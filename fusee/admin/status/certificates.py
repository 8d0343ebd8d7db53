"""Report certificates that expire soon, have expired or were rejected (AD-23). Does no I/O.

Connections that are open outlive their certificates. A group may therefore go on committing while
the command can reach none of its quorum, and nothing is lost that a recovery could bring back.
"""

from __future__ import annotations

from datetime import UTC, datetime
from typing import TYPE_CHECKING

from fusee.admin.status.group_view import Reason, ReasonCode

if TYPE_CHECKING:
    from collections.abc import Iterator

    from fusee.base.certificate_expiry import CertificateExpiry


def certificate_problems(expiry: CertificateExpiry | None, replica: str | None) -> Iterator[Reason]:
    """Yield the problems of a chain. Without `replica`, it is the one that workers are shown."""
    if expiry is None:
        return
    which = f"certificate of {replica or 'the server'}"
    if expiry.is_due:
        first = f"issuer {expiry.issuer_name!r} of the {which}" if expiry.issuer_name else which
        at = datetime.fromtimestamp(expiry.expires_at_s, UTC).strftime("%Y-%m-%d %H:%M:%SZ")
        if expiry.has_expired:
            yield Reason(ReasonCode.CERTIFICATE_EXPIRED, f"{first} expired {at}", replica)
        else:
            yield Reason(ReasonCode.CERTIFICATE_EXPIRING, f"{first} expires {at}", replica)
    if expiry.rejection:
        text = f"renewed {which} rejected ({expiry.rejection})"
        yield Reason(ReasonCode.CERTIFICATE_REJECTED, text, replica)
