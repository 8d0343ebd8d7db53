"""Asks the policy of `ModelSettings.retry` about errors that the step would not retry itself.

Such retries use the delays of `retry=`, and stay within both its attempts and the policy's
`max_retries`.
"""

import inspect

from agents import (
    ModelRetryNormalizedError,
    ModelRetrySettings,
    ModelTimeoutError,
    RetryDecision,
    RetryPolicyContext,
)

import fusee


class RetryPolicy:
    """The retry settings of one request."""

    def __init__(self, settings: ModelRetrySettings | None, *, is_stream: bool) -> None:
        self._settings, self._is_stream = settings, is_stream
        self.retries = 0
        """How often the settings have repeated the request. The SDK counts each in the usage."""

    async def repeats(self, error: Exception) -> bool:
        """Return whether the settings ask for another attempt, and count it."""
        retry, attempt = self._settings, fusee.current_step().attempt
        if retry is None or retry.policy is None or attempt > (retry.max_retries or 0):
            return False
        facts = ModelRetryNormalizedError(
            status_code=getattr(error, "status_code", None),
            error_code=getattr(error, "code", None),
            request_id=getattr(error, "request_id", None),
            message=str(error),
            is_timeout=isinstance(error, ModelTimeoutError),
        )
        answer = retry.policy(
            RetryPolicyContext(error, attempt, retry.max_retries or 0, self._is_stream, facts)
        )
        decision = await answer if inspect.isawaitable(answer) else answer
        is_repeated = decision.retry if isinstance(decision, RetryDecision) else bool(decision)
        self.retries += is_repeated
        return is_repeated
