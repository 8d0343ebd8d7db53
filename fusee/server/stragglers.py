"""Tell the owner of each shard about its stragglers, and pass on its requests to stop them (SV-20).

A straggler is a step function that still runs on a worker which has released its shard. Nothing
about it is recorded: its worker declares it again in each session, as it does its permits.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from fusee.base.checksum import shard_of
from fusee.base.limits import SHARD_COUNT
from fusee.server.session import Session, SessionError
from fusee.wire.worker_messages import (
    STRAGGLERS_MAX,
    EndReason,
    StopStragglers,
    Straggler,
    Stragglers,
    StragglersEnded,
)


@dataclass(slots=True)
class _Entry:
    session: Session
    """The session that has declared the straggler last. It may have ended."""
    is_stop_requested: bool = False


class StragglerTable:
    """The stragglers of one reign."""

    def __init__(self, holder_of: Callable[[str], Session | None], lapse_ns: int) -> None:
        """`holder_of` returns the session that holds the lease of a workflow ID."""
        self._holder_of = holder_of
        self._lapse_ns = lapse_ns
        self._by_shard: defaultdict[int, dict[Straggler, _Entry]] = defaultdict(dict)
        self._counts: Counter[Session] = Counter()

    def of_shards(self, shards: Iterable[int]) -> list[Straggler]:
        """Return the stragglers that the next owner of some shards must wait for."""
        return [step for shard in shards for step in self._by_shard.get(shard, ())]

    def ids_of(self, session: Session, shard: int) -> set[str]:
        """Return the workflow IDs of a worker's stragglers in one shard."""
        entries = self._by_shard.get(shard, {}).items()
        return {step.workflow_id for step, entry in entries if entry.session is session}

    def declare(self, session: Session, message: Stragglers) -> None:
        """Add stragglers of a worker. Raises `SessionError`."""
        if self._counts[session] + len(message.steps) > STRAGGLERS_MAX:
            text = f"a session may have {STRAGGLERS_MAX:,} stragglers"
            raise SessionError(EndReason.FLOODING, text)
        stopped: list[Straggler] = []
        for step in message.steps:
            earlier = self._remove(step)
            is_stop_requested = earlier is not None and earlier.is_stop_requested
            self._by_shard[_shard(step)][step] = _Entry(session, is_stop_requested)
            self._counts[session] += 1
            if is_stop_requested:
                stopped.append(step)
        if stopped:
            session.send(StopStragglers(stopped))
        self._tell_holders(Stragglers, message.steps)

    def end(self, session: Session, message: StragglersEnded) -> None:
        """Remove stragglers of a worker. One that another worker has declared since then stays."""
        ended: list[Straggler] = []
        for step in message.steps:
            entry = self._by_shard[_shard(step)].get(step)
            if entry is None or entry.session.worker_id == session.worker_id:
                self._remove(step)
                ended.append(step)
        self._tell_holders(StragglersEnded, ended)

    def stop(self, session: Session, message: StopStragglers) -> None:
        """Pass an owner's request on, now or when the straggler's worker is back."""
        for step in message.steps:
            entry = self._by_shard[_shard(step)].get(step)
            if entry is not None and not entry.is_stop_requested:
                entry.is_stop_requested = True
                entry.session.send(StopStragglers([step]))

    def on_ended(self, session: Session, *, has_stopped: bool) -> None:
        """End the stragglers of a session when its shards would move, which may be now (SV-3)."""
        if has_stopped and session in self._counts:
            self._end_all(session)

    def end_lapsed(self, now_ns: int) -> None:
        """End the stragglers of the sessions whose lease has lapsed."""
        for session in list(self._counts):
            if session.is_ended and now_ns >= session.heartbeat_ns + self._lapse_ns:
                self._end_all(session)

    def _end_all(self, session: Session) -> None:
        entries = (item for steps in self._by_shard.values() for item in steps.items())
        ended = [step for step, entry in entries if entry.session is session]
        self.end(session, StragglersEnded(ended))

    def _remove(self, step: Straggler) -> _Entry | None:
        entry = self._by_shard[_shard(step)].pop(step, None)
        if entry is not None:
            self._counts[entry.session] -= 1
            if not self._counts[entry.session]:
                del self._counts[entry.session]
        return entry

    def _tell_holders(
        self, kind: type[Stragglers | StragglersEnded], steps: Iterable[Straggler]
    ) -> None:
        by_holder: defaultdict[Session, list[Straggler]] = defaultdict(list)
        for step in steps:
            if (holder := self._holder_of(step.workflow_id)) is not None:
                by_holder[holder].append(step)
        for holder, of_holder in by_holder.items():
            holder.send(kind(of_holder))


def _shard(step: Straggler) -> int:
    return shard_of(step.workflow_id, SHARD_COUNT)
