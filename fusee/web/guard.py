"""The ASGI middleware in front of the web UI and the HTTP API."""

import asyncio
from collections.abc import Callable, Mapping
from http import HTTPStatus
from urllib.parse import parse_qsl, quote, urlencode

from starlette.responses import RedirectResponse, Response
lazy from starlette.types import ASGIApp, Message, Receive, Scope, Send

from fusee.base.addresses import join_address
from fusee.base.limits import WEB_BODY_BYTES_MAX, WEB_BODY_S_MAX
from fusee.web.default_token import COOKIE, COOKIE_S, PARAMETER
from fusee.web.identity import IDENTITY_KEY, AccessDenied, Role
lazy from fusee.web.access import AccessPolicy

SECURITY_HEADERS = {
    "content-security-policy": (
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self';"
        " connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"
    ),
    "x-content-type-options": "nosniff",
    "referrer-policy": "same-origin",
    "cross-origin-resource-policy": "same-origin",
    "cache-control": "no-store",
}
"""A response keeps a header of these that it sets itself."""
_RAW_HEADERS = [(name.encode(), value.encode()) for name, value in SECURITY_HEADERS.items()]


CERTIFICATE_KEY = "fusee.certificate_name"
"""Where Fusee's own server puts the name of a client's certificate in the scope of a request."""


def _never(_: Scope) -> bool:
    return False


class RequestGuard:
    """Checks a request's site, credentials and size, and adds the security headers.

    Args:
        app: The application that gets the accepted requests.
        policy: Decides which requests are accepted.
        error_response: Makes the response for a refusal.
        is_public: Whether a request carries a credential of its own, and needs no authentication.
        role: The role that every other request needs. With None, the application checks roles.
        prefix: The path of the HTTP API below the application's root; empty for the web UI.
    """

    def __init__(
        self,
        app: ASGIApp,
        policy: AccessPolicy,
        error_response: Callable[[AccessDenied], Response],
        is_public: Callable[[Scope], bool] = _never,
        role: Role | None = Role.READ,
        prefix: str = "",
    ) -> None:
        self._prefix = prefix
        self._app = app
        self._policy = policy
        self._error_response = error_response
        self._is_public = is_public
        self._role = role

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Answer one request."""
        if scope["type"] == "websocket":
            await send({"type": "websocket.close"})
            return
        if scope["type"] == "lifespan":
            await self._app(scope, receive, send)
            return

        async def send_with_headers(message: Message) -> None:
            if message["type"] == "http.response.start":
                own: list[tuple[bytes, bytes]] = list(message.get("headers", ()))
                names = {name for name, _ in own}
                message["headers"] = own + [one for one in _RAW_HEADERS if one[0] not in names]
            await send(message)

        client = scope.get("client")
        headers = {  # Of a repeated header the first counts, as in Starlette.
            name.decode("latin-1"): value.decode("latin-1")
            for name, value in reversed(list(scope["headers"]))
        }
        try:
            self._policy.check_site(scope["method"], headers)
            if not self._prefix and (signed_in := self._sign_in(scope)) is not None:
                await signed_in(scope, receive, send_with_headers)
                return
            if not self._is_public(scope):
                address = client[0] if client else None
                identity = self._policy.authenticate(address, headers, _vouched_name(scope))
                if self._role is not None:
                    identity.require(self._role)
                scope = {**scope, IDENTITY_KEY: identity}
            unread = [await _read_body(headers, receive)]
        except AccessDenied as denied:
            response = self._error_response(denied)
            if denied.status == 401:
                response.headers["www-authenticate"] = 'Basic realm="Fusee", charset="UTF-8"'
                self._print_mount(scope)
            await response(scope, receive, send_with_headers)
            return

        async def receive_again() -> Message:
            return unread.pop() if unread else await receive()

        if unread[0]["type"] != "http.disconnect":
            await self._app(scope, receive_again, send_with_headers)

    def _sign_in(self, scope: Scope) -> Response | None:
        """Answer the printed link with a cookie, and take the credential out of the address bar."""
        default = self._policy.default_token
        if default is None or scope["method"] != "GET" or not scope["query_string"]:
            return None
        query = parse_qsl(scope["query_string"].decode("latin-1"))
        if not default.accepts(dict(query).get(PARAMETER, "").encode()):
            return None
        # A relative target also holds behind a proxy that changes the host or the path.
        page = quote(scope["path"].rpartition("/")[2])
        rest = urlencode([pair for pair in query if pair[0] != PARAMETER])
        response = RedirectResponse(f"./{page}{rest and '?'}{rest}", HTTPStatus.SEE_OTHER)
        is_https = scope.get("scheme") == "https"
        # Without a path, a browser takes that of the page, so an application's other routes do not
        # get the cookie.
        value = default.new_pass(COOKIE_S)
        response.set_cookie(COOKIE, value, COOKIE_S, path=None, secure=is_https, httponly=True)
        return response

    def _print_mount(self, scope: Scope) -> None:
        """The link names the server's own address, because the client chooses `Host`."""
        policy = self._policy
        if policy.default_token is not None and policy.is_mounted:
            host, port = scope.get("server") or ("", None)
            authority = "localhost" if port is None else join_address(host, port)
            own = f"{scope.get('scheme', 'http')}://{authority}{quote(scope.get('root_path', ''))}"
            url = (policy.public_url or own).rstrip("/") + self._prefix
            policy.default_token.print_mount(url, is_ui=not self._prefix)


def _vouched_name(scope: Scope) -> str:
    """Return the name in the client's certificate, or that of the mounting application's user.

    Starlette's `AuthenticationMiddleware` and Django Channels put that user into the scope.
    """
    user = scope.get(CERTIFICATE_KEY) or scope.get("user")
    if isinstance(user, str):
        return user
    if not getattr(user, "is_authenticated", False):
        return ""
    return str(getattr(user, "username", None) or getattr(user, "display_name", ""))


def _too_large() -> AccessDenied:
    return AccessDenied(
        413, f"the body is over {WEB_BODY_BYTES_MAX:,} bytes; send a reference to the data instead"
    )


async def _read_body(headers: Mapping[str, str], receive: Receive) -> Message:
    """Return one message with the whole body, or the message that reports a disconnect."""
    declared = headers.get("content-length", "")
    if declared.isdecimal() and int(declared[:20]) > WEB_BODY_BYTES_MAX:
        raise _too_large()
    body = bytearray()
    try:
        async with asyncio.timeout(WEB_BODY_S_MAX):
            while (message := await receive())["type"] == "http.request":
                body += message.get("body", b"")
                if len(body) > WEB_BODY_BYTES_MAX:
                    raise _too_large()
                if not message.get("more_body"):
                    return {"type": "http.request", "body": bytes(body)}
    except TimeoutError:
        raise AccessDenied(408, f"the body did not arrive within {WEB_BODY_S_MAX:g} s") from None
    return message
