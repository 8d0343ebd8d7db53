"""Render the health pages, as text and as JSON. Does no I/O.

For example, `page_of("readyz", "exclude=lag", vitals)` may return status 503 with:

    [+]loop ok
    [-]contact failed: last heard from its primary ...
    [+]lag excluded: ok
"""

from collections.abc import Iterable
from typing import Any
from urllib.parse import parse_qsl

import msgspec

from fusee.admin.health.checks import (
    PROBES,
    Check,
    CheckResult,
    ProbeOptions,
    Vitals,
    examine,
    passes,
)
from fusee.base.version import __version__

STATUS = "status"
"""The page that reports every check. Its HTTP status is always 200."""
METRICS = "metrics"
METHODS = ("GET", "HEAD", "OPTIONS")
"""OPTIONS gets the same answer as GET, because HAProxy's `option httpchk` sends it by default."""
WRONG_METHOD = "the methods are GET, HEAD and OPTIONS"
PARAMETERS_MAX = 16
_TEXT = "text/plain; charset=utf-8"
_JSON = "application/json"


class Page(msgspec.Struct, frozen=True):
    """An HTTP response."""

    code: int
    media_type: str
    body: bytes

    def headers(self) -> list[tuple[bytes, bytes]]:
        """Return the response headers, with lower-case names."""
        return [
            (b"allow", ", ".join(METHODS).encode()),
            (b"content-type", self.media_type.encode()),
            (b"content-length", b"%d" % len(self.body)),
            (b"cache-control", b"no-store"),
        ]


def page_of(name: str, query: str, vitals: Vitals) -> Page:
    """Render a page. `name` is the path without its slash, and `query` is still URL-encoded."""
    if name == METRICS:
        return _metrics(vitals)
    probe = name.removesuffix(".json")
    if probe not in PROBES and probe != STATUS:
        pages = " ".join(f"/{known}" for known in (*PROBES, STATUS))
        return text_page(
            404, f"no such page; there are {pages}, each also with .json, and /{METRICS}"
        )
    try:
        asked, unknown = _read(query)
    except ValueError as error:
        return text_page(400, str(error))
    checks = PROBES.get(probe, tuple(Check))
    found = examine(checks, vitals, asked)
    code = 200 if probe == STATUS or all(one.is_ok for one in found) else 503
    if probe == name:
        # An unknown check name may come from another release. Report it, but do not fail the probe.
        unheard = [f'[!]there is no check "{check}" to exclude' for check in unknown]
        return text_page(code, "\n".join([*map(_line, found), *unheard]))
    body: dict[str, Any] = {"ok": all(one.is_ok for one in found), "checks": _by_name(found)}
    if probe == "deployz":
        body["deploy_check"] = vitals.deploy_check
    if probe == STATUS:
        body = _everything(vitals, asked) | body
    return Page(code, _JSON, msgspec.json.encode(body) + b"\n")


def text_page(code: int, text: str) -> Page:
    """Return a page of plain text."""
    return Page(code, _TEXT, f"{text}\n".encode())


def _metrics(vitals: Vitals) -> Page:
    try:
        from fusee.admin.metrics.exposition import MEDIA_TYPE, exposition_of
    except ModuleNotFoundError as error:
        if error.name != "prometheus_client":
            raise
        return text_page(501, "metrics need prometheus-client: install Fusee's extra `server`")
    return Page(200, MEDIA_TYPE, exposition_of(vitals))


def _read(query: str) -> tuple[ProbeOptions, list[str]]:
    """Parse a query string into options and unknown check names. Raises `ValueError`."""
    exclude: set[str] = set()
    numbers: dict[str, int] = {}
    for name, value in parse_qsl(query, keep_blank_values=True, max_num_fields=PARAMETERS_MAX):
        if name == "exclude":
            exclude.update(filter(None, value.split(",")))
        elif name == "verbose":
            pass  # Kubernetes lists its checks only with this parameter. These pages always do.
        elif name not in ("max_lag_ms", "view"):
            raise ValueError(
                f"unknown parameter {name!r}; the parameters are exclude, max_lag_ms, verbose and"
                " view"
            )
        elif not (value.isascii() and value.isdigit() and len(value) < 16):
            raise ValueError(f"{name}={value!r}: expected a whole number")
        else:
            numbers[name] = int(value)
    asked = ProbeOptions(frozenset(exclude), view=numbers.get("view"))
    if "max_lag_ms" in numbers:
        asked = msgspec.structs.replace(asked, lag_ms_max=float(numbers["max_lag_ms"]))
    return asked, sorted(exclude.difference(Check))


def _line(found: CheckResult) -> str:
    if found.is_excluded:
        return f"[+]{found.check} excluded: ok"
    return f"[-]{found.check} failed: {found.trouble}" if found.trouble else f"[+]{found.check} ok"


def _by_name(found: Iterable[CheckResult]) -> dict[str, Any]:
    return {
        one.check: {"ok": one.is_ok, "excluded": one.is_excluded, "trouble": one.trouble}
        for one in found
    }


def _everything(vitals: Vitals, asked: ProbeOptions) -> dict[str, Any]:
    fields = msgspec.structs.asdict(vitals)
    del fields["measurements"]
    return {
        "version": __version__,
        "probes": {probe: passes(probe, vitals, asked) for probe in PROBES},
        **fields,
    }
