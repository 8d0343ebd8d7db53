"""Tells the bundle's libraries where CA certificates are, and how to look up names.

The bundle's Python runs this module at each start.
"""

import os
import sys

# The machine's come first, because they include its private authorities and get its updates.
_CERTIFICATES = (
    "/etc/ssl/certs/ca-certificates.crt",  # Debian, Ubuntu, Arch, Alpine
    "/etc/pki/tls/certs/ca-bundle.crt",  # RHEL, Amazon Linux
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",  # Fedora
    "/etc/ssl/ca-bundle.pem",  # SUSE
    os.path.join(sys.prefix, "share", "cacert.pem"),
)
_NAME_SERVICES = {b"hosts": b"files dns", b"passwd": b"files", b"group": b"files"}

if not os.environ.get("SSL_CERT_FILE") and not os.environ.get("SSL_CERT_DIR"):
    for _path in _CERTIFICATES:
        if os.access(_path, os.R_OK):
            os.environ["SSL_CERT_FILE"] = _path
            break

# The bundle's own glibc ignores /etc/nsswitch.conf, as musl does. That file may name modules
# that are absent, or that belong to another C library.
if os.readlink("/proc/self/exe") == os.path.join(sys.prefix, "libexec", "ld.so"):
    import ctypes

    for _database, _sources in _NAME_SERVICES.items():
        ctypes.CDLL(None)["__nss_configure_lookup"](_database, _sources)
