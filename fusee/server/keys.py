"""Keep all workers of a server on one encryption key (EN-7).

The *key in use* is the one with which the workers encrypt. The server knows only its ID, which
every ciphertext shows in the clear, so it needs no record of its own.
"""

from collections.abc import Iterable, Iterator, Sequence

from fusee.base.errors import RunStoreDamaged
from fusee.base.limits import SESSIONS_MAX
from fusee.base.logging import logger
from fusee.engine.encryption.stored_keys import newest_key_id
from fusee.wire.worker_messages import EndReason, SessionEnd
lazy from fusee.base.clock import Clock
lazy from fusee.engine.runs.run_table import RunTable
lazy from fusee.server.session import Session

LOGGER = logger("fusee.server")
ABSENCE_NS = 300 * 1_000_000_000
"""How long a worker that may return holds back the change to a key that it lacks."""
_NAMED_KEYS_MAX = 5


class KeyInUse:
    """The key in use during one reign."""

    def __init__(self, table: RunTable, clock: Clock) -> None:
        self.key_id = ""
        """Empty until a worker has named its keys."""
        self._table = table
        self._clock = clock
        self._absent: dict[bytes, tuple[Sequence[str], int]] = {}
        """The keys of each worker that may return, and the time until which it is awaited."""

    def check(self, key_ids: Sequence[str], sessions: Iterable[Session]) -> SessionEnd | None:
        """Return the refusal of a worker with these keys, or None.

        While no connected worker has the key in use, the data decides: a worker with a wrong key
        that came first, and wrote nothing, must not lock out the others.
        """
        if not key_ids or self.key_id in key_ids:
            return None
        if not any(self.key_id in worker.key_ids for worker in _workers_in(sessions)):
            try:
                self.key_id = newest_key_id(self._table) or key_ids[0]
            except RunStoreDamaged as error:
                return SessionEnd(EndReason.STORE_DAMAGED, str(error)[:500])
        return self.refusal_of(key_ids)

    def refusal_of(self, key_ids: Sequence[str]) -> SessionEnd | None:
        """Like `check`, for the present key. A worker of an older release names no keys."""
        if not key_ids or self.key_id in key_ids:
            return None
        named = ", ".join(key_ids[:_NAMED_KEYS_MAX]) + (
            ", ..." if key_ids[_NAMED_KEYS_MAX:] else ""
        )
        return SessionEnd(
            EndReason.WRONG_KEY,
            f"this directory is encrypted with key {self.key_id}, and the worker has only"
            f" {'key' if len(key_ids) == 1 else 'the keys'} {named}: give it the key file of the"
            f" other workers. To rotate keys, keep key {self.key_id} in the file",
        )

    def on_ended(self, session: Session, *, has_stopped: bool) -> None:
        """Remember the keys of a worker, unless it has stopped or has said that it leaves."""
        self._absent.pop(session.worker_id, None)
        if self.key_id in session.key_ids and not (has_stopped or session.is_leaving):
            until_ns = self._clock.monotonic_ns() + ABSENCE_NS
            self._absent[session.worker_id] = session.key_ids, until_ns
            if len(self._absent) > SESSIONS_MAX:
                del self._absent[next(iter(self._absent))]

    def follow_workers(self, sessions: Iterable[Session]) -> None:
        """Change to a key that is the first one of every worker, unless an absent one lacks it."""
        firsts = {worker.key_ids[0] if worker.key_ids else "" for worker in _workers_in(sessions)}
        if len(firsts) == 1 and (first := firsts.pop()) not in ("", self.key_id):
            now_ns, absent = self._clock.monotonic_ns(), self._absent.values()
            if any(first not in key_ids and now_ns < until_ns for key_ids, until_ns in absent):
                return
            LOGGER.info("the workers now encrypt with key %s", first)
            self.key_id = first


def _workers_in(sessions: Iterable[Session]) -> Iterator[Session]:
    return (session for session in sessions if session.takes_shards)
