"""The diagnostics that the Rust SDK has besides those of all languages."""

from __future__ import annotations

from fusee.base.diagnostics.entry import Diagnostic

ENTRIES: tuple[Diagnostic, ...] = (
    Diagnostic(
        "panic-abort",
        'A Rust program was built with `panic = "abort"`. A panic in one run then ends the program'
        " at every start, and not only that run.",
        'Build it with `panic = "unwind"`, which is the default.',
        stops="opening",
    ),
)
