"""The diagnostics that the Go SDK has besides those of all languages."""

from fusee.base.diagnostics.entry import Diagnostic

ENTRIES: tuple[Diagnostic, ...] = ()
