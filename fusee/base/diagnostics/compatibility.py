"""The diagnostics for programs on which two releases disagree."""

from __future__ import annotations

from fusee.base.diagnostics.entry import Diagnostic

ENTRIES: tuple[Diagnostic, ...] = ()
