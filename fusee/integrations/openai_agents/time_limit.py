"""Enforces `ModelSettings.timeout` within the step of a request.

The SDK's timer would be an operation in the journal, which a deploy could not add or remove. In the
SDK, the limit covers the client's retries, and `ModelSettings.retry` may start it again. Here it
covers the step's retries in the same way.

If the time runs out between two attempts, the error is raised when the next attempt is due. If a
`Retry-After` asks for more time than is left, it is raised at once.
"""

import time

from agents import ModelTimeoutError

import fusee
from fusee.integrations.openai_agents.retry_policy import RetryPolicy


class TimeLimit:
    """The time that one request has left. It starts again if the run has left memory."""

    def __init__(self, seconds: float, policy: RetryPolicy) -> None:
        self._seconds, self._policy = seconds, policy
        self._deadline: float | None = None

    def remaining(self) -> float:
        """Return the seconds until the limit. The first call starts the clock."""
        if self._deadline is None:
            self._deadline = time.monotonic() + self._seconds
        return self._deadline - time.monotonic()

    async def expire(self, *, may_repeat: bool) -> ModelTimeoutError:
        """Return an error for the step to retry if the settings ask for that, or raise."""
        error, self._deadline = ModelTimeoutError(self._seconds), None
        if may_repeat and await self._policy.repeats(error):
            return error
        raise fusee.NonRetryable(str(error)) from error
