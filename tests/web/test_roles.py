"""A client's roles decide which routes and actions it may use, and its name is recorded."""

from __future__ import annotations

import ssl

import pytest

from fusee import WebConfig
from fusee.io.net.dev_certificates import Authority
from fusee.runtime.config_loader import load_config
from fusee.web.access import AccessPolicy
from fusee.web.api.routes import ROUTES
from fusee.web.identity import ALL_ROLES, Role
from tests.support.web import TEA, Client, served_api

SECRET = "0123456789abcdef"


def bearer(name):
    return {"Authorization": f"Bearer {SECRET}{name}"}


@pytest.fixture(scope="module")
def api(tmp_path_factory):
    tokens = tmp_path_factory.mktemp("roles") / "tokens"
    lines = [f"name={role}-only roles={role} token={SECRET}{role}" for role in Role]
    lines += [
        f"name=not-{role} roles={','.join(ALL_ROLES - {role})} token={SECRET}not-{role}"
        for role in Role
    ]
    tokens.write_text("\n".join([f"{SECRET}old", "[named]", *lines]))
    with served_api(web=WebConfig(token_file=tokens)) as client:
        yield client


def actors(api, workflow_id, **headers):
    events = api.get(f"/runs/{workflow_id}", **headers).json["control_events"]
    return [(event["action"], event["by"], event["reason"]) for event in events]


def test_each_route_needs_its_role_and_no_other(api):
    for route in (one for one in ROUTES if one.role is not None):
        path = route.path.format_map(dict.fromkeys(route.variables, "none")) + "?x=1"

        refused = api.send(route.method, path, **bearer(f"not-{route.role}"))

        assert refused.error == (403, "AccessDenied"), route
        assert f"needs the role '{route.role}'" in refused.json["error"]["message"]
        for name in (route.role, "old"):  # They get as far as the unknown parameter.
            assert api.send(route.method, path, **bearer(name)).status == 400, route


def test_a_caller_that_may_not_read_starts_no_run_whose_result_it_asks_for(api):
    start = {"id": "unread", "workflow": "cart", "input": {"first": TEA}}

    refused = api.post("/runs?wait_for_result=true", start, **bearer("call"))

    assert refused.error == (403, "AccessDenied")
    assert api.get("/runs/unread", **bearer("read")).status == 404


def test_only_reading_routes_have_the_role_read():
    changing = {route.handler.__name__ for route in ROUTES if route.method != "GET"}
    readable = {route.handler.__name__ for route in ROUTES if route.role is Role.READ}

    assert changing & readable == {"query_run"}


def test_a_caller_cannot_operate_through_a_start_or_an_update(api):
    api.start_cart("kept", **bearer("call"))
    api.send("PUT", "/schedules/s", b'{"when": [], "workflow": "approval"}', **bearer("operate"))
    start = {"id": "kept", "workflow": "cart", "input": {"first": TEA}}
    deleting = {
        "id": "fusee:schedule:s",
        "on_conflict": "use_existing",
        "update": {"name": "delete"},
    }

    for path, body in (
        ("/runs", {**start, "on_conflict": "terminate_existing"}),
        ("/runs", {**start, **deleting}),
        ("/runs/fusee:schedule:s/updates/delete", None),
        ("/runs/fusee:schedule:s/updates/delete/start", None),
    ):
        assert api.post(path, body, **bearer("call")).status == 403

    assert api.get("/runs/fusee:schedule:s", **bearer("read")).json["status"] == "running"
    assert api.get("/runs/kept", **bearer("read")).json["ordinal"] == 1


def test_an_action_is_recorded_with_the_name_of_its_token(api):
    api.start_cart("named", **bearer("call"))

    api.post("/runs/named/pause", {"reason": "INC-1"}, **bearer("operate"))
    api.post("/runs/named/signals/other", 1, **bearer("call"))
    api.post("/runs/named/resume", **bearer("old"))

    expected = [("pause", "operate-only", "INC-1"), ("resume", "token on line 1", "")]
    assert actors(api, "named", **bearer("read")) == expected


def test_a_certificate_has_the_roles_of_its_name(tmp_path):
    def client(name):
        tls = ssl.create_default_context(cafile=tmp_path / "ca.pem")
        tls.check_hostname = False
        tls.load_cert_chain(tmp_path / f"{name}.pem", tmp_path / f"{name}.key")
        return Client(plain.port, tls=tls)

    authority = Authority.at(tmp_path, "shop")
    for name in ("server", "anna", "other"):
        authority.issue(tmp_path, name)
    web = WebConfig(
        cert_file=tmp_path / "server.pem",
        key_file=tmp_path / "server.key",
        client_ca_file=tmp_path / "ca.pem",
        roles={"anna": ["call", "operate"], "*": ["read"]},
    )

    with served_api(web=web) as plain:
        client("anna").start_cart()

        assert client("other").post("/runs/cart-1/pause").status == 403
        assert client("anna").post("/runs/cart-1/pause").status == 200
        assert client("anna").get("/runs").status == 403
        assert actors(client("other"), "cart-1") == [("pause", "anna", "")]


@pytest.mark.parametrize(
    ("user", "roles", "name", "expected"),
    [
        ("anna", None, "anna", ALL_ROLES),
        ("Anna@Shop.example", {"anna@shop.example": ["Read"]}, "Anna@Shop.example", {Role.READ}),
        ("ben", {"anna": ["read"]}, "ben", set()),
        ("ben", {"ben": [], "*": ["read"]}, "ben", set()),
        ("Zoë".encode().decode("latin-1"), {"zoë": ["call"]}, "Zoë", {Role.CALL}),
        ("ä" * 300, None, "ä" * 128, ALL_ROLES),
    ],
)
def test_the_user_of_a_proxy_has_the_roles_of_the_table(user, roles, name, expected):
    web = WebConfig(proxy_header="X-User", trusted_proxies=["127.0.0.1"], roles=roles)

    identity = AccessPolicy(web, is_mounted=False).authenticate("127.0.0.1", {"x-user": user})

    assert identity == (name, expected)


def test_a_table_limits_named_tokens_and_leaves_old_ones_their_access(tmp_path):
    (tmp_path / "tokens").write_text(f"{SECRET}old\n[named]\nname=anna token={SECRET}anna\n")
    web = WebConfig(token_file=tmp_path / "tokens", roles={"*": ["read"]})
    policy = AccessPolicy(web, is_mounted=False)

    old, anna = (
        policy.authenticate(None, {"authorization": f"Bearer {SECRET}{name}"})
        for name in ("old", "anna")
    )

    assert (old.roles, anna.roles) == (ALL_ROLES, {Role.READ})


@pytest.mark.parametrize(
    "text",
    [
        '[web.roles]\n"anna@shop.example" = ["read", "operate"]\n"*" = ["read"]',
        '[web]\nroles = "anna@shop.example=read,operate; *=read"',
    ],
)
def test_the_table_is_read_from_the_configuration(tmp_path, text):
    (tmp_path / "fusee.toml").write_text(text)

    roles = load_config(tmp_path / "fusee.toml").config.web.roles

    assert roles == {"anna@shop.example": ["read", "operate"], "*": ["read"]}


@pytest.mark.parametrize("roles", [{"anna": ["admin"]}, {"anna": "read"}, {}, ["read"]], ids=str)
def test_a_bad_table_is_refused(roles):
    with pytest.raises(ValueError, match="roles"), served_api(web=WebConfig(roles=roles)):
        pass
