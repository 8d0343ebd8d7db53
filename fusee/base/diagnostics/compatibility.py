"""The diagnostics for programs on which two releases disagree."""

from fusee.base.diagnostics.entry import ALL, PYTHON, Diagnostic

ENTRIES: tuple[Diagnostic, ...] = (
    Diagnostic(
        "reordered-calls",
        "On replay, the code passes recorded inputs in another order. Those calls have all finished"
        " with equal outcomes, so the code gets the same results. If another build has recorded"
        " them, the line is only information.",
        "Nothing, if a deploy has reordered the calls. Otherwise give them a fixed order, for"
        " example with `sorted`, because a run that is halfway through them would be held.",
        stops="run",
        is_of_replay=True,
        per="run",
        last_line="The log leaves out further such runs this hour; `fusee replay` lists all",
        languages=ALL,
    ),
    Diagnostic(
        "start-taken-as-new",
        "After a restore, an outbox row without a `request_id` has started a run whose"
        " transactional step equals a forgotten one. The row may repeat that start, or ask for new"
        " work. As an error, this holds the run before the write.",
        "Decide for the run with `fusee runs retry ID --start repeat` or `--start new`. With the"
        ' action "warn", every such start counts as new, and the step writes again.',
        stops="run",
        default="error",
        per="run",
        languages=PYTHON,
    ),
    Diagnostic(
        "start-taken-as-repeat",
        "The same as `start-taken-as-new`, and that code is an error. The run is held unless this"
        " code is not an error.",
        'With the action "warn", every such start counts as a repeat, and the step returns the'
        " stored result. Check whether new work is missing.",
        stops="run",
        default="error",
        per="run",
        languages=PYTHON,
    ),
)
