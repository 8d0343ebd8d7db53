"""The web server uses renewed TLS files without a restart."""

from __future__ import annotations

import socket
import ssl

import pytest

from fusee import WebConfig
from fusee.io.net.dev_certificates import Authority
from tests.support.web import served_api
from tests.support.web_token import header_line


def test_a_renewal_applies_once_its_certificate_and_its_key_are_there(tmp_path, caplog):
    authority = Authority.at(tmp_path, "shop")
    files, renewed = authority.issue(tmp_path, "server"), authority.issue(tmp_path, "renewed")
    old, new = files.certificate.read_text(), renewed.certificate.read_text()

    with served_api(web=WebConfig(cert_file=files.certificate, key_file=files.key)) as api:
        address = "127.0.0.1", api.port
        renewed.certificate.replace(files.certificate)
        assert [ssl.get_server_certificate(address) for _ in range(2)] == [old, old]
        renewed.key.replace(files.key)
        assert ssl.get_server_certificate(address) == new

    assert caplog.text.count("the web server keeps its old certificate") == 1


def test_a_client_of_a_removed_authority_cannot_resume_its_session(tmp_path):
    files = Authority.at(tmp_path, "shop").issue(tmp_path, "server")
    web = WebConfig(cert_file=files.certificate, key_file=files.key, client_ca_file=files.authority)
    tls = ssl.create_default_context(cafile=files.authority)
    tls.check_hostname = False
    tls.load_cert_chain(files.certificate, files.key)
    (tmp_path / "other").mkdir()
    Authority.at(tmp_path / "other", "other")

    def get(session):
        plain = socket.create_connection(("127.0.0.1", api.port), 60)
        with tls.wrap_socket(plain, session=session) as client:
            client.sendall(
                f"GET /api/v1/runs HTTP/1.1\r\nHost: localhost\r\n{header_line()}\r\n".encode()
            )
            if client.recv(12) != b"HTTP/1.1 200":
                raise ConnectionAbortedError
            return client.session

    with served_api(web=web) as api:
        session = get(get(None))
        (tmp_path / "other/ca.pem").replace(files.authority)

        with pytest.raises((ssl.SSLError, ConnectionError)):
            get(session)
