"""The diagnostics that the Rust SDK has besides those of all languages."""

from fusee.base.diagnostics.entry import Diagnostic

ENTRIES: tuple[Diagnostic, ...] = (
    Diagnostic(
        "panic-abort",
        'A Rust program was built with `panic = "abort"`. A panic in one run then ends the program'
        " at every start, and not only that run.",
        'Build it with `panic = "unwind"`, which is the default.',
        stops="opening",
        is_strict=True,
        languages=("Rust",),
    ),
    Diagnostic(
        "refused-after-cancel",
        "A Rust task with several branches was cancelled, and the SDK has failed operations that"
        " began afterwards. It cannot tell whether they are further work or cleanup.",
        "Put any cleanup among them into `ctx.shield`, or use `ctx.map` for the branches.",
        stops="run",
        per="workflow",
        languages=("Rust",),
    ),
)
