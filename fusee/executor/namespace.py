"""Fetch the engine's namespace before its first transactional step is called (DB-1).

The executor waits for it, rather than the step's function, which may be in a thread.
"""

import asyncio
from collections import deque
from collections.abc import Callable
from contextvars import Context

from fusee.api.requests import Caller, NamespaceRequest
from fusee.base.errors import EngineStopped, NoQuorum, NotPrimary, OutcomeUnknown, Overloaded
lazy from fusee.engine.core import Core
lazy from fusee.executor.attempt import Attempt

RETRY_S = 0.1


class NamespaceWait:
    """Holds the attempts of transactional steps until the namespace is known."""

    def __init__(
        self,
        core: Core,
        caller: Caller,
        loop: asyncio.AbstractEventLoop,
        resume: Callable[[Attempt], None],
        fail: Callable[[Attempt, Exception], None],
    ) -> None:
        """An attempt that has waited goes to `resume`, or to `fail` if there is no namespace."""
        self._core, self._caller, self._loop = core, caller, loop
        self._resume, self._fail = resume, fail
        self.waiting: deque[Attempt] = deque()
        self._namespace: str | None = None
        self._fetching: asyncio.Task[None] | None = None

    def delays(self, attempt: Attempt) -> bool:
        """Give an attempt the namespace. If that is unknown, keep the attempt and return True."""
        if self._namespace is not None:
            self._give(attempt)
            return False
        if self._fetching is None:
            work = self._fetch()
            self._fetching = self._loop.create_task(work, name="fusee-namespace", context=Context())
        self.waiting.append(attempt)
        return True

    def close(self) -> None:
        """Stop asking for the namespace."""
        if self._fetching is not None:
            self._fetching.cancel()

    def _give(self, attempt: Attempt) -> None:
        assert self._namespace is not None
        attempt.namespace, _, attempt.group_id = self._namespace.partition(" ")
        if self._core.encryption.encrypts:
            attempt.cipher = self._core.table.codec.cipher

    async def _fetch(self) -> None:
        answer: str | Exception | None = None
        while answer is None:
            try:
                answer = await self._caller.call(NamespaceRequest(with_group_id=True))
            except EngineStopped:
                return  # The steps run again after the next open.
            except NoQuorum, NotPrimary, OutcomeUnknown, Overloaded:
                await asyncio.sleep(RETRY_S)
            except Exception as error:
                answer = error
        self._fetching = None
        while self.waiting:
            attempt = self.waiting.popleft()
            if isinstance(answer, Exception):
                self._fail(attempt, answer)
            else:
                self._namespace = answer
                self._give(attempt)
                self._resume(attempt)
