"""Have workers and clients test new connections, and keep their answers (SV-22, SV-23).

A session with the primary does not show whether its worker could follow a failover.

A session outlives the files with which it began, so its handshake does not say whether the next
one would succeed. Only the other side knows its present files, and which authorities it trusts.
The server asks for the checks, so that it can bound the handshakes that they cause.
"""

from collections.abc import Callable
from heapq import nsmallest

from fusee.base.worker_report import SessionCertificate, StrandedSession
from fusee.io.net.tls import ChainEnd
from fusee.server.session import Session, printable
from fusee.wire.worker_messages import CertificatesChecked, CheckConnections, ServersReached
lazy from fusee.base.clock import Clock

FIRST_NS = 2_000_000_000
"""The age of a session at its first check. A client that only makes one call is gone by then."""
EVERY_NS = 60_000_000_000
AFTER_FAULT_NS = 10_000_000_000
"""The shorter interval after a fault that an operator is probably correcting."""
CHECKS_PER_TICK_MAX = 5
MISSES_MIN = 2
"""One check may miss a server only because that is starting or stopping.

That cannot explain a check in which no address has failed: the URL then lists too few.
"""


class ConnectionChecks:
    """The checks of one reign."""

    def __init__(self, clock: Clock, count_servers: Callable[[], int]) -> None:
        """`count_servers` returns how many servers of the group are up, including this one."""
        self._count_servers = count_servers
        self._clock = clock
        self._due_ns: dict[Session, int] = {}
        self._answers: dict[Session, CertificatesChecked] = {}
        self._misses: dict[Session, tuple[int, ServersReached]] = {}
        """How many checks in a row have reached too few servers, and the last answer."""

    def add(self, session: Session) -> None:
        """Begin to ask a session whose hello has offered the checks."""
        self._due_ns[session] = self._clock.monotonic_ns() + FIRST_NS

    def remove(self, session: Session) -> None:
        """Forget a session that has ended."""
        self._due_ns.pop(session, None)
        self._answers.pop(session, None)
        self._misses.pop(session, None)

    def repeat_all(self) -> None:
        """Make every check due, because this server has new certificate files."""
        self._due_ns = dict.fromkeys(self._due_ns, self._clock.monotonic_ns())

    def tick(self) -> None:
        """Ask for the checks that have been due for longest."""
        now_ns, due_ns = self._clock.monotonic_ns(), self._due_ns
        due = [session for session, at_ns in due_ns.items() if at_ns <= now_ns]
        for session in nsmallest(CHECKS_PER_TICK_MAX, due, key=due_ns.__getitem__):
            due_ns[session] = now_ns + EVERY_NS
            session.send(CheckConnections())

    def on_answer(self, session: Session, answer: CertificatesChecked) -> None:
        """Keep the result of a check."""
        if session not in self._due_ns:
            return
        self._answers[session] = answer
        if answer.refusal or answer.rejection or answer.expires_at_s <= self._now_s():
            self._repeat_soon(session)

    def on_reached(self, session: Session, answer: ServersReached) -> None:
        """Compare the servers that a session reaches with those that are up."""
        misses, _ = self._misses.pop(session, (0, None))
        if session in self._due_ns and answer.count < self._count_servers():
            self._misses[session] = misses + 1, answer
            self._repeat_soon(session)

    def _repeat_soon(self, session: Session) -> None:
        again_ns = self._clock.monotonic_ns() + AFTER_FAULT_NS
        self._due_ns[session] = min(self._due_ns[session], again_ns)

    def stranded(self) -> list[StrandedSession]:
        """Return the sessions that some failover would cut off."""
        return [
            StrandedSession(one.name, one.takes_shards, answer.count, printable(answer.failure))
            for one, (misses, answer) in self._misses.items()
            if misses >= MISSES_MIN or not answer.failure
        ]

    def troubled(self) -> list[SessionCertificate]:
        """Return the sessions whose certificates need attention, the earliest expiry first."""
        now_s = self._now_s()
        found = [
            _certificate_of(session, answer, now_s)
            for session, answer in self._answers.items()
            if answer.refusal or answer.rejection or answer.due_at_s <= now_s
        ]
        return sorted(found, key=lambda one: one.expiry.expires_at_s)

    def _now_s(self) -> float:
        return self._clock.wall_us() / 1e6


def _certificate_of(
    session: Session, answer: CertificatesChecked, now_s: float
) -> SessionCertificate:
    end = ChainEnd(printable(answer.issuer_name), answer.expires_at_s, answer.due_at_s)
    expiry = end.expiry(now_s, printable(answer.rejection))
    return SessionCertificate(session.name, session.takes_shards, expiry, printable(answer.refusal))
