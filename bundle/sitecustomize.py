"""Tells OpenSSL and the object store's client where the CA certificates are.

The bundle's Python runs this module at each start. The machine's certificates come first, because
they include its private authorities and get its updates.
"""

import os
import sys

_CERTIFICATES = (
    "/etc/ssl/certs/ca-certificates.crt",  # Debian, Ubuntu, Arch
    "/etc/pki/tls/certs/ca-bundle.crt",  # RHEL, Amazon Linux
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",  # Fedora
    "/etc/ssl/ca-bundle.pem",  # SUSE
    os.path.join(sys.prefix, "share", "cacert.pem"),
)

if not os.environ.get("SSL_CERT_FILE") and not os.environ.get("SSL_CERT_DIR"):
    for _path in _CERTIFICATES:
        if os.access(_path, os.R_OK):
            os.environ["SSL_CERT_FILE"] = _path
            break
