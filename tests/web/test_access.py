"""Who may use the web applications: addresses, tokens, certificates, proxies, hosts and origins."""

from __future__ import annotations

import base64
import socket
import ssl

import pytest

from fusee import ConfigError, Engine, WebConfig
from fusee.io.net.dev_certificates import Authority
from fusee.web.access import AccessPolicy
from fusee.web.identity import AccessDenied
from tests.support.web import Client, served_api

TOKEN = "0123456789abcdef0123"


@pytest.fixture(scope="module")
def api():
    with served_api(web=WebConfig(hosts=["Fusee.Example"])) as client:
        yield client


@pytest.mark.parametrize(
    ("headers", "status"),
    [
        ({"Host": "localhost:1"}, 200),
        ({"Host": "[::1]:1"}, 200),
        ({"Host": "fusee.example."}, 200),
        ({"Host": "other.example"}, 421),
        ({"Host": "[:"}, 421),
        ({"Host": "localhost:1", "Origin": "http://localhost:1"}, 200),
        ({"Origin": "https://fusee.example"}, 200),
        ({"Host": "localhost:1", "Origin": "http://localhost:2"}, 403),
        ({"Origin": "http://127.0.0.1"}, 403),
        ({"Origin": "https://other.example"}, 403),
        ({"Origin": "null"}, 403),
        ({"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "no-cors"}, 403),
        ({"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "navigate"}, 200),
        ({"X-Forwarded-For": "192.0.2.1"}, 200),
    ],
    ids=str,
)
def test_requests_of_other_sites_are_refused(api, headers, status):
    reply = api.get("/runs", **headers)

    assert reply.status == status
    assert "default-src 'none'" in reply.headers["Content-Security-Policy"]


def test_a_form_of_another_site_starts_nothing(api):
    headers = {"Sec-Fetch-Site": "same-site", "Sec-Fetch-Mode": "navigate"}

    assert api.start_cart(**headers).status == 403
    assert api.get("/runs").json["runs"] == []


def test_a_token_is_accepted_as_a_bearer_token_or_a_password(tmp_path):
    (tmp_path / "tokens").write_text(f"# old\r\n{'o' * 16}\r\n\r\n {TOKEN} \r\n", "utf-8-sig")
    password = base64.b64encode(f"anyone:{TOKEN}".encode()).decode()

    with served_api(web=WebConfig(token_file=tmp_path / "tokens")) as api:
        for given in (f"bearer {TOKEN}", f"Bearer {'o' * 16}", f"Basic {password}"):
            assert api.get("/runs", Authorization=given).status == 200
        for given in ("", "Bearer", f"Bearer {TOKEN}x", "Bearer # old", "Basic ä", TOKEN):
            assert api.get("/runs", Authorization=given).status == 401
        assert api.get("/openapi.json").headers["WWW-Authenticate"].startswith("Basic")


def test_only_a_certificate_of_the_authority_is_accepted(tmp_path):
    def context(files):
        tls = ssl.create_default_context(cafile=tmp_path / "ca.pem")
        tls.check_hostname = False
        if files:
            tls.load_cert_chain(*files)
        return tls

    authority = Authority.at(tmp_path, "shop")
    authority.issue(tmp_path, "server")
    authority.issue(tmp_path, "operator")
    Authority("other").issue(tmp_path, "stranger")
    web = WebConfig(
        cert_file=tmp_path / "server.pem",
        key_file=tmp_path / "server.key",
        client_ca_file=tmp_path / "ca.pem",
    )

    with served_api(web=web) as plain:
        known = context((tmp_path / "operator.pem", tmp_path / "operator.key"))
        assert Client(plain.port, tls=known).get("/runs").status == 200
        for files in (None, (tmp_path / "stranger.pem", tmp_path / "stranger.key")):
            with pytest.raises((ssl.SSLError, ConnectionError)):
                Client(plain.port, tls=context(files)).get("/runs")


PROXY = WebConfig(proxy_header="X-User", trusted_proxies=["10.0.0.0/24"])


@pytest.mark.parametrize(
    ("config", "is_mounted", "client", "headers", "is_accepted"),
    [
        (WebConfig(), True, "::ffff:127.0.0.1", {}, False),
        (WebConfig(), True, "10.0.0.5", {}, False),
        (WebConfig(), True, None, {}, False),
        (WebConfig(trust_application=True), True, "10.0.0.5", {}, True),
        (WebConfig(trust_application=True), False, "10.0.0.5", {}, False),
        (WebConfig(client_ca_file="ca.pem"), True, "10.0.0.5", {}, False),
        (PROXY, False, "10.0.0.5", {"x-user": "operator"}, True),
        (PROXY, False, "10.0.0.5", {"x-user": " "}, False),
        (PROXY, False, "10.0.1.5", {"x-user": "operator"}, False),
        (PROXY, False, "127.0.0.1", {}, False),
    ],
)
def test_a_client_needs_authentication(config, is_mounted, client, headers, is_accepted):
    policy = AccessPolicy(config, is_mounted=is_mounted)
    try:
        policy.authenticate(client, headers)
    except AccessDenied:
        assert not is_accepted
    else:
        assert is_accepted


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"api": "0.0.0.0"}, "no authentication is configured; set web.token_file"),
        ({"api": "0.0.0.0", "web": WebConfig(trust_application=True)}, "no authentication"),
        ({"api": True, "web": WebConfig(token_file="missing")}, "cannot read web.token_file"),
        ({"api": True, "web": WebConfig(token_file="short")}, "at least 16 characters"),
        ({"api": True, "web": WebConfig(proxy_header="X-User")}, "give both"),
        ({"api": True, "web": WebConfig(client_ca_file="short")}, "need both"),
        ({"api": True, "web": WebConfig(cert_file="short", key_file="short")}, "use PEM files"),
    ],
)
def test_unsafe_settings_are_refused_at_once(tmp_path, monkeypatch, settings, message):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "short").write_text("secret")

    with pytest.raises(ConfigError, match=message), Engine.open("data", workflows=[], **settings):
        pass

    assert not (tmp_path / "data").exists()


def test_a_port_is_held_while_the_engine_is_open_and_no_longer():
    with served_api() as api:
        taken = Engine.open(":memory:", workflows=[], api=f"127.0.0.1:{api.port}")
        with pytest.raises(OSError, match=r"cannot serve HTTP at 127\.0\.0\.1"), taken:
            pass

    socket.create_server(("127.0.0.1", api.port)).close()


SAME_ORIGIN = {"sec-fetch-site": "same-origin"}


@pytest.mark.parametrize("host", ["shop.example", "127.0.0.1:7118"])
@pytest.mark.parametrize(
    ("configured", "origin", "headers", "is_accepted"),
    [
        ("shop.example:8443", "https://shop.example:8443", {}, True),
        ("https://Shop.example:8443/fusee", "https://shop.example:8443", {}, True),
        ("https://shop.example:443", "https://shop.example", {}, True),
        ("shop.example", "https://shop.example:8443", SAME_ORIGIN, True),
        ("shop.example", "https://shop.example:8443", {}, False),
        ("shop.example:8443", "https://shop.example:9443", {}, False),
        ("shop.example", "https://other.example", SAME_ORIGIN, False),
        ("shop.example", "null", SAME_ORIGIN, False),
    ],
)
def test_an_origin_may_have_the_port_of_a_proxy(host, configured, origin, headers, is_accepted):
    policy = AccessPolicy(WebConfig(hosts=[configured]), is_mounted=False)
    try:
        policy.check_site("POST", {"host": host, "origin": origin, **headers})
    except AccessDenied:
        assert not is_accepted
    else:
        assert is_accepted


@pytest.mark.parametrize("root", ["/fusee", "/api", "/a%20b/c"])
def test_the_path_of_the_public_url_is_optional_in_a_request(root):
    with served_api(public_url=f"https://shop.example{root}/") as api:
        api.start_cart("a/b")
        for client in (api, Client(api.port, f"{root}/api/v1")):
            assert client.get("/runs/a%2Fb").json["id"] == "a/b"
            assert client.get("/openapi.json").json["servers"] == [{"url": f"{root}/api/v1"}]
