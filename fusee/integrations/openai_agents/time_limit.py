"""Enforces `ModelSettings.timeout` within the step of a request.

The SDK's timer would be an operation in the journal, which a deploy could not add or remove. In the
SDK, the limit covers the client's retries, and `ModelSettings.retry` may start it again. Here it
covers the step's retries in the same way.
"""

from __future__ import annotations

import inspect
import time

from agents import (
    ModelRetryNormalizedError,
    ModelRetrySettings,
    ModelTimeoutError,
    RetryDecision,
    RetryPolicyContext,
)

import fusee


class TimeLimit:
    """The time that one request has left. It starts again if the run has left memory."""

    def __init__(self, seconds: float, retry: ModelRetrySettings | None) -> None:
        self._seconds, self._retry = seconds, retry
        self._deadline: float | None = None
        self.retries = 0
        """How often the settings have repeated the request. The SDK counts each in the usage."""

    def remaining(self) -> float:
        """Return the seconds until the limit. The first call starts the clock."""
        if self._deadline is None:
            self._deadline = time.monotonic() + self._seconds
        return self._deadline - time.monotonic()

    async def expire(self, *, may_repeat: bool, is_stream: bool) -> ModelTimeoutError:
        """Return an error for the step to retry if the settings ask for that, or raise."""
        error, self._deadline = ModelTimeoutError(self._seconds), None
        if may_repeat and await self._is_retried(error, is_stream=is_stream):
            self.retries += 1
            return error
        raise fusee.NonRetryable(str(error)) from error

    async def _is_retried(self, error: ModelTimeoutError, *, is_stream: bool) -> bool:
        retry, attempt = self._retry, fusee.current_step().attempt
        if retry is None or retry.policy is None or attempt > (retry.max_retries or 0):
            return False
        facts = ModelRetryNormalizedError(message=str(error), is_timeout=True)
        answer = retry.policy(
            RetryPolicyContext(error, attempt, retry.max_retries or 0, is_stream, facts)
        )
        decision = await answer if inspect.isawaitable(answer) else answer
        return decision.retry if isinstance(decision, RetryDecision) else bool(decision)
