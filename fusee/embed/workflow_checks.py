"""Set up the checks of Python workflow code while an engine opens."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.language import is_host
from fusee.base.logging import emit

if TYPE_CHECKING:
    from fusee.base.diagnostics.tracker import Tracker
    from fusee.sdk.registry import Registry


def check_workflows(registry: Registry, diagnostics: Tracker) -> None:
    """Log the mistakes in the source of each workflow, and note them for the loader of its runs."""
    if is_host() or registry.is_empty:
        return
    if diagnostics.policy.actions.get("unsafe-workflow-code") != "ignore":
        from fusee.lint.registered import mistakes_of  # A client without workflows never needs it.

        registry.mistakes = mistakes_of(registry)
        for finding in registry.mistakes.values():
            emit(diagnostics.note(finding))
