"""The diagnostics for programs on which two releases disagree."""

from __future__ import annotations

from fusee.base.diagnostics.entry import Diagnostic

ENTRIES: tuple[Diagnostic, ...] = (
    Diagnostic(
        "reordered-calls",
        "On replay, the code passes recorded inputs in another order. Those calls have all finished"
        " with equal outcomes, so the code gets the same results.",
        "Nothing, if a deploy has reordered the calls. Otherwise give them a fixed order, for"
        " example with `sorted`, because a run that is halfway through them would be held.",
        stops="run",
        is_of_replay=True,
        per="run",
        last_line="The log leaves out further such runs this hour; `fusee replay` lists all",
    ),
)
