"""The diagnostics for a replay that has passed other inputs than the recorded ones (J-14)."""

from fusee.base.diagnostics.entry import INFO, Finding, Line
from fusee.journal.changed_inputs import Change, ChangedInputs, Move, Relation
from fusee.journal.texts import MOVE_CAUSES, RunFacts, deploy_text, move_text, operation_text
from fusee.record.kinds import OpKind

_NONDETERMINISM = "a set, the clock, a random number or a global in workflow code"
_CONFIGURATION = "configuration or a library that differs between the processes"


def input_findings(changed: ChangedInputs) -> list[Finding]:
    """Return the diagnostics of a replay that no move has held, the gravest first."""
    if changed.move is not None:
        text = f"{move_text(changed.move)}, so the code gets the result of another call"
        return [Finding("moved-input", f"{text}. {_causes(changed.move)}")]
    if changed.varying is not None:
        return [_of_varying(changed.varying)]
    groups: dict[object, list[Change]] = {}
    for change in changed.changes():
        if not change.has_only_defaults:
            groups.setdefault(_group_of(change), []).append(change)
    findings = [_of_changes(changes) for changes in groups.values()]
    if changed.reordering is not None:
        findings.insert(0, _of_reordering(changed.reordering))
    return sorted(findings, key=lambda finding: -finding.level)


def input_information(changed: ChangedInputs, facts: RunFacts) -> tuple[Line, ...]:
    """Return a line if a deploy has only added or removed fields with defaults in some inputs."""
    first = next((change for change in changed.changes() if change.has_only_defaults), None)
    if first is None:
        return ()
    text = (
        f"run {facts.workflow_id}/{facts.ordinal}: fields with defaults were added to or removed"
        f" from the input of {_call_text(first)}: {deploy_text(first.recorder)}"
    )
    return ((INFO, text),)


def _call_text(change: Change) -> str:
    return f"{operation_text(*change.callee)} at position {change.position}"


def _of_varying(change: Change) -> Finding:
    text = (
        f"each replay passes {_call_text(change)} another input, so the code's later calls would"
        f" not match the recorded ones. Look for {_NONDETERMINISM}, and take that value from the"
        " context or a step"
    )
    return Finding("changed-input", text, "varies", is_strict=True)


def _causes(move: Move) -> str:
    if move.recorder.relation is Relation.OTHER:
        return f"The cause may be a deploy: {deploy_text(move.recorder)}"
    if move.recorder.relation is Relation.SAME:
        return _same_build_text(move.recorder.build)
    return f"The usual causes are {MOVE_CAUSES}"


def _same_build_text(build: str | None) -> str:
    return (
        f"The same build, {build!r}, has recorded that, so no deploy explains it. Look for"
        f" nondeterminism, such as {_NONDETERMINISM}, and for {_CONFIGURATION}"
    )


def _of_reordering(move: Move) -> Finding:
    text = (
        f"{move_text(move)}. Both calls have finished with equal outcomes, so the code gets the"
        f" same results. {_causes(move)}"
    )
    if move.recorder.relation is Relation.OTHER:
        return Finding("reordered-calls", text, level=INFO, quota="deploy")
    return Finding("reordered-calls", text)


def _group_of(change: Change) -> object:
    """Return what the changes of one finding have in common."""
    recorder, (op, name) = change.recorder, change.callee
    if recorder.relation is not Relation.OTHER:
        return recorder.relation
    name = name.partition(" to ")[0] if op is OpKind.SEND else name  # Receivers are many.
    return f"{operation_text(op, name)} {recorder.build}"


def _of_changes(changes: list[Change]) -> Finding:
    first, recorder = changes[0], changes[0].recorder
    more = f" (the first of {len(changes):,} such calls)" if len(changes) > 1 else ""
    text = (
        f"on replay, the code passes {_call_text(first)} another input than the recorded one{more}."
        " The recorded input and result count"
    )
    if recorder.relation is Relation.UNKNOWN:
        advice = f"Unless a deploy has changed that input, look for {_NONDETERMINISM}"
        return Finding("changed-input", f"{text}. {advice}")
    if recorder.relation is Relation.SAME:
        advice = _same_build_text(recorder.build)
        return Finding("changed-input", f"{text}. {advice}", recorder.build)
    subject, deploy = _group_of(first), deploy_text(recorder)
    return Finding("changed-by-deploy", f"{text}. A deploy lies between the two: {deploy}", subject)
