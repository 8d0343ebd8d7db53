"""The `@step` decorator, and `StepSpec`, which holds what the engine needs to run a step.

Any callable can be a step. `@step(...)` only attaches options and returns the function itself, so
other code can still call it normally.
"""

import contextlib
import functools
import inspect
import sys
from collections.abc import Callable, Iterable, Iterator
from traceback import walk_stack
from types import BuiltinFunctionType, FunctionType, MethodType, ModuleType
from typing import Any, Generic, TypeGuard, TypeVar, cast, get_args, overload

import msgspec

from fusee.base.durations import seconds
from fusee.base.errors import NonRetryable
from fusee.base.logging import diagnose_definition, logger
from fusee.base.names import check_name
from fusee.engine.steps.permits import LimitUse
from fusee.engine.steps.step_options import NO_OPTIONS, OnCancel, StepOptions
from fusee.sdk.limits import BaseLimit, LimitOption, uses_of
from fusee.sdk.retry import Duration, Retry
from fusee.values.codec.payload import LOCAL_SIGNATURES, Codec
from fusee.values.codec.plan import class_of
from fusee.values.codec.signature import (
    BasicSignature,
    CallSignature,
    layers_of,
    name_of,
    step_signature,
)

Input = TypeVar("Input")
Result = TypeVar("Result")

LOGGER = logger("fusee")
_DECLARATION = "__fusee_step__"
_BOUND_SIGNATURE = "__fusee_bound_signature__"
_LOCAL_SIGNATURES_MAX = 1024

SPEC = "__fusee_spec__"
TRANSACTIONAL = "__fusee_transactional__"
"""This attribute is True on the function of a transactional step; see `fusee.integrations`."""
UNWRAP = "__fusee_unwrap__"
"""On such a function, this may remove the decorators that would take over its commit (DB-29)."""


class _Declaration(msgspec.Struct, frozen=True):
    """What `@step(...)` has attached to a callable."""

    options: StepOptions = NO_OPTIONS
    in_process: bool = False
    is_innermost: bool = True
    """False if it stands above `@staticmethod` or `@classmethod`; see `_basic_options`."""


def make_options(
    name: str | None = None,
    retry: Retry | None = None,
    timeout: Duration | None = None,
    read_only: bool | None = None,
    on_cancel: OnCancel | None = None,
    *,
    heartbeat: Duration | None = None,
    limit: LimitOption | None = None,
    pool: str | None = None,
    pool_timeout: Duration | None = None,
    at_most_once: bool | None = None,
) -> StepOptions:
    """Validate the options that a user has given, and convert durations to seconds."""
    if name is not None:
        check_name(name, what="step name")
    if retry is not None and not isinstance(retry, Retry):  # pyright: ignore[reportUnnecessaryIsInstance]
        raise TypeError(f"retry={retry!r}: give a fusee.Retry(...)")
    timeout_s = positive_seconds("timeout", timeout)
    heartbeat_s = positive_seconds("heartbeat", heartbeat)
    if on_cancel is not None and on_cancel not in get_args(OnCancel):
        raise ValueError(f"on_cancel={on_cancel!r}: one of 'wait', 'try', 'abandon'")
    limits = None if limit is None else uses_of(limit)
    if pool is not None:
        check_name(pool, what="pool name")
    pool_timeout_s = (
        None if pool_timeout is None else positive_seconds("pool_timeout", pool_timeout)
    )
    if at_most_once is not None and type(at_most_once) is not bool:
        raise TypeError(f"at_most_once={at_most_once!r}: give True or False")
    return StepOptions(
        name,
        retry,
        timeout_s,
        read_only,
        on_cancel,
        heartbeat_s,
        limits,
        pool,
        pool_timeout_s,
        at_most_once,
    )


def positive_seconds(option: str, duration: Duration | None) -> float | None:
    """Return a time limit in seconds, or None for no limit. Raises `ValueError` for zero."""
    duration_s = None if duration is None else seconds(duration)
    if duration_s == 0:
        raise ValueError(f"{option}={duration!r}: a step needs time; leave it out for no limit")
    return duration_s


@overload
def step[F: Callable[..., Any]](fn: F, /) -> F: ...
@overload
def step[F: Callable[..., Any]](
    *,
    name: str | None = None,
    retry: Retry | None = None,
    timeout: Duration | None = None,
    read_only: bool | None = None,
    on_cancel: OnCancel | None = None,
    process: bool = False,
    heartbeat: Duration | None = None,
    limit: LimitOption | None = None,
    pool: str | None = None,
    at_most_once: bool | None = None,
) -> Callable[[F], F]: ...
def step[F: Callable[..., Any]](
    fn: F | None = None,
    /,
    *,
    name: str | None = None,
    retry: Retry | None = None,
    timeout: Duration | None = None,
    read_only: bool | None = None,
    on_cancel: OnCancel | None = None,
    process: bool = False,
    heartbeat: Duration | None = None,
    limit: LimitOption | None = None,
    pool: str | None = None,
    at_most_once: bool | None = None,
) -> F | Callable[[F], F]:
    """Set the options of a step function, as `@fusee.step(retry=fusee.Retry(5))`.

    The decorator is optional, because `ctx.step` takes any callable. It may be placed above or
    below other decorators, including `@staticmethod` and `@classmethod`.

    Args:
        fn: The function, when the decorator is used without parentheses.
        name: The step's name in the journal. The default is the function's qualified name.
        retry: The retry policy. By default the step gets one attempt.
        timeout: The time limit of one attempt, from the start of the function. The default is no
            limit.
        read_only: Whether the function changes nothing outside the process. It may then run before
            earlier records are durable, and run again with other inputs after a crash.
        on_cancel: What happens to a running attempt if the step is cancelled. With "wait" (the
            default) the function is asked to stop, and the run stays open for its outcome. With
            "try" it is asked to stop, but the run may end first. With "abandon" it is left running.
        process: Whether to run the function in a step process, so that its computation does not
            slow the engine. It must be a plain `def` at the top level of a module.
        heartbeat: The longest time for which an attempt may go without calling
            `current_step().heartbeat()`. It then fails with `HeartbeatTimeout`.
        limit: A `Limit` or `RateLimit`, or a list of them. Each attempt waits for their permits.
        pool: The name of a pool. A process that serves that pool then calls the function; see
            `Engine.serve` and `fusee work`.
        at_most_once: Whether an attempt that may have begun is never called again, as after a
            crash. It fails with `StepInterrupted` instead, and `retry` decides what follows.

    Returns:
        The function itself. For a callable that cannot hold attributes, such as a bound method or a
        builtin, a `functools.partial` that carries the options.

    Raises:
        TypeError: If an option has the wrong type, or the function cannot run in a step process or
            a pool.
        ValueError: If a name or a duration is invalid.
    """
    if type(process) is not bool:
        raise TypeError(
            f"process={process!r}: give True or False; Engine.open(step_processes=) sets how many"
        )
    options = make_options(
        name,
        retry,
        timeout,
        read_only,
        on_cancel,
        heartbeat=heartbeat,
        limit=limit,
        pool=pool,
        at_most_once=at_most_once,
    )

    def decorate(target: F) -> F:
        # Attribute access returns the function inside these two, so it must carry the options.
        is_descriptor = isinstance(target, (staticmethod, classmethod))
        function: Any = cast("Any", target).__func__ if is_descriptor else target
        if not callable(function):
            raise TypeError(f"@step decorates a function, not {target!r}")
        if process:
            _check_importable(function)
        if pool:
            _check_declared_pool(function)
        declaration = _Declaration(options, process, not is_descriptor)
        _warn_if_declared(function, declaration)
        try:
            setattr(function, _DECLARATION, declaration)
        except AttributeError, TypeError, ValueError:  # ValueError: a frozen pydantic model
            return decorate(cast("F", functools.partial(target)))
        with contextlib.suppress(AttributeError, TypeError, ValueError):
            delattr(function, SPEC)  # It was built from the earlier options.
        return target

    return decorate if fn is None else decorate(fn)


class remote_step(Generic[Input, Result]):  # noqa: N801 - it is used like `step`
    """A step whose code is elsewhere, as in `remote_step[Invoice, str]("render", pool="node")`.

    The type arguments are those of its one input and of its result. Call it like any step, with
    `ctx.step(render, invoice)`. A step worker in any language runs it.

    Args:
        name: The name by which step workers know the step. It is also its name in the journal.
        pool: The pool whose step workers run it.
        retry: The retry policy.
        timeout: The time limit of one attempt, from when a step worker takes it.
        on_cancel: What a cancellation does to a running attempt; see `fusee.step`.
        heartbeat: The longest time for which an attempt may go without a heartbeat.
        limit: A `Limit` or `RateLimit`, or a list of them.
        at_most_once: Whether no attempt may be called twice; see `fusee.step`.

    Raises:
        TypeError: If an option has the wrong type.
        ValueError: If a name or a duration is invalid.
    """

    def __init__(
        self,
        name: str,
        *,
        pool: str,
        retry: Retry | None = None,
        timeout: Duration | None = None,
        on_cancel: OnCancel | None = None,
        heartbeat: Duration | None = None,
        limit: LimitOption | None = None,
        at_most_once: bool | None = None,
    ) -> None:
        check_name(name, what="step name")
        check_name(pool, what="pool name")
        declaration = _Declaration(
            make_options(
                name,
                retry,
                timeout,
                None,
                on_cancel,
                heartbeat=heartbeat,
                limit=limit,
                pool=pool,
                at_most_once=at_most_once,
            )
        )
        # The simulator tells steps apart by their modules and names.
        vars(self).update({_DECLARATION: declaration, "__qualname__": name, "__module__": pool})

    def __call__(self, input: Input, /) -> Result:
        """Raise `NonRetryable`: only a step worker has the code."""
        name = name_of(self)
        raise NonRetryable(
            f"the code of step '{name}' is elsewhere: call it with ctx.step(...), and in a test"
            " replace it with Simulator.stub"
        )

    # Both are computed at first use, because `typing` sets `__orig_class__` after `__init__`.

    @functools.cached_property
    def __signature__(self) -> inspect.Signature:
        taken, returned = get_args(getattr(self, "__orig_class__", None)) or (Any, Any)
        only = inspect.Parameter("input", inspect.Parameter.POSITIONAL_ONLY, annotation=taken)
        return inspect.Signature([only], return_annotation=returned)

    @functools.cached_property
    def __fusee_spec__(self) -> StepSpec:
        return StepSpec(self)


def _is_called_by_module() -> bool:
    """Return whether the nearest caller outside this file is the top level of a module."""
    frames = (frame for frame, _ in walk_stack(inspect.currentframe()))
    caller = next(frame for frame in frames if frame.f_code.co_filename != __file__)
    return caller.f_code.co_name == "<module>"


def _warn_if_declared(function: Callable[..., Any], declaration: _Declaration) -> None:
    """Warn if a declaration replaces a different one, which other code may still rely on."""
    earlier = _own_attributes(function).get(_DECLARATION)
    if not isinstance(earlier, _Declaration):
        return
    if (earlier.options, earlier.in_process) == (declaration.options, declaration.in_process):
        return
    # `functools.wraps` copies a declaration to the wrapper. The original stays as it is.
    if not any(_declaration_of(inner) is earlier for inner in layers_of(function)[1:]):
        text = (
            f"fusee.step has declared {name_of(function)} before, with other options. The new"
            " options replace those for every call of that function. To use both, declare it once,"
            " and call it as in ctx.options(pool=..., retry=...).step(...)"
        )
        if _is_called_by_module():  # A test may declare a function again for each of its engines.
            diagnose_definition("step-declared-twice", text, is_strict=True)
        else:
            subject = getattr(function, "__module__", ""), name_of(function)
            LOGGER.diagnose("step-declared-twice", "%s", text, subject=subject)


def _holds_object(fn: Callable[..., Any]) -> bool:
    """Return whether a callable is a method or an object of the application, or wraps a method."""
    is_object = _is_plain_object(fn) and not isinstance(fn, remote_step)
    return is_object or any(isinstance(one, MethodType) for one in layers_of(fn))


def _check_declared_pool(fn: Callable[..., Any]) -> None:
    """Raise `TypeError` unless `@step(pool=...)` stands on a function, perhaps one in a class."""
    if _holds_object(fn):
        raise TypeError(
            f"@step(pool=...) needs a plain function, and {name_of(fn)} belongs to an object; put"
            " the decorator on the method in its class, or call it with ctx.options(pool=...)"
        )
    _check_no_partial(fn)


def _check_no_partial(fn: Callable[..., Any]) -> None:
    if any(isinstance(one, functools.partial) for one in layers_of(fn)):
        raise TypeError(
            f"a step worker cannot call {name_of(fn)}, because it would not get what a partial"
            " holds; use a plain function or a method, and pass everything as arguments"
        )


def check_remote(spec: StepSpec) -> None:
    """Raise `TypeError` if no step worker could run a step."""
    if spec.is_transactional:
        raise TypeError(f"the transactional step {spec.name} cannot run in a pool")
    _check_no_partial(spec.fn)
    if spec.name.endswith("<lambda>"):
        raise TypeError("a step worker finds a step by its name, so write the lambda with `def`")


def needs_serving(spec: StepSpec) -> bool:
    """Return whether a step holds state that a step worker would not get with its name (RP-14).

    A closure counts only if it has no pool of its own, because `fusee work` has always taken those.
    """
    if isinstance(spec.fn, BuiltinFunctionType):
        return not isinstance(spec.fn.__self__, ModuleType | None)
    is_closure = bool(getattr(layers_of(spec.fn)[-1], "__closure__", None))
    return _holds_object(spec.fn) or (is_closure and not spec.pool)


def _check_importable(fn: Callable[..., Any]) -> None:
    """Raise `TypeError` unless a step process can find the function by its name and call it."""
    name = name_of(fn)
    module = getattr(_innermost(fn), "__module__", None)
    if _is_async(fn):
        problem = "is async: make it a plain `def`, or leave out process=True if it only waits"
    elif "<lambda>" in name:
        problem = "is a lambda: write it with `def` at the top level of a module"
    elif "<locals>" in name:
        problem = (
            "is defined inside a function: move it to the top level of a module, and pass what it"
            " needs as arguments"
        )
    elif module == "__main__" and not _has_main_file():
        problem = "is defined in a session that has no file: move it into a module and import it"
    else:
        return
    raise TypeError(
        f"@step(process=True) cannot run {name} in a step process, because it {problem}"
    )


def _has_main_file() -> bool:
    file: str = getattr(sys.modules["__main__"], "__file__", "<none>")
    return not file.startswith("<")  # Such as "<stdin>".


class StepSpec:
    """Everything about a step function that does not change between calls."""

    __slots__ = (
        "_basic",
        "database",
        "fn",
        "in_process",
        "is_async",
        "is_elsewhere",
        "is_transactional",
        "name",
        "options",
        "pool",
        "result",
        "signature",
        "target",
    )

    def __init__(self, fn: Callable[..., Any], *, is_basic: bool = False) -> None:
        self.fn = fn
        own_name = check_name(name_of(fn), what="step name")
        self.is_elsewhere = isinstance(fn, remote_step)
        self.is_async = self.is_elsewhere or _is_async(fn)  # So that its stub may wait.
        database = getattr(_innermost(fn), TRANSACTIONAL, None)
        self.database = database if type(database) is int else 0
        """Identifies the `Database` of a transactional step."""
        self.is_transactional = bool(self.database)
        unwrap = getattr(_innermost(fn), UNWRAP, None) if self.is_transactional else None
        self.target: Callable[..., Any] = fn if unwrap is None else unwrap(fn)
        """The function that an attempt calls."""
        declared = _resolve_declaration(fn)
        options = self.options = (
            _basic_options(fn, declared.options) if is_basic else declared.options
        )
        self.in_process = declared.in_process
        """Whether the function runs in a step process."""
        if self.in_process:
            _check_importable(fn)  # A decorator above `@step` may have made it async.
        self.pool = options.pool or ""
        if self.pool:
            _check_no_partial(fn)
            if self.is_transactional:
                raise TypeError(f"the transactional step {own_name} cannot run in a pool")
        self.name = options.name or own_name
        self.signature = BasicSignature(fn) if is_basic else _signature_of(fn)
        self.result: Codec = self.signature.result_codec
        self._basic: StepSpec | None = None

    def basic(self) -> StepSpec:
        """Return the spec for runs that started below format level 3. Raises `EncodeError`."""
        if self._basic is None:
            self._basic = StepSpec(self.fn, is_basic=True)
        return self._basic

    def __reduce__(self) -> tuple[type[None], tuple[()]]:
        """Pickle and copy as None: a partial or a wrapper that caches its spec stays picklable."""
        return type(None), ()


def _declaration_of(fn: Any) -> _Declaration | None:
    found = getattr(fn, _DECLARATION, None)
    return found if isinstance(found, _Declaration) else None  # A proxy has every attribute.


def limits_among(values: Iterable[Any]) -> Iterator[LimitUse]:
    """Yield the values that are limits, and the limits of those that are step functions."""
    for value in values:
        # Ask for the type, because `isinstance` would wake a lazy proxy.
        if issubclass(type(value), BaseLimit):
            yield value.use
        elif type(value) in (FunctionType, remote_step) and (declared := _declaration_of(value)):
            yield from declared.options.limits or ()


def pool_steps_in(module: ModuleType) -> Iterator[StepSpec]:
    """Yield the functions and static methods among a module's globals that have a pool."""
    values = list(vars(module).values())
    for kind in [one for one in values if issubclass(type(one), type)]:
        members: list[Any] = list(vars(cast("object", kind)).values())
        values += [one.__func__ for one in members if class_of(one) is staticmethod]
    for value in values:
        is_function = type(value) is FunctionType or "__wrapped__" in _own_attributes(value)
        if is_function and _resolve_declaration(value).options.pool:
            yield spec_of(value)


def _own_attributes(value: object) -> dict[str, Any]:
    """Return the `__dict__` of an object without running its code: it may be a lazy proxy."""
    try:
        found: dict[str, Any] = object.__getattribute__(value, "__dict__")
    except AttributeError:
        return {}
    return found


def _resolve_declaration(fn: Callable[..., Any]) -> _Declaration:
    """Return the outermost declaration. That of a partial adds to the one of its function."""
    options, in_process = NO_OPTIONS, False
    for layer in layers_of(fn):
        if (declared := _declaration_of(layer)) is not None:
            options, in_process = options.over(declared.options), in_process or declared.in_process
            if not isinstance(layer, functools.partial):
                break
    return _Declaration(options, in_process)


def _basic_options(fn: Callable[..., Any], options: StepOptions) -> StepOptions:
    """Return the options without those on a partial, on `__call__` or above `@staticmethod`.

    Format levels 1 and 2 ignore those, and their runs must replay unchanged. Options that they did
    not have apply wherever they stand.
    """
    declared = _declaration_of(_innermost(fn))
    inner = declared.options if declared is not None and declared.is_innermost else NO_OPTIONS
    oldest = ("name", "retry", "timeout_s", "read_only", "on_cancel")
    return msgspec.structs.replace(options, **{name: getattr(inner, name) for name in oldest})


def _is_plain_object(fn: Any) -> bool:
    """Whether a callable is an object of the application, on which nothing may be cached."""
    return not (
        isinstance(fn, (FunctionType, MethodType, functools.partial, type))
        or hasattr(fn, "__wrapped__")
    )


def _signature_of(fn: Callable[..., Any]) -> CallSignature:
    """Return a step's signature. Bound methods and callable objects share that of their class."""
    function: Any = None
    if type(fn) is FunctionType and fn.__code__.co_flags & inspect.CO_NESTED:
        return _local_signature(fn)
    if _is_plain_partial(fn):
        return _partial_signature(fn.func, len(fn.args))
    if isinstance(fn, MethodType):
        function = fn.__func__
    elif _is_plain_object(fn) and not hasattr(fn, "__signature__"):
        function = type(fn).__call__
    if not isinstance(function, FunctionType):
        return step_signature(fn)
    # `functools.wraps` copies the attribute to wrappers, and subclasses inherit `__call__`.
    key = (function, name_of(fn))
    cached: tuple[object, CallSignature] | None = getattr(function, _BOUND_SIGNATURE, None)
    if cached is None or cached[0] != key:
        cached = (key, step_signature(fn))
        setattr(function, _BOUND_SIGNATURE, cached)
    return cached[1]


def _local_signature(fn: FunctionType) -> CallSignature:
    """Return the signature of a local function or a lambda, which each call may define anew.

    Functions with the same code share it, unless something else can change their parameters.
    """
    has_local_types = getattr(fn.__annotate__, "__closure__", None) or fn.__type_params__
    if has_local_types or fn.__defaults__ or fn.__kwdefaults__ or vars(fn):
        return step_signature(fn)
    try:
        annotations = dict(fn.__annotations__)  # A factory of functions may have set them.
    except Exception:
        return step_signature(fn)
    key = fn.__code__, fn.__qualname__
    known: tuple[object, dict[str, Any], CallSignature] | None = LOCAL_SIGNATURES.get(key)
    if known is None or known[0] is not fn.__globals__ or not _are_same(known[1], annotations):
        if len(LOCAL_SIGNATURES) >= _LOCAL_SIGNATURES_MAX:
            LOCAL_SIGNATURES.clear()
        known = LOCAL_SIGNATURES[key] = fn.__globals__, annotations, step_signature(fn)
    return known[2]


def _are_same(old: dict[str, Any], new: dict[str, Any]) -> bool:
    """Compare annotations by their text too, because `A | B` equals `B | A`."""
    return old == new and all(
        old[name] is one or repr(old[name]) == repr(one) for name, one in new.items()
    )


def _is_plain_partial(fn: Any) -> TypeGuard[functools.partial[Any]]:
    """Return whether the signature of a partial depends only on the number of its arguments."""
    if class_of(fn) is not functools.partial:
        return False
    if fn.keywords or vars(fn) or class_of(fn.func) is not FunctionType:
        return False
    if fn.func.__closure__:  # The cache would keep the variables of a run alive.
        return False
    return not hasattr(fn.func, "__wrapped__") and all(
        one is not functools.Placeholder for one in fn.args
    )


@functools.lru_cache(maxsize=256)
def _partial_signature(function: Callable[..., Any], count: int) -> CallSignature:
    """Return the signature that such partials share. It keeps none of their arguments alive."""
    return step_signature(functools.partial(function, *[None] * count))


def spec_of(fn: Callable[..., Any]) -> StepSpec:
    """Return the spec of a step function, which is cached on the function if possible."""
    spec = getattr(fn, SPEC, None)
    # A bound method or a wrapper exposes the spec of the function inside it, which does not apply.
    if spec is not None and spec.fn is fn:
        assert isinstance(spec, StepSpec)
        return spec
    if not callable(fn):
        raise TypeError(f"a step is a function, not {fn!r}: call ctx.step(fn, *args)")
    _check_no_workflow(fn)
    spec = StepSpec(fn)
    # For callable objects, bound methods and builtins it is built at each call.
    if not _is_plain_object(fn):
        with contextlib.suppress(AttributeError, TypeError):
            setattr(fn, SPEC, spec)
    return spec


def _check_no_workflow(fn: Callable[..., Any]) -> None:
    if hasattr(fn.__class__, "_is_fusee_workflow"):
        raise TypeError(
            f"{fn!r} is a workflow and no step: `await {fn.__name__}(ctx, ...)` makes it a part of"
            f" this run, and `await ctx.child({fn.__name__}, id, ...)` starts a separate run"
        )


def _innermost(fn: Callable[..., Any]) -> Callable[..., Any]:
    while isinstance(fn, functools.partial):
        fn = fn.func
    return fn


def _is_async(fn: Callable[..., Any]) -> bool:
    inner = _innermost(fn)
    return inspect.iscoroutinefunction(inner) or inspect.iscoroutinefunction(type(inner).__call__)
