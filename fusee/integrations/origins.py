"""Tell a new start from a repeated one after a restore, which uses idempotency keys again (DB-25).

The *origin* of a run is the request ID of its start, if an outbox row or the caller has given it.
Children and the runs that continue a run inherit it. The stored results of such a run begin with a
tag, which is never encrypted:

    0xFF | origin (16 bytes) | the run's place in its chain (4) | group ID (16) | the value

A result with another origin or place belongs to another run, so the step uses a key that ends with
its own origin and place. A repeated start may get another ordinal than the first time, so a step of
a restored engine also searches the keys of the neighbouring ordinals.

If an outbox row has no request ID, and its workflow ID may complete only once, its origin ends with
a hash of that ID. Two such rows probably ask for the same work, so an equal call under the same key
returns the stored result, with a warning.

If such a row may run its ID again, its origin ends with a hash of its own first half. The step then
cannot tell whether an equal call under its key was the same work, so an operator decides (DB-32).

A result at a neighbouring position, or of a child with another ordinal, may be that of the same
call or of an equal one. The step cannot tell, so it does its work and warns.
"""

from typing import Final

from fusee.api.run_options import origin_in
from fusee.base.checksum import hash128
from fusee.engine.runs.run_state import AttemptState
lazy from fusee.executor.attempt import Attempt
lazy from fusee.integrations.connection import Connection
lazy from fusee.record.kinds import StartMeaning

SEARCHED_DISTANCE = 100
"""By how many ordinals or positions, in each direction, a repeated step may have moved."""
_TAGGED: Final = b"\xff"
"""No other stored value begins with this byte."""
_PLACE_END, _TAG_BYTES = 21, 37
_RANDOM_BYTES = 8
"""The part of a generated request ID that stays random. The run store indexes its beginning."""
_INHERITED: Final = 2**32 - 1
"""The place of a run that another request has started, such as a child. It identifies no run,
because one origin may start several children of one ID."""
_FIND_MOVED = f"""
    WITH RECURSIVE distances (n) AS (
        SELECT CAST(-{SEARCHED_DISTANCE} AS BIGINT)
        UNION ALL SELECT n + 1 FROM distances WHERE n < {SEARCHED_DISTANCE}
    )
    SELECT step_key, result FROM fusee_results WHERE namespace = :namespace AND step_key IN (
        SELECT :head || CAST(n + :ordinal AS TEXT) || :tail FROM distances
        UNION ALL SELECT :head || CAST(n + :ordinal AS TEXT) || :own_tail FROM distances
        UNION ALL SELECT :run_head || CAST(n + :position AS TEXT) FROM distances
    ) AND substr(result, 1, {_PLACE_END}) = :run AND substr(result, 1, {_TAG_BYTES}) != :tag"""
"""The same group has the same request ID twice only if it had deleted the first run (ID-2)."""


class Origin:
    """The origin of one step's run, which may have none."""

    def __init__(self, attempt: Attempt) -> None:
        task = attempt.task
        assert type(task) is AttemptState
        self._key, self._namespace = attempt.key, attempt.namespace
        self._request_id = origin_in(task.started.headers)
        self.tag = b""
        """What the stored result begins with."""
        self._is_restored = attempt.group_id not in ("", attempt.namespace)
        self._is_own = is_own = self._request_id == task.started.request_id
        self._run = task.run
        self._may_have_moved = False
        if self._request_id:
            ordinal = int(self._key.rsplit("/", 2)[1])
            place = (ordinal - task.run.first_ordinal) % _INHERITED if is_own else _INHERITED
            group_id = bytes.fromhex(attempt.group_id).ljust(16, b"\0")
            self.tag = _TAGGED + self._request_id + place.to_bytes(4) + group_id
            self._may_have_moved = attempt.group_id != attempt.namespace

    @property
    def own_key(self) -> str:
        """The key of the step's row if another run has the usual one."""
        return self._key + self._suffix

    @property
    def _suffix(self) -> str:
        return f"~{self.tag[1:_PLACE_END].hex()}"

    def is_same(self, stored: bytes | None) -> bool | None:
        """Return whether a result has this origin and place, or None if either has no origin."""
        if not self.tag or stored is None or bytes(stored[:1]) != _TAGGED:
            return None
        return bytes(stored[:_PLACE_END]) == self.tag[:_PLACE_END]

    def may_repeat(self, stored: bytes) -> bool:
        """Return whether a tagged result has this place, and an origin tied to the same ID."""
        shared = slice(len(_TAGGED) + _RANDOM_BYTES, _PLACE_END)
        return bytes(stored[shared]) == self.tag[shared]

    @property
    def is_ambiguous(self) -> bool:
        """Whether the start may as well repeat an equal one as ask for new work."""
        return bool(self._request_id) and self._request_id == as_ambiguous(self._request_id)

    @property
    def meaning(self) -> StartMeaning:
        """What an operator has said about the start."""
        return self._run.start_meaning

    def may_be_of_another_message(self, stored: bytes) -> bool:
        """Return whether a result may follow a forgotten signal or update. Those have no origin."""
        if not self._is_restored or (self.tag and bytes(stored[:_TAG_BYTES]) == self.tag):
            return False
        signals = self._run.signals
        return self._run.updates is not None or (signals is not None and bool(signals.count))

    def is_same_call(self, key: str) -> bool:
        """Return whether a key from `find_moved` is certainly an earlier key of this step."""
        position = key.rpartition("/")[2].removesuffix(self._suffix)
        return self._is_own and position == self._key.rpartition("/")[2]

    async def find_moved(self, connection: Connection) -> list[tuple[str, bytes]]:
        """Return the neighbouring keys and results that this start has stored before a restore."""
        if not self._may_have_moved:
            return []
        workflow_id, ordinal, position = self._key.rsplit("/", 2)
        found = await connection.execute(
            _FIND_MOVED,
            namespace=self._namespace,
            ordinal=int(ordinal),
            position=int(position),
            head=f"{workflow_id}/",
            run_head=f"{workflow_id}/{ordinal}/",
            tail=f"/{position}",
            own_tail=f"/{position}{self._suffix}",
            run=self.tag[:_PLACE_END],
            tag=self.tag,
        )
        return [(key, stored) for key, stored in found.rows]


def tied_to_id(request_id: bytes, workflow_id: str) -> bytes:
    """Return a generated request ID with the end that `Origin.may_repeat` compares."""
    return request_id[:_RANDOM_BYTES] + hash128(b"\0", workflow_id.encode())[_RANDOM_BYTES:]


def as_ambiguous(request_id: bytes) -> bytes:
    """Return a generated request ID with the end by which `Origin.is_ambiguous` knows it."""
    random = request_id[:_RANDOM_BYTES]
    return random + hash128(b"\1", random)[_RANDOM_BYTES:]


def without_tag(stored: bytes) -> bytes:
    """Return the value of a stored result."""
    return stored[_TAG_BYTES:] if bytes(stored[:1]) == _TAGGED else stored
