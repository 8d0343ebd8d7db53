"""Find the children that a run's return would terminate without its code saying so (CH-12)."""

from msgspec.structs import replace

from fusee.base.diagnostics.entry import Finding
from fusee.record.kinds import ChildLink, ClosePolicy
lazy from fusee.engine.core import Core
lazy from fusee.engine.program import Program
lazy from fusee.engine.runs.run_state import RunState
lazy from fusee.journal.links import Links

NAMES_MAX = 5
"""How many children the diagnostic names."""


def report_forgotten(core: Core, run: RunState, links: Links, program: Program) -> None:
    """Have a returning run held for its forgotten children. An older run only gets the line."""
    names = [repr(link.workflow_id) for link in _forgotten(links, program)]
    if not names:
        return
    more = f" and {len(names) - NAMES_MAX} more" if len(names) > NAMES_MAX else ""
    text = (
        f"{run.key} has returned without awaiting some children, which its end terminates:"
        f" {', '.join(names[:NAMES_MAX])}{more}. Await or cancel them, or name their close policy"
    )
    if run.facts().rules.holds_unawaited_children:
        program.take_finding(Finding("unawaited-child", text))
    else:
        core.diagnose("unawaited-child", text, run)


def inherited_children(run: RunState, links: Links) -> tuple[ChildLink, ...]:
    """Return the open children of a run that continues as new. Only its code knows their marks."""
    program = run.program
    if program is None or not run.facts().rules.holds_unawaited_children:
        return links.owned()
    marked = set(_forgotten(links, program))
    return tuple(replace(link, must_end_first=link in marked) for link in links.owned())


def _forgotten(links: Links, program: Program) -> list[ChildLink]:
    unreleased: set[tuple[int, int]] = set()
    released: set[str] = set()  # By ID, since the handle may be that of `get_child`.
    for position, key in links.awaited.items():
        if (child := program.pending.get(position)) is None:
            continue
        if child.cancel_requested or child._names_policy:
            released.add(child.id)
        else:
            unreleased.add(key)
    return [
        link
        for key, link in links.children.items()
        if link.close_policy == ClosePolicy.TERMINATE
        and (key in unreleased or link.workflow_id in (links.must_end_first or ()))
        and link.workflow_id not in released
    ]
