"""When the certificates that a process presents stop being valid (AD-23)."""

import msgspec


class CertificateExpiry(msgspec.Struct, frozen=True):
    """The certificate that expires first in a chain, judged by the clock of its process."""

    issuer_name: str
    """The common name of that certificate if it is an authority or an intermediate, else ""."""
    expires_at_s: float
    """Unix time."""
    is_due: bool
    """Whether it has expired, or will so soon that it should have been renewed."""
    has_expired: bool
    rejection: str = ""
    """Why the files that are now on disk are unusable, if they are. The next start would fail."""


class PortCertificates(msgspec.Struct, frozen=True, omit_defaults=True):
    """The certificates that a process has besides that of its replica."""

    web: CertificateExpiry | None = None
    server: CertificateExpiry | None = None
    """The one that a server shows its workers."""
