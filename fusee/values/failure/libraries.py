"""Special handling for the errors of common libraries, and for the objects inside them.

No library is imported here: a class is recognised by its name. Only the properties listed here are
evaluated, because any other one may read from a socket or a database.
"""

import sys
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from itertools import islice
from types import ModuleType
from typing import Any, cast

import msgspec

from fusee.values.codec.plan import class_of
from fusee.values.failure.credentials import MASK, is_credential, is_credential_parameter, mask_text
from fusee.values.failure.recorded import find_object, name_of_class, stored_attributes, text_of
from fusee.values.failure.snapshot import SnapshotContents
from fusee.values.main_module import workflow_modules

_ITEMS_MAX = 50_000
"""More items than fit into one recorded value, so a mapping is never shortened unnoticed."""
_VALIDATION_ERRORS_MAX = 1000
_PYDANTIC_ERROR = "pydantic_core._pydantic_core:ValidationError"
_REQUEST_BODY_NAMES = frozenset(("body", "content", "data", "files", "form", "json", "POST"))
_AWS_SIGNING_FIELDS = ("Token-", "CanonicalRequest", "StringToSign", "SignatureProvided")


class LibraryValue(msgspec.Struct, frozen=True):
    """Marks a value that has a size limit of its own, and whose credentials are left out."""

    value: Any


def _class_names(value: Any) -> list[str]:
    return [name_of_class(cls) for cls in class_of(value).__mro__]


# ---------------------------------------------------------------- objects


def inspect_object(value: Any) -> SnapshotContents:
    """Return the attributes and items for a snapshot of `value`, still as live objects."""
    names = _class_names(value)
    contents = SnapshotContents(names[0])
    if isinstance(value, type):
        contents.kind, contents.equals = "class", name_of_class(value)
        _copy(value, contents, "__name__ __qualname__")
    elif inspector := next((_INSPECTORS[name] for name in names if name in _INSPECTORS), None):
        inspector(value, contents)
    elif isinstance(value, Mapping):
        is_headers = any(word in names[0] for word in ("Header", "CaseInsensitive", "CIMultiDict"))
        contents.kind = "headers" if is_headers else "mapping"
        contents.items = list(islice(cast("Mapping[Any, Any]", value).items(), _ITEMS_MAX))
    elif not isinstance(value, ModuleType):
        _copy_public(value, contents)
    return contents


def _copy(value: Any, contents: SnapshotContents, names: str) -> None:
    for name in names.split():
        with suppress(Exception):  # httpx raises RuntimeError for what is not set yet.
            contents.attributes[name] = getattr(value, name)


def _copy_public(value: Any, contents: SnapshotContents) -> None:
    skipped = _REQUEST_BODY_NAMES if contents.class_name.endswith("Request") else frozenset[str]()
    for name, item in stored_attributes(value):
        if not name.startswith("_") and name not in skipped:
            contents.attributes[name] = item


def _copy_body(response: Any, contents: SnapshotContents) -> None:
    contents.kind = "response"
    body = response.__dict__.get("_content")  # `content` would download an unread body.
    if isinstance(body, bytes):
        contents.attributes["content"] = body


def _httpx_response(response: Any, contents: SnapshotContents) -> None:
    _copy(
        response,
        contents,
        "status_code reason_phrase http_version url headers encoding elapsed request links"
        " is_informational is_success is_redirect is_client_error is_server_error is_error"
        " has_redirect_location",
    )
    _copy_body(response, contents)


def _requests_response(response: Any, contents: SnapshotContents) -> None:
    _copy(
        response,
        contents,
        "status_code reason ok url headers encoding elapsed request links is_redirect"
        " is_permanent_redirect",
    )
    _copy_body(response, contents)
    contents.is_true = contents.attributes.get("ok", False)


def _request(request: Any, contents: SnapshotContents) -> None:
    _copy(request, contents, "method url path_url headers")


def _httpx_url(url: Any, contents: SnapshotContents) -> None:
    _copy(url, contents, "scheme host port netloc path raw_path fragment params")
    contents.attributes["query"] = mask_text(f"?{url.query.decode()}")[1:].encode()
    contents.equals = str(url)


def _httpx_query(params: Any, contents: SnapshotContents) -> None:
    contents.kind = "mapping"
    contents.items = [item for item in params.items() if not is_credential_parameter(item[0])]
    contents.text = mask_text(f"?{params}")[1:]


def _message_headers(message: Any, contents: SnapshotContents) -> None:
    contents.kind, contents.items = "headers", message.items()


def _future(future: Any, contents: SnapshotContents) -> None:
    _copy_public(future, contents)
    if future.done() and not future.cancelled():
        contents.kind = "future"
        _copy(future, contents, "failed _exception _result")


def _no_attributes(value: Any, contents: SnapshotContents) -> None:
    """Leave out everything: the keys do not tell which of the values are credentials."""
    contents.repr_text = contents.text = f"<{contents.class_name}, not recorded>"


_INSPECTORS: dict[str, Callable[[Any, SnapshotContents], None]] = {
    "httpx:Response": _httpx_response,
    "httpx:Request": _request,
    "httpx:URL": _httpx_url,
    "httpx:QueryParams": _httpx_query,
    "httpx:Cookies": _no_attributes,
    "requests.models:Response": _requests_response,
    "requests.models:PreparedRequest": _request,
    "email.message:Message": _message_headers,
    "concurrent.futures._base:Future": _future,
    "http.cookiejar:CookieJar": _no_attributes,
    "http.cookies:BaseCookie": _no_attributes,
    "os:_Environ": _no_attributes,
}


def is_lazy_text(value: Any) -> bool:
    """Return whether the value is one of Django's lazy translations."""
    return "django.utils.functional:Promise" in _class_names(value)


# ---------------------------------------------------------------- exceptions


def is_library_class(cls: type) -> bool:
    """Return whether a class is from the standard library or an installed package.

    A package that defines workflows is the application, even if it is installed. Built-in classes
    and Fusee's own do not count, because their extra attributes come from the application.
    """
    package = cls.__module__.partition(".")[0]
    own = (module.partition(".")[0] for module in tuple(workflow_modules))
    if package in ("builtins", "fusee", *own):
        return False
    path = str(getattr(sys.modules.get(package), "__spec__", ""))
    return package in sys.stdlib_module_names or "site-packages" in path or "dist-packages" in path


def adjust_state(error: BaseException, state: dict[str, Any]) -> None:
    """Change the attributes that are about to be recorded, for the errors that need it."""
    names = _class_names(error)
    if "django.core.exceptions:ValidationError" in names:
        message, params = state.get("message"), state.get("params")
        if params and is_lazy_text(message) and not str(message):
            # A plural form has no text until it gets its number. Django formats it once more.
            state["message"] = str(message % params).replace("%", "%%")
    elif "sqlalchemy.exc:StatementError" in names:
        if state.get("hide_parameters") and state.get("params"):
            state["params"] = MASK
    elif "botocore.exceptions:ClientError" in names:
        # S3 sends back the session token, and the signed headers, when it rejects them.
        with suppress(KeyError, TypeError, AttributeError):
            fields = state["response"]["Error"].items()
            kept = {key: item for key, item in fields if not key.startswith(_AWS_SIGNING_FIELDS)}
            state["response"] = {**state["response"], "Error": kept}


def validation_details(error: Any) -> dict[str, Any] | None:
    """Return the state of pydantic's `ValidationError`, which lives in Rust; None for others."""
    if _PYDANTIC_ERROR not in _class_names(error):
        return None
    entries: list[dict[str, Any]] = error.errors()[:_VALIDATION_ERRORS_MAX]
    hides_input = "input_value=" not in text_of(error)
    standard = [entry for entry in entries if "url" in entry]
    input_type = "python"
    with suppress(Exception):  # Some messages differ for JSON input, and only they show it.
        as_python = error.from_exception_data("", standard).errors()
        if [one["msg"] for one in as_python] != [one["msg"] for one in standard]:
            input_type = "json"
    for entry in entries:
        entry["standard"] = entry.pop("url", None) is not None
        is_secret = hides_input or is_credential(".".join(map(str, entry["loc"])))
        entry["input"] = MASK if is_secret else LibraryValue(entry["input"])
    return {
        "title": error.title,
        "errors": entries,
        "input_type": input_type,
        "hide_input": hides_input,
    }


def validation_error(cls: Any, details: Any) -> Exception | None:
    """Return pydantic's `ValidationError` for `validation_details`; None for any other class."""
    base = find_object(_PYDANTIC_ERROR)
    if base is None or not issubclass(cls, base):
        return None
    if isinstance(details, dict):
        known = cast("dict[str, Any]", details)
        lines = list(_line_errors(base, known["errors"]))
        error = cls.from_exception_data(
            known["title"], lines, known["input_type"], known["hide_input"]
        )
    else:  # The details were too large. The class still matches, and a note has the message.
        error = cls.from_exception_data("a value", [])
    return cast("Exception", error)


def _line_errors(base: Any, entries: Iterable[dict[str, Any]]) -> Iterable[dict[str, Any]]:
    custom = find_object("pydantic_core._pydantic_core:PydanticCustomError")
    for entry in entries:
        if entry["standard"]:
            try:
                base.from_exception_data("", [entry])
            except Exception:  # This version of pydantic has another type or context for it.
                pass
            else:
                yield entry
                continue
        yield {**entry, "type": custom(entry["type"], entry["msg"], entry.get("ctx"))}


def is_abandoned(cls: type) -> bool:
    """Return whether botocore made this error class for a session that no longer exists."""
    if cls.__module__ != "botocore.errorfactory":
        return False
    owners = find_object("botocore.errorfactory:BaseClientExceptions").__subclasses__()
    return not any(owner.__dict__.get(cls.__name__) is cls for owner in owners)
