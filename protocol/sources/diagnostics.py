"""The manual's list of diagnostics, from the engine's catalogue."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.diagnostics.catalogue import SUBJECTS

if TYPE_CHECKING:
    from fusee.base.diagnostics.entry import Diagnostic

_OPENING = """\
<!-- `python -m protocol` generates this page from fusee/base/diagnostics/. -->
# Codes of diagnostics

Each diagnostic of Fusee ends with its code, such as `[large-payload]`.
[Diagnostics](diagnostics.md) shows how to change the action of a code.

An entry about your code lists the languages in which Fusee finds it.
The other entries concern the engine, and apply to every language.

An entry without an action is a warning, and the action `error` only raises the level of its log
line. An entry that does not say how often it is logged is logged each time. Any other has at most
100 lines an hour, unless it names another number.
"""
_LINES_MAX = 100
_AS_AN_ERROR = {
    "run": "holds the run",
    "call": "refuses the call",
    "opening": "refuses the opening",
    "nothing": "is logged at the level error",
}
_PERIODS = ((86_400, "day"), (3_600, "hour"), (60, "minute"), (1, "second"))


def diagnostics_page() -> str:
    """Return the page's Markdown."""
    parts = [_OPENING]
    for subject, entries in SUBJECTS.items():
        parts.append(f"## {subject}\n")
        parts += map(_entry_text, sorted(entries, key=lambda entry: entry.code))
    return "\n".join(parts)


def _entry_text(entry: Diagnostic) -> str:
    is_raised = entry.is_strict and entry.default != "error"
    action = "`error`, or `warn` with `strict = false`" if is_raised else f"`{entry.default}`"
    if entry.strict_if:
        action = f"`error` if {entry.strict_if}. Otherwise, and with `strict = false`, {action}"
    languages = f"- **Languages:** {', '.join(entry.languages)}.\n" if entry.languages else ""
    text = f"### {entry.code}\n\n{entry.cause}\n\n- **Remedy:** {entry.remedy}\n{languages}"
    if (action, entry.stops) != ("`warn`", "nothing"):
        text += f"- **Action:** {action}. An error {_AS_AN_ERROR[entry.stops]}.\n"
    return text + (f"- **Logged:** {_frequency(entry)}.\n" if entry.per else "")


def _frequency(entry: Diagnostic) -> str:
    again = ""
    if entry.again_s:
        size, unit = next(period for period in _PERIODS if entry.again_s % period[0] == 0)
        count = entry.again_s // size
        again = f", and again after {f'{count} {unit}s' if count > 1 else f'one {unit}'}"
    most = "" if entry.lines_max == _LINES_MAX else f"; at most {entry.lines_max} lines an hour"
    return f"once for each {entry.per}{again}{most}"
