"""What the settings `strict` and `diagnostics` make of each code."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import msgspec

from fusee.base.diagnostics.entry import Action, Diagnostic, Finding


def entry_of(code: str) -> Diagnostic:
    """Return the entry of a code. One that only a newer SDK knows is a plain warning."""
    from fusee.base.diagnostics.catalogue import CATALOGUE  # A late import (LI-1).

    return CATALOGUE.get(code) or Diagnostic(code, "", "", per="workflow")


class Policy(msgspec.Struct, frozen=True):
    """The settings of one engine."""

    is_strict: bool = False
    actions: Mapping[str, Action] = {}
    """The user's choices by code. They outrank `is_strict`."""

    def action(self, code: str, *, is_strict: bool = False) -> Action:
        """Return what a diagnostic does. `is_strict` is that of its finding."""
        entry = entry_of(code)
        return self.actions.get(code) or (
            "error" if self.is_strict and (is_strict or entry.is_strict) else entry.default
        )

    def stops(self, code: str, *, is_strict: bool = False) -> bool:
        """Return whether a diagnostic must hold its run, or refuse its call or the opening."""
        return (
            self.action(code, is_strict=is_strict) == "error" and entry_of(code).stops != "nothing"
        )


DEFAULT_POLICY: Final = Policy()


def stop_text(finding: Finding) -> str:
    """Return the text of the hold or the refusal for a diagnostic that is an error."""
    return (
        f"{finding.message}\n  The diagnostic {finding.code} is an error here. To accept it, give"
        ' it the action "warn" in the setting `diagnostics`'
    )


class DiagnosticHold(Exception):
    """As a machine's `mismatch`: the engine discards the turn, and holds the run."""

    def __init__(self, finding: Finding) -> None:
        self.finding = finding
