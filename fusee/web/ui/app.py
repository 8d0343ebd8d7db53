"""The ASGI application of the web UI."""

import asyncio
from collections.abc import Awaitable, Callable
from datetime import timedelta
from functools import cache, partial
from http import HTTPStatus
from importlib.resources import files
from urllib.parse import parse_qsl

import jinja2
from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.responses import PlainTextResponse, RedirectResponse, Response
from starlette.routing import Route
lazy from starlette.requests import Request
lazy from starlette.types import ASGIApp

from fusee.base.checksum import hash128
from fusee.base.durations import instant
from fusee.base.logging import logger
from fusee.base.version import __version__
from fusee.client.actor import acting_as
from fusee.engine.reports.control_info import EVENTS_MAX
from fusee.values.failure.recorded import text_of
from fusee.values.failure.report import plain_error
from fusee.web.errors import INTERNAL_ERROR, status_of
from fusee.web.guard import RequestGuard
from fusee.web.identity import AccessDenied, identity_of
from fusee.web.ui import (
    actions,
    argument_fields,
    bulk_actions,
    csrf,
    formats,
    operation_actions,
    operations,
    overview,
    run_list,
    runs,
    start_action,
)
from fusee.web.ui.outage import page_or_outage
from fusee.web.ui.page import Page, PageCall
from fusee.web.ui.resend import execute_or_keep
from fusee.web.ui.status_problems import problem_lines, replica_problem_lines, with_problem_lines
lazy from fusee.runtime.config import WebConfig
lazy from fusee.web.access import AccessPolicy
lazy from fusee.web.target import WebTarget
lazy from fusee.web.ui.forms import Form

type PageFunction = Callable[[PageCall], Awaitable[Page]]
type FormFunction = Callable[[PageCall, Form], Awaitable[Page | str]]

LOGGER = logger("fusee.web")
FORM_FIELDS_MAX = argument_fields.FIELDS_MAX + 20
CLUSTER_PAGES_MAX = 8
"""How many requests poll the replicas at a time. Each takes a descriptor for every replica."""
PAGES: dict[str, PageFunction] = {
    "/": run_list.list_page,
    "/overview": overview.overview_page,
    "/run": runs.run_page,
    "/schedules": operations.schedules_page,
    "/schedule": operations.schedule_page,
    "/queues": operations.queues_page,
    "/limits": operations.limits_page,
    "/cluster": operations.cluster_page,
}
FORMS: dict[str, tuple[PageFunction, FormFunction]] = {
    "/action": (actions.confirmation_page, actions.execute),
    "/start": (start_action.start_form, start_action.start_run),
    "/schedule-action": (operation_actions.schedule_form, operation_actions.change_schedule),
    "/queue": (operation_actions.queue_form, operation_actions.change_queue),
    "/limit": (operation_actions.limit_form, operation_actions.change_limit),
}
"""By path, the function that shows a form, and the one that executes it."""
STATIC_TYPES = {"ui.css": "text/css", "ui.js": "text/javascript", "icon.svg": "image/svg+xml"}


def create_ui(target: WebTarget, policy: AccessPolicy, config: WebConfig) -> ASGIApp:
    """Return the application that serves the pages."""
    _templates()  # This reads all files now, because a deploy may remove them (LI-1).

    def call_of(request: Request) -> PageCall:
        return PageCall(target, request.query_params, config.actions, identity_of(request.scope))

    async def show(function: PageFunction, request: Request) -> Response:
        try:
            call = call_of(request)
            page = await function(call)
            page.values.update(may=call.may, parameters=call.parameters)
            return _render(request, page)
        except Exception as error:
            return _render(request, _error_page(request, error))

    async def act(function: FormFunction, request: Request) -> Response:
        try:
            body = (await request.body()).decode()
            form = dict(parse_qsl(body, max_num_fields=FORM_FIELDS_MAX, errors="strict"))
            csrf.check_token(request, form)
            call = call_of(request)
            with acting_as(call.identity.name, form.get("reason", "")):
                outcome = await execute_or_keep(function(call, form), call, form, polls)
        except Exception as error:
            outcome = _error_page(request, error)
        if isinstance(outcome, str):
            return RedirectResponse(outcome, HTTPStatus.SEE_OTHER)
        return _render(request, outcome)

    polls = asyncio.Semaphore(CLUSTER_PAGES_MAX)

    async def cluster_page(call: PageCall) -> Page:
        async with polls:
            return await operations.cluster_page(call)

    bulk = bulk_actions.BulkPages()
    forms = {**FORMS, "/bulk": (bulk.confirmation_page, bulk.execute)}
    pages = {**PAGES, "/cluster": cluster_page, "/bulk-progress": bulk.progress_page}
    pages["/"] = partial(with_problem_lines, replica_problem_lines, pages["/"], polls)
    pages["/overview"] = partial(with_problem_lines, problem_lines, pages["/overview"], polls)
    pages["/bulk-runs"] = bulk.runs_page
    for path in PAGES.keys() - {"/cluster"}:
        pages[path] = partial(page_or_outage, pages[path], polls)
    routes = [Route(path, partial(show, function)) for path, function in pages.items()]
    for path, (form_page, execute) in forms.items():
        routes.append(Route(path, partial(show, form_page)))
        routes.append(Route(path, partial(act, execute), methods=["POST"]))
    routes += (Route(f"/static/{name}", partial(_static_file, name)) for name in STATIC_TYPES)
    app = Starlette(routes=routes, exception_handlers={HTTPException: _routing_error})
    app.router.redirect_slashes = False
    return RequestGuard(app, policy, _refusal)


@cache
def _static_bytes(name: str) -> bytes:
    return files("fusee.web.ui").joinpath("static", name).read_bytes()


async def _static_file(name: str, _: Request) -> Response:
    # Pages refer to the file with a hash of its contents, so a browser may keep it.
    headers = {"cache-control": "private, max-age=86400"}
    return Response(_static_bytes(name), headers=headers, media_type=STATIC_TYPES[name])


@cache
def _templates() -> jinja2.Environment:
    paths = files("fusee.web.ui").joinpath("templates").iterdir()
    sources = {path.name: path.read_text("utf-8") for path in paths if path.name.endswith(".html")}
    environment = jinja2.Environment(
        loader=jinja2.DictLoader(sources),
        autoescape=True,
        undefined=jinja2.StrictUndefined,
        auto_reload=False,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    shared: dict[str, object] = {
        "link": formats.link,
        "equals": formats.equals,
        "timedelta": timedelta,
        "events_max": EVENTS_MAX,
        "version": __version__,
        "static_hash": hash128(b"".join(map(_static_bytes, STATIC_TYPES))).hex()[:8],
    }
    filters = (
        *(formats.frame_groups, plain_error),
        *(formats.duration, formats.indented, formats.number, formats.plain),
        *(formats.size, formats.timestamp, formats.tone, instant),
    )
    vars(environment)["globals"].update(shared)
    vars(environment)["filters"].update({one.__name__: one for one in filters})
    return environment


def _render(request: Request, page: Page) -> Response:
    path = request.scope["path"].removeprefix(request.scope.get("root_path", ""))
    token = csrf.token_for(request) if page.has_form else ""
    text = (
        _templates()
        .get_template(page.template)
        .render(page.values, csrf=token, root="../" * (path.count("/") - 1) or "./")
    )
    # An error's text may have a lone surrogate.
    response = Response(text.encode(errors="backslashreplace"), page.status, media_type="text/html")
    if token:
        csrf.set_cookie(request, response, token)
    return response


def _error_page(request: Request, error: Exception) -> Page:
    status = error.status if isinstance(error, AccessDenied) else status_of(error)
    message = text_of(error)
    if status == INTERNAL_ERROR:
        LOGGER.error("the page %s failed", request.scope["path"], exc_info=error)
        message = "this is a bug in Fusee; please report the traceback in the server's log"
    return _message_page(status, message)


def _message_page(status: int, message: str) -> Page:
    values = {"status": status, "heading": HTTPStatus(status).phrase, "message": message}
    return Page("error.html", values, status)


async def _routing_error(request: Request, error: Exception) -> Response:
    assert isinstance(error, HTTPException), error
    response = _render(request, _message_page(error.status_code, "there is no such page"))
    response.headers.update(error.headers or {})
    return response


def _refusal(denied: AccessDenied) -> Response:
    """Return plain text, because the guard would also refuse the stylesheet."""
    return PlainTextResponse(f"{denied}\n", denied.status)
