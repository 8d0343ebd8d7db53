"""Whether a call fits its task, whose parameters or decorators may be those of another build.

A decorator may add, drop or rename arguments. The parameters of the function behind it therefore
prove a mismatch only if the same decorators have passed these arguments on unchanged before.
Otherwise only a call can tell.
"""

import inspect
import traceback
import zlib
from collections.abc import Callable
from functools import cache
from typing import Any

from fusee.integrations.django.tasks import api
from fusee.integrations.django.tasks.call import Call, Shape

_signature = cache(inspect.signature)


def mismatch_of(task: api.Task[..., Any], args: list[Any], kwargs: dict[str, Any]) -> str:
    """Return why some arguments do not fit the parameters of a task, or ""."""
    function: Callable[..., Any] = task.func
    try:
        _signature(function).bind(*[None] * task.takes_context, *args, **kwargs)
    except TypeError as error:
        return str(error)
    return ""


def known_mismatch(
    task: api.Task[..., Any], call: Call, args: list[Any], kwargs: dict[str, Any]
) -> str:
    """Return why this build's task cannot take a call, if that is known in advance, or ""."""
    shape = shape_of(task.func)
    for refuser, reason in call.refusals:
        if refuser == shape:
            return reason
    if call.shape is None or call.shape[0] == shape[0]:
        # Arguments that have never fitted are a mistake, or a decorator completes them.
        is_certain = call.fits
    else:
        is_certain = not hasattr(task.func, "__wrapped__")
    return mismatch_of(task, args, kwargs) if is_certain else ""


def is_refusal(task: api.Task[..., Any], call: Call, error: BaseException) -> bool:
    """Return whether a task's decorators could not call it, and the call is another build's."""
    *decorators, function = _layers(task.func)
    if not decorators or type(error) is not TypeError or call.shape in (None, shape_of(task.func)):
        return False
    code = getattr(function, "__code__", None)
    if any(frame.f_code is code for frame, _ in traceback.walk_tb(error.__traceback__)):
        return False
    # Python names the function whose parameters do not fit. `wraps` gives all layers that name.
    return str(error).startswith(f"{function.__qualname__}() ")


@cache
def shape_of(function: Callable[..., Any]) -> Shape:
    """Return checksums of a function's decorators and of its parameters."""
    *decorators, inner = map(_described, _layers(function))
    return zlib.crc32(" ".join(decorators).encode()), zlib.crc32(inner.encode())


def _layers(function: Callable[..., Any]) -> list[Callable[..., Any]]:
    """Return the wrappers of a function from the outside in, and then the function."""
    layers = [function]
    while (inner := getattr(layers[-1], "__wrapped__", None)) is not None and inner not in layers:
        layers.append(inner)
    return layers


def _described(layer: Callable[..., Any]) -> str:
    """Describe one layer. Annotations and the values of defaults may differ between processes."""
    if not inspect.isfunction(layer):
        return type(layer).__qualname__
    code = layer.__code__
    stars = code.co_flags & (inspect.CO_VARARGS | inspect.CO_VARKEYWORDS)
    names = code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]
    defaults = len(layer.__defaults__ or ()), sorted(layer.__kwdefaults__ or ())
    return repr(
        (code.co_qualname, code.co_posonlyargcount, code.co_argcount, stars, names, defaults)
    )
