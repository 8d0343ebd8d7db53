"""The bundle finds hosts by their names, and checks their certificates, with and without glibc."""

import ssl
import subprocess

import pytest

from tests.archive.stand_in import serving
from tests.bundle.command_checks import (
    HandlerWithFolders,
    back_up_and_restore,
    complete_a_run,
    dummy_credentials,
    greet,
)
from tests.bundle.private_network import ADDRESS, private_network

pytestmark = pytest.mark.real


@pytest.fixture
def network(new_machine, tmp_path):
    with private_network() as network:
        network.names.addresses |= {"store.shop.test": ADDRESS, "both.test": "127.0.0.2"}
        yield network


def connect(machine, network):
    machine.network = network.enter
    (machine.etc / "resolv.conf").write_text(f"nameserver {ADDRESS}\nsearch other.test shop.test\n")
    (machine.etc / "hosts").write_text("127.0.0.3 both.test\n127.0.0.4 listed\n")


def look_up(machine, *names):
    code = f"""
import socket
for name in {names}:
    try:
        print(socket.getaddrinfo(name, 80, socket.AF_INET)[0][4][0])
    except socket.gaierror:
        print("unknown")
"""
    return machine.python(code).split()


@pytest.mark.parametrize(
    "switch",
    [None, "hosts: files dns", "hosts: mdns4_minimal [UNAVAIL=return] resolve"],
    ids=["no nsswitch.conf", "Alpine's", "absent modules"],
)
def test_without_glibc_names_come_from_the_hosts_file_and_then_from_dns(machine, network, switch):
    connect(machine, network)
    if switch:
        (machine.etc / "nsswitch.conf").write_text(f"{switch}\n")

    found = look_up(machine, "store", "listed", "both.test", "absent")

    assert found == [ADDRESS, "127.0.0.4", "127.0.0.3", "unknown"]
    assert network.names.asked[:2] == ["store.other.test", "store.shop.test"]


def test_with_glibc_the_machines_name_services_decide(new_machine, root_with_glibc, network):
    connect(machine := new_machine(root_with_glibc), network)
    (machine.etc / "nsswitch.conf").write_text("hosts: dns files\n")

    assert look_up(machine, "both.test", "listed") == ["127.0.0.2", "127.0.0.4"]


@pytest.fixture
def store(network, tmp_path):
    """A server at https://store that records each request. Its authority is /data/ca.pem."""

    def issue(name, *options):
        key = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes")
        files = ("-subj", f"/CN={name}", "-keyout", f"{name}.key", "-out", f"{name}.pem")
        command = ["openssl", "req", "-x509", *key, *files, *options]
        subprocess.run(command, cwd=tmp_path, capture_output=True, check=True)

    issue("ca", "-addext", "keyUsage=keyCertSign")
    issue(
        *("store", "-CA", "ca.pem", "-CAkey", "ca.key"),
        *("-addext", "subjectAltName=DNS:store", "-addext", "basicConstraints=CA:FALSE"),
    )
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "store.pem", tmp_path / "store.key")
    with serving() as server, network.serving_https(server, context):
        server.RequestHandlerClass = HandlerWithFolders
        yield server


def trust_the_authority(machine):
    (folder := machine.etc / "ssl/certs").mkdir(parents=True)
    (folder / "ca-certificates.crt").write_bytes((machine.data / "ca.pem").read_bytes())


def test_tls_needs_a_trusted_authority_and_the_right_name(machine, network, store):
    connect(machine, network)
    code = """
import socket, ssl
try:
    with socket.create_connection(("{0}", 443)) as plain:
        ssl.create_default_context().wrap_socket(plain, server_hostname="{0}").close()
    print("accepted")
except ssl.SSLCertVerificationError as error:
    print(error.verify_message)
"""
    assert machine.python(code.format("store")) == "unable to get local issuer certificate"

    trust_the_authority(machine)

    assert machine.python(code.format("store")) == "accepted"
    assert "Hostname mismatch" in machine.python(code.format("store.shop.test"))


def test_a_backup_reaches_a_named_store_over_tls(any_machine, network, store):
    connect(any_machine, network)
    trust_the_authority(any_machine)
    any_machine.variables = dummy_credentials("https://store")

    back_up_and_restore(any_machine, url="s3://bucket/shop", endpoint="https://store", region="a")

    assert store.objects


def test_traces_reach_a_named_collector_over_tls(machine, network, store):
    connect(machine, network)
    machine.variables["OTEL_EXPORTER_OTLP_ENDPOINT"] = "https://store"
    machine.variables["OTEL_EXPORTER_OTLP_CERTIFICATE"] = "/data/ca.pem"

    host = machine.host([greet], dir="engine")
    complete_a_run(host)

    assert host.close() == 0
    assert "/v1/traces" in {request.path for request in store.requests}
