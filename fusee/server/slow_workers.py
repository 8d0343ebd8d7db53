"""Find the workers that keep their leases, but are too slow to serve their shards (PG-10).

A call passes through its owner's loop several times. If each pass takes seconds, the call times
out, although the other workers could answer it at once.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from fusee.base.logging import logger

if TYPE_CHECKING:
    from fusee.server.leases import LeaseTable
    from fusee.server.session import Session

LOGGER = logger("fusee.server")
PROMPT_LEASES: Final = 0.25
"""A prompt worker echoes a stamp in its next heartbeat, within this part of a lease period."""
OVERDUE_LEASES: Final = 0.4
WELCOME_OVERDUE_LEASES: Final = 0.05
"""A prompt worker echoes the stamp of the welcome at once."""
REST_LEASES: Final = 12
"""For how many lease periods a slow worker gets no shards."""


class SlowWorkers:
    """Judges the workers of one reign by how soon they echo the stamp of an acknowledgement."""

    def __init__(self, leases: LeaseTable, lease_ns: int) -> None:
        self._leases = leases
        self._lease_ns = lease_ns
        self._late: dict[Session, tuple[int, bool]] = {}
        """Each worker's last overdue stamp since a prompt echo, and whether there was another."""

    def on_joined(self, session: Session) -> None:
        """Judge the echo of the welcome, with which a worker joins."""
        if session.heartbeat_ns - session.began_ns > WELCOME_OVERDUE_LEASES * self._lease_ns:
            self._late[session] = session.stamp, False

    def on_echo(self, session: Session, sent_ns: int) -> None:
        """Note that a session has echoed the stamp that it has owed since `sent_ns`."""
        if session.heartbeat_ns - sent_ns <= PROMPT_LEASES * self._lease_ns:
            self._late.pop(session, None)

    def tick(self, now_ns: int) -> None:
        """Rest the workers with two overdue stamps, and end the rests that are over."""
        leases, resting = self._leases, self._leases.resting
        self._late = late = {one: last for one, last in self._late.items() if not one.is_ended}
        for session in [one for one, until_ns in resting.items() if until_ns <= now_ns]:
            del resting[session]
            leases.on_workers_changed()
        for session in leases.workers.values():
            stamp, sent_ns = session.unread or (0, now_ns)
            is_overdue = now_ns - sent_ns > OVERDUE_LEASES * self._lease_ns
            if is_overdue and stamp != late.get(session, (0,))[0]:
                late[session] = stamp, session in late
        for session, (_, is_repeated) in late.items():
            if is_repeated and session not in resting and self._can_be_spared(session):
                LOGGER.diagnose("slow-worker", "worker %s is too slow for its shards", session.name)
                leases.rest(session, now_ns + REST_LEASES * self._lease_ns)

    def _can_be_spared(self, session: Session) -> bool:
        """Return whether at least half of its fleet's workers are prompt, and have its code."""
        workers = session.fleet.staff()
        prompt = (one for one in workers if not (one in self._late or one in self._leases.resting))
        able_count = sum(one.code >= session.code for one in prompt)
        return session in workers and 2 * able_count >= len(workers)
