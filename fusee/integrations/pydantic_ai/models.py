"""What a step may change about a request without changing the answer that the agent gets."""

# pyright: reportPrivateUsage=false

from collections.abc import Iterator
from typing import Any

from pydantic_ai.models import Model
from pydantic_ai.models.fallback import FallbackModel
from pydantic_ai.models.wrapper import WrapperModel

_ANSWER_CHECKS = (
    "response_handlers",
    "content_filter",
    "output_token_limit",
    "empty_error_response",
)
"""The parts of a `FallbackModel`'s `fallback_on` that it does not apply to a stream."""


def layers_of(model: Any) -> Iterator[Any]:
    """Yield a model, and each model to which it may pass a request."""
    yield model
    if isinstance(model, WrapperModel):
        yield from layers_of(model.wrapped)
    elif isinstance(model, FallbackModel):
        for candidate in model.models:
            yield from layers_of(candidate)


def has_fallback(model: Any) -> bool:
    """Return whether a model is a `FallbackModel`, which cannot leave a stream that has begun."""
    return any(isinstance(layer, FallbackModel) for layer in layers_of(model))


def leaves_retries_to_step(model: Any) -> bool:
    """Return whether to set `max_retries=0`. A model that lacks the setting warns about it.

    A model that has several candidates handles their errors before the step could retry them.
    """
    if isinstance(model, WrapperModel):
        return leaves_retries_to_step(model.wrapped)
    if getattr(model, "models", None):
        return False
    return isinstance(model, Model) and "max_retries" not in model.unsupported_settings


def skipped_by_stream(model: Any) -> str | None:
    """Name the code that an ordinary request runs and a streamed one does not, if there is any."""
    for layer in layers_of(model):
        for owner in (layer, *layer.__class__.__mro__):
            defined = getattr(owner, "__dict__", ())
            if "request" in defined and "request_stream" not in defined:
                return f"{layer.__class__.__name__}.request"
        if isinstance(layer, FallbackModel) and any(
            getattr(layer._predicates, check, None) for check in _ANSWER_CHECKS
        ):
            return "the FallbackModel's check of the answer"
    return None
