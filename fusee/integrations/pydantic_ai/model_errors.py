"""Which errors of a model are retried, and how the last one reaches Pydantic AI."""

from typing import Any, NoReturn, cast

from pydantic_ai import exceptions
from pydantic_ai.durable_exec import model_error_retry_after
from pydantic_ai.exceptions import FallbackExceptionGroup, ModelAPIError, ModelHTTPError

import fusee
from fusee.integrations import frameworks

_PERMANENT = (exceptions.ModelQuotaExceededError, exceptions.ModelRequestRejectedError)
_TRANSIENT = (
    exceptions.ModelRateLimitError,
    exceptions.ModelUnavailableError,
    exceptions.ModelServerError,
    exceptions.ModelConnectionError,
    exceptions.ModelRequestTimeout,
    exceptions.ModelEmptyResponseError,
    ConnectionError,
    TimeoutError,
)


class ModelStepTimeout(fusee.StepTimeout, ModelAPIError):
    """The `timeout` of a request's last attempt, as an error for which a fallback applies.

    The base that is an `OSError` comes first, because only its `__new__` can allocate the class.
    """

    def __init__(self, model_name: str, message: str) -> None:
        ModelAPIError.__init__(self, model_name, message)

    def __reduce__(self) -> tuple[type, tuple[str, str]]:
        return type(self), (self.model_name, self.message)


def _is_transient(error: BaseException) -> bool:
    if isinstance(error, FallbackExceptionGroup):
        return any(map(_is_transient, error.exceptions))
    if isinstance(error, ModelHTTPError) and not isinstance(error, _PERMANENT + _TRANSIENT):
        return frameworks.is_transient_status(error.status_code)
    return isinstance(error, _TRANSIENT)


def fail_attempt(error: Exception) -> NoReturn:
    """Raise what tells the step's policy whether and when to repeat the request."""
    if not _is_transient(error):
        raise fusee.NonRetryable(f"{type(error).__name__}: {error}") from error
    delay = model_error_retry_after(error, maximum=frameworks.RETRY_AFTER_SECONDS_MAX)
    if delay is not None:
        raise frameworks.retry_after(delay, error) from error
    raise error


def model_error(error: BaseException) -> BaseException:
    """Return the model's own error, given the one that its step has ended with."""
    error = frameworks.own_error(error)
    if type(error) is fusee.NonRetryable and error.__cause__ is not None:
        error = error.__cause__
    return with_http_class(error)


def with_http_class(error: BaseException) -> BaseException:
    """Make a rebuilt error a `ModelHTTPError` again, if the original was one.

    Pydantic AI gives a class such as "rate limit with an HTTP status" the name of its category, so
    the journal names only the category.
    """
    if isinstance(error, FallbackExceptionGroup):
        for member in error.exceptions:
            with_http_class(member)
    elif isinstance(error, ModelAPIError) and not isinstance(error, ModelHTTPError):
        classes = {
            cls.__qualname__: cls
            for base in ModelHTTPError.__subclasses__()
            for cls in base.__subclasses__()
            if issubclass(cls, type(error))
        }
        if hasattr(error, "status_code") and type(error).__qualname__ in classes:
            cast("Any", error).__class__ = classes[type(error).__qualname__]
    return error
