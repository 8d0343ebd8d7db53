"""Find the unread signals that a wait of their name has passed over (SG-11).

Such a signal was meant for a wait that has ended, such as an approval that has expired. In 0.4.0,
three SDKs refused a signal with an unknown key. It must not satisfy a later wait now that they
accept such keys.
"""

from fusee.record.kinds import OpKind, Outcome, Scheduled
lazy from fusee.engine.program import Program
lazy from fusee.engine.runs.run_state import RunState
lazy from fusee.engine.runs.signals import Signals
lazy from fusee.journal.history import History


def find_passed_over(history: History, signals: Signals, program: Program) -> frozenset[int]:
    """Return the numbers of those signals, at the end of a replay."""
    ended_us: dict[str, int] = {}
    read: dict[str, int] = {}
    for position, call in history.scheduled.items():
        if type(call) is not Scheduled or call.op != OpKind.WAIT:
            continue
        end = history.wait_ends.get(position)
        if end is None:
            if position not in program.pending:  # A cancellation has no record, but needs a turn.
                ended_us[call.name] = max(ended_us.get(call.name, 0), program.machine.now_us)
        elif end.outcome == Outcome.SIGNAL:
            read[call.name] = max(read.get(call.name, 0), end.number)
        else:
            ended_us[call.name] = max(ended_us.get(call.name, 0), end.at_us)
    return frozenset(
        signal.number
        for signal in signals.all_unread()
        if signal.number < read.get(signal.name, 0) or signal.at_us <= ended_us.get(signal.name, -1)
    )


def inherited_from_older_runs(run: RunState) -> int:
    """Return how many of a run's first signals were left unread by runs below format level 7."""
    if run.continues is None:
        return 0
    is_older = not run.facts().rules.accepts_unknown_keys
    return run.continues.unread if is_older else run.continues.older


def keeps_old_rule(run: RunState) -> bool:
    """Return whether an SDK of 0.4.0 may have refused the signal that is being offered."""
    if run.signals is None or not (number := run.signals.offered):
        return False  # A replay delivers a recorded signal.
    is_older = not run.facts().rules.accepts_unknown_keys
    is_passed_over = is_older and number in run.signals.passed_over
    return is_passed_over or number <= inherited_from_older_runs(run)
