"""What all forms share: the check of a client's role, the request ID, and refusals.

Each form has a random request ID, so a form that is sent twice takes effect once.
"""

import json
import secrets
from collections.abc import Mapping
from typing import Any

from fusee.base.names import check_id, check_name
from fusee.values.failure.recorded import text_of
from fusee.web.errors import INTERNAL_ERROR, status_of
from fusee.web.identity import AccessDenied, Role
from fusee.web.ui.page import Page, PageCall
from fusee.web.values import parse_json, payload_of

type Form = Mapping[str, str]


def require(call: PageCall, role: Role) -> None:
    """Raise `AccessDenied` unless actions are on, and the client has a role."""
    if not call.allows_actions:
        raise AccessDenied(403, "actions are off; the setting web.actions turns them on")
    call.identity.require(role)


def new_form(**fields: str) -> dict[str, str]:
    """Return the fields of a form that is shown for the first time."""
    return {"request": secrets.token_hex(16), **fields}


def request_id(form: Form) -> str:
    """Return the request ID of a form. Raises `ValueError`."""
    return check_id(form.get("request", ""), what="form's request ID")


def typed_json(text: str) -> Any:
    """Return the value of JSON that a person has typed. Raises `ValueError`.

    A number with a fraction becomes a float. It may be meant for a `Decimal`, so it is refused
    if the float would lose some of its digits.
    """
    value = parse_json(text.encode())
    json.loads(text.removeprefix("\N{BOM}"), parse_float=_check_digits)
    return value


def _check_digits(number: str) -> None:
    digits = number.lower().partition("e")[0].replace(".", "").strip("-0")
    kept = repr(float(number))
    if digits != kept.partition("e")[0].replace(".", "").strip("-0"):
        raise ValueError(
            f"the number {number[:40]} would be rounded to {kept}; put a decimal in double quotes,"
            " or round it yourself"
        )


def signal_in(form: Form) -> tuple[str, bytes]:
    """Return the name and the payload of the signal in a form. Raises `ValueError`."""
    text = form.get("value", "").strip()
    payload = payload_of(typed_json(text) if text else None)
    return check_name(form.get("name", "").strip(), what="signal's name"), payload


def form_page(template: str, form: Form, error: Exception | None = None, **values: Any) -> Page:
    """Return the page of a form, with the reason why it was refused. Raises an unexpected error."""
    status = 200 if error is None else status_of(error)
    if error is not None and status == INTERNAL_ERROR:
        raise error
    problem = "" if error is None else text_of(error)
    return Page(template, {"form": form, "problem": problem, **values}, status, has_form=True)
