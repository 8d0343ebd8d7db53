"""The ASGI application of the HTTP API."""

import asyncio
import re
import uuid
from collections.abc import Awaitable
from contextlib import nullcontext, suppress
from functools import partial
from typing import Any
from urllib.parse import quote, unquote

import msgspec
from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route
lazy from starlette.types import ASGIApp, Receive, Scope, Send

from fusee.api.requests import FROM_SDK, CodeTypesRequest
from fusee.base.errors import FuseeError, QueryFailed, UpdateFailed, UpdateRejected
from fusee.base.logging import logger
from fusee.base.names import check_id
from fusee.client.actor import acting_as
from fusee.values.failure.encode import encode_failure
from fusee.values.failure.recorded import STACK_MARK, text_of
from fusee.web.api import PREFIX
from fusee.web.api.failures import RaisedError, raised_error_of
from fusee.web.api.openapi import openapi_document
from fusee.web.api.route import GENERATED_KEY_PREFIX, IDEMPOTENCY_HEADER, ApiCall, ApiRoute
from fusee.web.api.routes import ROUTES, steps
from fusee.web.api.routes.completions import check_token
from fusee.web.api.schemas import ErrorDetail, ErrorResponse
from fusee.web.bulk_jobs import BulkJobs
from fusee.web.errors import INTERNAL_ERROR, status_of
from fusee.web.guard import RequestGuard
from fusee.web.identity import AccessDenied, Role, identity_of
from fusee.web.stream_events import StreamEvents
from fusee.web.values import parse_json
lazy from fusee.web.access import AccessPolicy
lazy from fusee.web.target import WebTarget

LOGGER = logger("fusee.web")
_GENERATED = GENERATED_KEY_PREFIX.encode()
_RETRY_AFTER_S = "1"


def create_api(target: WebTarget, policy: AccessPolicy) -> ASGIApp:
    """Return the application that serves the API's routes below `PREFIX`."""
    jobs = BulkJobs()
    routes = [
        Route(PREFIX + one.path, partial(answer_route, target, jobs, one), methods=[one.method])
        for one in ROUTES
    ]
    routes.append(Route(f"{PREFIX}/openapi.json", partial(_answer_document, target)))
    app = Starlette(routes=routes, exception_handlers={HTTPException: _routing_error})
    app.router.redirect_slashes = False
    public = [route for route, one in zip(routes, ROUTES, strict=False) if one.role is None]

    def is_public(scope: Scope) -> bool:
        return any(route.path_regex.match(_path_below_root(scope)) for route in public)

    def guarded(route: ApiRoute) -> ASGIApp:
        async def answer(scope: Scope, receive: Receive, send: Send) -> None:
            response = await answer_route(target, jobs, route, Request(scope, receive))
            await response(scope, receive, send)

        return RequestGuard(answer, policy, _refusal, role=None, prefix=PREFIX)

    guard = RequestGuard(app, policy, _refusal, is_public, role=None, prefix=PREFIX)
    # Each remote step sends one of these requests, so they skip Starlette's router and middleware.
    direct = {(one.method, PREFIX + one.path): guarded(one) for one in steps.ROUTES}

    async def serve(scope: Scope, receive: Receive, send: Send) -> None:
        application: ASGIApp = guard
        if scope["type"] == "http":
            path = _encoded_path(scope)
            scope = {**scope, "path": scope.get("root_path", "") + path}
            application = direct.get((scope["method"], path), guard)
        await application(scope, receive, send)

    return serve


def _path_below_root(scope: Scope) -> str:
    path: str = scope["path"]
    root = scope.get("root_path", "")
    return path.removeprefix(root) if path.startswith(f"{root}/") else path


def _encoded_path(scope: Scope) -> str:
    """Return the path below the mount point as the client encoded it.

    An ID may contain a slash. The server has decoded `%2F` in `path`, which loses the boundary
    between the ID and the rest.
    """
    decoded = _path_below_root(scope)
    raw: str = (scope.get("raw_path") or b"").decode(errors="replace")
    mount_depth = scope.get("root_path", "").count("/")
    for depth in (mount_depth, 0):  # Some servers leave the mount point out of `raw_path`.
        tail = "/" + raw.split("/", depth + 1)[-1]
        if unquote(tail) == decoded:
            return tail
    return quote(decoded)


async def answer_route(
    target: WebTarget, jobs: BulkJobs, route: ApiRoute, request: Request
) -> Response:
    """Answer a request that has been routed and has passed the guard."""
    headers: dict[str, str] = {}
    identity = identity_of(request.scope)
    # Step workers send the most requests, and their source makes no difference.
    source = FROM_SDK.set(FROM_SDK.get() or (route.role is not Role.WORK and _is_from_sdk(request)))
    try:
        if route.role is not None:
            identity.require(route.role)
        key = _idempotency_key(request) if route.takes_key else ""
        if key:
            headers[IDEMPOTENCY_HEADER] = key.encode().decode("latin-1")
        path = {name: _decoded(text) for name, text in request.path_params.items()}
        parameters = _parameters(route, request)
        data: bytes = (await request.receive())["body"]  # The guard has joined its parts.
        if route.role is None and data:
            await check_token(target, path["token"])
        # It is read as JSON whatever its content type, as `curl -d` needs.
        parsed = parse_json(data) if data.strip() else None
        body = _body(route, parsed)
        reason = getattr(body, "reason", "") or getattr(parameters, "reason", "")
        with acting_as(identity.name, reason) if route.role is Role.OPERATE else nullcontext():
            given = request.scope["headers"]
            call = ApiCall(target, path, parameters, body, key, identity, jobs, given, data, parsed)
            work = route.handler(call)
            answer = await (_while_connected(request, work) if route.ends_with_client else work)
        if isinstance(answer, StreamEvents):
            return await answer.response(request.headers)
        return _json(200, answer, headers)
    except AccessDenied as denied:
        return _refusal(denied)
    except Exception as error:
        status, message = status_of(error), with_field_names(text_of(error))
        if status == INTERNAL_ERROR:
            LOGGER.exception("%s %s failed", route.method, route.path)
            message = "this is a bug in Fusee; please report the traceback in the server's log"
        if status in (429, 503):
            headers["Retry-After"] = _RETRY_AFTER_S
        return _error(status, type(error).__name__, message, headers, _cause_of(error))
    finally:
        FROM_SDK.reset(source)


def _is_from_sdk(request: Request) -> bool:
    """Return whether an SDK has sent a request. Before 0.6.0, only its generated key says so."""
    return any(
        name == b"fusee-sdk" or (name == b"idempotency-key" and value.startswith(_GENERATED))
        for name, value in request.scope["headers"]
    )


def _cause_of(error: Exception) -> RaisedError | None:
    """Return the error of a handler or a validator in a host's program, for its SDK to rebuild."""
    cause = error.__cause__
    if cause is None or not isinstance(error, (QueryFailed, UpdateFailed, UpdateRejected)):
        return None
    for one in (cause, cause.__cause__):  # The host wraps the error of a query or a validator.
        notes: list[object] = getattr(one, "__notes__", [])
        if one is not None and any(str(note).startswith(STACK_MARK) for note in notes):
            return raised_error_of(encode_failure(one.with_traceback(None)))
    return None


async def _while_connected(request: Request, work: Awaitable[object]) -> object:
    """Await a handler, and cancel it if its client goes away: a poll must then take no attempt."""
    watcher = asyncio.ensure_future(request.receive())  # The body has been read.
    scope = asyncio.timeout(None)

    def on_disconnect(_: object) -> None:
        with suppress(RuntimeError):  # The handler has just ended.
            scope.reschedule(0)

    try:
        async with scope:
            watcher.add_done_callback(on_disconnect)
            return await work
    except TimeoutError:
        if not scope.expired():
            raise
        raise AccessDenied(408, "the client has closed its side of the connection") from None
    finally:
        watcher.remove_done_callback(on_disconnect)
        watcher.cancel()


def _decoded(text: str) -> str:
    try:
        return unquote(text, errors="strict")
    except UnicodeError:
        raise ValueError(f"{text[:80]!r} in the path is not percent-encoded UTF-8") from None


def _idempotency_key(request: Request) -> str:
    given = request.headers.get(IDEMPOTENCY_HEADER)
    if given is None:
        return GENERATED_KEY_PREFIX + uuid.uuid4().hex
    # The standard for this header writes the key in quotes, and most clients write it without.
    text = given.encode("latin-1").decode(errors="replace").strip().strip('"')
    return check_id(text, what=IDEMPOTENCY_HEADER)


def _parameters(route: ApiRoute, request: Request) -> msgspec.Struct:
    items = request.query_params.multi_items() if request.scope["query_string"] else ()
    pairs = {(name, value) for name, value in items if value}
    given = dict(pairs)
    if len(given) < len(pairs):
        raise ValueError("a query parameter is given twice, with different values; give it once")
    try:
        return msgspec.convert(given, route.parameters, strict=False)
    except msgspec.ValidationError as error:
        known = ", ".join(route.parameters.__struct_fields__) or "none"
        raise ValueError(f"invalid query parameters: {error}; this route takes: {known}") from None


def _body(route: ApiRoute, value: Any) -> Any:
    if route.body is None and value not in (None, {}):
        # Ignoring it would lose a reason, or select other runs than the client means.
        known = ", ".join(route.parameters.__struct_fields__) or "none"
        raise ValueError(f"this route takes no body; its query parameters are: {known}")
    if route.body in (None, Any):
        return value
    try:
        return msgspec.convert({} if value is None else value, route.body)
    except msgspec.ValidationError as error:
        fields = sorted(msgspec.structs.fields(route.body), key=lambda one: not one.required)
        known = ", ".join(field.name for field in fields)
        raise ValueError(f"invalid body: {error}; its fields are: {known}") from None


def with_field_names(message: str) -> str:
    """Turn advice for Python, such as `engine.options(reuse='allow')`, into a field of the body."""
    return re.sub(r"engine\.options\((\w+)='(\w+)'\)", r'"\1": "\2"', message)


def _base_path(request: Request) -> str:
    return quote(request.scope.get("root_path", "")) + PREFIX


async def _answer_document(target: WebTarget, request: Request) -> Response:
    base_path = _base_path(request)
    try:
        types = await target.call(CodeTypesRequest())
        document = openapi_document(base_path, types)
    except FuseeError as error:
        document = openapi_document(base_path)
        document["info"]["description"] = f"The application's types are missing: {error}"
    return _json(200, document, {})


async def _routing_error(request: Request, error: Exception) -> Response:
    assert isinstance(error, HTTPException), error
    advice = (
        f"{_base_path(request)}/openapi.json lists the routes, and a slash in an ID is written %2F"
    )
    message = f"there is no route {request.method} {request.scope['path'][:200]}; {advice}"
    path = _path_below_root(request.scope)
    routes = (one for one in request.app.routes if one.path_regex.match(path))
    # Starlette names the methods of only one of the routes of a path.
    allowed = ", ".join(sorted({method for one in routes for method in one.methods}))
    return _error(error.status_code, "UnknownRoute", message, {"Allow": allowed} if allowed else {})


def _refusal(denied: AccessDenied) -> Response:
    return _error(denied.status, type(denied).__name__, str(denied), {})


def _error(
    status: int, kind: str, message: str, headers: dict[str, str], cause: RaisedError | None = None
) -> Response:
    text = message.encode(errors="backslashreplace").decode()
    return _json(status, ErrorResponse(ErrorDetail(kind, text), cause), headers)


def _json(status: int, document: object, headers: dict[str, str]) -> Response:
    return Response(msgspec.json.encode(document) + b"\n", status, headers, "application/json")
