"""What the settings `strict` and `diagnostics` make of each code."""

from collections.abc import Iterable, Mapping
from typing import Final

import msgspec
from msgspec.structs import replace

from fusee.base.diagnostics.entry import Action, Diagnostic, Finding
from fusee.base.language import is_host
from fusee.base.run_rules import RunRules
lazy from fusee.base.diagnostics.catalogue import CATALOGUE


def entry_of(code: str) -> Diagnostic:
    """Return the entry of a code. One that only a newer SDK knows is a plain warning."""
    return CATALOGUE.get(code) or Diagnostic(code, "", "", per="workflow")


def check_code(code: object) -> str:
    """Return a code that a user has given. Raises `ValueError` unless the catalogue has it."""
    if isinstance(code, str) and code in CATALOGUE:
        return code
    from difflib import get_close_matches  # Only a mistake needs it.

    nearest = get_close_matches(str(code).lower(), CATALOGUE, n=1)
    advice = f"did you mean {nearest[0]!r}?" if nearest else "docs/fix/diagnostics.md lists them"
    raise ValueError(f"{code!r} is no code of a diagnostic; {advice}")


class Policy(msgspec.Struct, frozen=True):
    """The settings of one engine."""

    is_strict: bool = True
    actions: Mapping[str, Action] = {}
    """The user's choices by code. They outrank `is_strict`."""
    spares_older_runs: bool = False
    """Whether a run that began below format level 9 gets `spares_replays` (DG-6)."""
    spares_replays: bool = False
    """Whether `is_strict` leaves out the diagnostics that a replay finds."""

    def action(self, code: str, *, is_strict: bool = False) -> Action:
        """Return what a diagnostic does. `is_strict` is that of its finding."""
        entry = entry_of(code)
        is_raised = self.is_strict and not (self.spares_replays and entry.is_of_replay)
        return self.actions.get(code) or (
            "error" if is_raised and (is_strict or entry.is_strict) else entry.default
        )

    def of_run(self, rules: RunRules, accepted_codes: Iterable[str]) -> Policy:
        """Return the policy of one run, for which an operator may have accepted codes (DG-7)."""
        return replace(
            self,
            actions={**self.actions, **dict.fromkeys(accepted_codes, "warn")},
            spares_replays=self.spares_older_runs and not rules.has_strict_replays,
        )

    def stops(self, code: str, *, is_strict: bool = False) -> bool:
        """Return whether a diagnostic must hold its run, or refuse its call or the opening."""
        return (
            self.action(code, is_strict=is_strict) == "error" and entry_of(code).stops != "nothing"
        )


DEFAULT_POLICY: Final = Policy()


def stop_text(finding: Finding) -> str:
    """Return the text of the refusal for a diagnostic that is an error."""
    return (
        f"{finding.message}\n  The diagnostic {finding.code} is an error here. To accept it, give"
        ' it the action "warn" in the setting `diagnostics`'
    )


def hold_text(finding: Finding) -> str:
    """Return the text of the hold for a diagnostic that is an error."""
    if finding.code == "lossy-value" and is_host():  # `--accept` does not reach the SDK's codec.
        return stop_text(finding)
    return (
        f"{finding.message}\n  The diagnostic {finding.code} is an error. To let this run go on"
        f" nevertheless, use `fusee runs retry ID --accept {finding.code}`. To accept it for all"
        ' runs, give it the action "warn" in the setting `diagnostics`'
    )


class DiagnosticHold(Exception):
    """As a machine's `mismatch`: the engine discards the turn, and holds the run."""

    def __init__(self, finding: Finding) -> None:
        self.finding = finding
