"""Keep the values of a form that cannot be executed now, so that the user can send it again.

A form's own page needs the engine, to describe its run, queue or workflow. This page needs nothing
but the form. It keeps the request ID, so the action takes effect once.
"""

lazy import asyncio
lazy from collections.abc import Awaitable

from fusee.base.errors import EngineError
from fusee.web.ui import forms
from fusee.web.ui.outage import Outage, result_or_outage
lazy from fusee.web.ui.forms import Form
lazy from fusee.web.ui.page import Page, PageCall

_TOKENS = "csrf", "request"
_HIDDEN = "digest", "confirmed_to"
_SUBJECT = "do", "id", "name", "workflow", "query"
"""The parameters that say what a form is about."""


async def execute_or_keep(
    execution: Awaitable[Page | str], call: PageCall, form: Form, polls: asyncio.Semaphore
) -> Page | str:
    """Return the outcome of a form, or the page that sends it again if no engine answers."""
    try:
        outcome = await result_or_outage(execution, call.target, polls)
    except EngineError as error:
        return _page(call, form, error)
    return (
        _page(call, form, EngineError(outcome.summary)) if isinstance(outcome, Outage) else outcome
    )


def _page(call: PageCall, form: Form, error: EngineError) -> Page:
    fields = {name: value for name, value in form.items() if name not in _TOKENS}
    subject = [value for name in _SUBJECT if (value := call.parameters.get(name))]
    values = {"fields": fields, "hidden": _HIDDEN, "subject": subject}
    return forms.form_page("resend.html", form, error, **values)
