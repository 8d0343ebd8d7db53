"""Set up the checks of Python workflow code while an engine opens."""

from fusee.base.language import is_host
from fusee.base.logging import emit
lazy from fusee.base.diagnostics.tracker import Tracker
lazy from fusee.guards.install import install_guards
lazy from fusee.lint.registered import mistakes_of
lazy from fusee.sdk.registry import Registry


def check_workflows(registry: Registry, diagnostics: Tracker) -> None:
    """Install the guards, log the mistakes in the workflows' source, and note those for runs."""
    if is_host() or registry.is_empty:
        return
    install_guards()
    if diagnostics.policy.actions.get("unsafe-workflow-code") != "ignore":
        registry.mistakes = mistakes_of(registry)
        for finding in registry.mistakes.values():
            emit(diagnostics.note(finding))
