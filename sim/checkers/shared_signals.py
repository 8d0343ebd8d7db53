"""Check the signals that runs share (CN-10), and show the other checkers a run that copied them."""

from collections import Counter
from collections.abc import Iterator

from fusee.record.kinds import (
    AnyRecord,
    Closed,
    Completed,
    Continues,
    Outcome,
    Parked,
    SignalReceived,
    Status,
)
lazy from sim.checkers.facts import Facts


class SharedSignals:
    """Knows which of its inherited signals each run has yet to copy."""

    def __init__(self, facts: Facts) -> None:
        self._facts = facts
        self._uncopied: dict[str, dict[int, SignalReceived]] = {}

    def unshared(self, run: str, group: list[AnyRecord]) -> Iterator[AnyRecord]:
        """Yield a group's records, but with all shared signals after the run's first group."""
        uncopied, blame = self._uncopied.get(run, {}), self._facts.contradictions.append
        for record in group:
            match record:
                case SignalReceived() if record.number in uncopied:
                    if uncopied.pop(record.number) != record:
                        blame(f"{run}: {record!r} differs from the signal that it copies")
                    continue
                case Completed(outcome=Outcome.SIGNAL) if record.number in uncopied:
                    blame(f"{run}: signal {record.number} was read, and is not in the journal")
                case Closed() if uncopied and record.status != Status.CONTINUED:
                    blame(f"{run}: ends without its shared signals {sorted(uncopied)}")
                case Parked() if uncopied:
                    blame(f"{run}: is parked without its shared signals {sorted(uncopied)}")
                case _:
                    pass
            yield record
        match group:
            case [_, Continues(shared=shared, unseen=unseen), *_] if shared is not None:
                workflow_id, _, ordinal = run.rpartition("/")
                left = self._facts.unread(f"{workflow_id}/{int(ordinal) - 1}", unseen)
                if Counter(signal.name for signal in left) != dict(shared.names):
                    blame(f"{run}: {shared!r} does not describe the {len(left)} unread signals")
                self._uncopied[run] = {signal.number: signal for signal in left}
                yield from left
            case _:
                pass
