"""CSRF tokens: a form must repeat the random value of a cookie, which other sites cannot read.

The server stores nothing, so a form stays valid across a restart and on another replica. The check
of `Origin` in `fusee.web.access` is a second, independent defence.
"""

import hmac
import re
import secrets
from collections.abc import Mapping

lazy from starlette.requests import Request
lazy from starlette.responses import Response

from fusee.web.identity import AccessDenied

COOKIE = "fusee_csrf"
_TOKEN = re.compile(r"[0-9a-f]{64}")


def token_for(request: Request) -> str:
    """Return the browser's token, or a new one if it has none."""
    token = request.cookies.get(COOKIE, "")
    return token if _TOKEN.fullmatch(token) else secrets.token_hex(32)


def set_cookie(request: Request, response: Response, token: str) -> None:
    """Give the browser the token that the response's form contains."""
    is_https = request.scope.get("scheme") == "https"
    response.set_cookie(COOKIE, token, httponly=True, samesite="strict", secure=is_https)


def check_token(request: Request, form: Mapping[str, str]) -> None:
    """Raise `AccessDenied` unless a form has the token of the browser that sends it."""
    if not hmac.compare_digest(token_for(request).encode(), form.get("csrf", "").encode()):
        raise AccessDenied(
            403, "the form has no valid CSRF token; allow cookies, and open the form again"
        )
