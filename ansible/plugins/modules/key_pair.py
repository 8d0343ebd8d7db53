"""Manage a replica's private key and certificate on its host."""

from __future__ import annotations

import socket
import ssl
import tempfile
from pathlib import Path

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.files import write_atomically
from ..module_utils.service import TLS_DIR, is_running

DOCUMENTATION = """
module: key_pair
short_description: Manage a replica's private key and certificate
description:
  - V(requested) generates the next key, which never leaves the host, and returns C(request).
  - V(installed) installs O(certificate) with O(key), or with the generated key.
  - V(served) fails unless a running replica presents the installed certificate at O(endpoint).
author: The Fusee project
options:
  state:
    description: The step to perform.
    type: str
    choices: [requested, installed, served]
    required: true
  name: {description: The name of the replica., type: str, required: true}
  group: {description: The Unix group that may read the key., type: str}
  certificate: {description: A PEM certificate or chain., type: str}
  key: {description: A PEM private key., type: str}
  endpoint: {description: The replica's address and peer port., type: str}
"""

EXAMPLES = """
- name: Generate a key and a certificate request
  fusee.cluster.key_pair:
    state: requested
    name: a
"""

NEXT_KEY = TLS_DIR / ".next.key"


def request(module: AnsibleModule) -> str:
    """Generate the next key and return a certificate request for it."""
    key = ["openssl", "genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256"]
    write_atomically(NEXT_KEY, module.run_command(key, check_rc=True)[1], 0o600)
    command = ["openssl", "req", "-new", "-key", str(NEXT_KEY), "-subj", "/CN=replica"]
    return module.run_command(command, check_rc=True)[1]


def install(module: AnsibleModule, certificate_file: Path, key_file: Path) -> None:
    """Replace both files. Between the two writes, a replica keeps the pair that it has loaded."""
    certificate, key = module.params["certificate"], module.params["key"] or NEXT_KEY.read_text()
    with tempfile.NamedTemporaryFile("w", dir=TLS_DIR, prefix=".") as pair:
        pair.write(f"{certificate}\n{key}\n")
        pair.flush()
        try:
            ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(pair.name, password="")
        except ssl.SSLError:
            module.fail_json(
                msg=f"{key_file.name} is encrypted or does not belong to {certificate_file.name}."
                " Supply a matching pair. The installed pair is unchanged."
            )
    write_atomically(key_file, key.strip() + "\n", 0o640, module.params["group"])
    write_atomically(certificate_file, certificate.strip() + "\n", 0o644)
    NEXT_KEY.unlink(missing_ok=True)


def check_served(module: AnsibleModule, certificate_file: Path, key_file: Path) -> None:
    """Connect to the replica, which makes it load renewed files, and compare its certificate."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # ca.pem may hold an intermediate.
    context.load_verify_locations(TLS_DIR / "ca.pem")
    context.load_cert_chain(certificate_file, key_file)
    host, _, port = module.params["endpoint"].rpartition(":")
    advice = "The old authority is still trusted. See `journalctl -u fusee`, then run this again."
    try:
        plain = socket.create_connection((host.strip("[]"), int(port)), timeout=10)
        with plain, context.wrap_socket(plain) as connection:
            served = ssl.DER_cert_to_PEM_cert(connection.getpeercert(binary_form=True))
    except OSError as error:
        module.fail_json(msg=f"The replica refuses its new certificate: {error}. {advice}")
    if "".join(served.split()) not in "".join(certificate_file.read_text().split()):
        module.fail_json(msg=f"The replica still presents its old certificate. {advice}")


def main() -> None:
    """Run the module."""
    states = ["requested", "installed", "served"]
    module = AnsibleModule(
        {
            "state": {"type": "str", "choices": states, "required": True},
            "name": {"type": "str", "required": True},
            "group": {"type": "str"},
            "certificate": {"type": "str"},
            "key": {"type": "str", "no_log": True},
            "endpoint": {"type": "str"},
        },
        required_if=[
            ("state", "installed", ("certificate", "group")),
            ("state", "served", ("endpoint",)),
        ],
    )
    state, name = module.params["state"], module.params["name"]
    files = TLS_DIR / f"{name}.pem", TLS_DIR / f"{name}.key"
    if state == "requested":
        module.exit_json(changed=True, request=request(module))
    if state == "installed":
        install(module, *files)
    elif is_running(module):
        check_served(module, *files)
    module.exit_json(changed=state == "installed")


if __name__ == "__main__":
    main()
