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
"""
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
    return (
        f"### {entry.code}\n\n{entry.cause}\n\n- **Remedy:** {entry.remedy}\n{languages}"
        f"- **Action:** {action}. An error {_AS_AN_ERROR[entry.stops]}.\n"
        f"- **Logged:** {_frequency(entry)}.\n"
    )


def _frequency(entry: Diagnostic) -> str:
    if not entry.per:
        return "each time"
    again = ""
    if entry.again_s:
        size, unit = next(period for period in _PERIODS if entry.again_s % period[0] == 0)
        count = entry.again_s // size
        again = f", and again after {f'{count} {unit}s' if count > 1 else f'one {unit}'}"
    return f"once for each {entry.per}{again}; at most {entry.lines_max} lines an hour"
