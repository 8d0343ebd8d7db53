"""`current_step()`, through which a step function learns about its current attempt."""

import inspect
from collections.abc import Callable, Mapping
from contextvars import ContextVar
from typing import Any, Literal, Protocol

from fusee.base.errors import IllegalInWorkflow, StepCancelled
from fusee.base.limits import HEARTBEAT_DETAILS_BYTES_MAX
from fusee.loop.workflow_loop import in_workflow_code
from fusee.values.codec.payload import codec_for

_DETAILS = codec_for(Any, where="the details of a heartbeat", limit=HEARTBEAT_DETAILS_BYTES_MAX)
encode_details = _DETAILS.encode
decode_details = _DETAILS.decode

CancelReason = Literal["cancelled", "timeout", "shutdown"]


class FullBuffer(Protocol):
    """The buffer of a step's items, while it has no room."""

    async def wait(self) -> None:
        """Wait until there is room for more items."""
        ...

    def wait_sync(self) -> None:
        """Block until there is room for more items."""
        ...


class StepContext:
    """The current attempt of a step. Get it with `current_step()`."""

    attempt: int
    """The number of this attempt, from 1. A call that is repeated after a crash keeps its
    number."""
    deadline: float | None = None
    """The `time.monotonic()` at which this attempt times out, or None if it has no timeout."""
    cancelled: bool = False
    """Whether this attempt was asked to stop. A synchronous function should check it regularly."""
    closing: bool = False
    """Whether the engine is closing or handing over the lead, and waits for this function to end.

    The function may save its progress with `heartbeat(details)` and stop. Once it has seen True
    here, neither its value nor its error is recorded: the step is called again by the next engine,
    with the same key and attempt number."""

    @property
    def draining(self) -> bool:
        """Like `closing`, but the function's outcome still counts after it has read this."""
        raise NotImplementedError

    @property
    def cancel_reason(self) -> CancelReason | None:
        """Why this attempt was asked to stop, or None if `cancelled` is false.

        "cancelled" means that its run no longer wants the step, and "timeout" that the attempt has
        timed out. With "shutdown", this process closes or has lost the run, and another one goes
        on. A step in a pool gets "cancelled" for a timeout too.
        """
        raise NotImplementedError

    @property
    def workflow(self) -> str:
        """The name of the workflow that has called the step."""
        raise NotImplementedError

    @property
    def key(self) -> str:
        """The idempotency key, "id/ordinal/position". Retries and crashes do not change it."""
        raise NotImplementedError

    @property
    def name(self) -> str:
        """The step's name in the journal. On a step worker, it is the name in the pool."""
        raise NotImplementedError

    @property
    def headers(self) -> Mapping[str, str]:
        """The headers of the step's run."""
        raise NotImplementedError

    @property
    def details(self) -> Any:
        """The last recorded heartbeat details of earlier calls of this step, or None.

        A call that follows a failed attempt, a crash or a failover can resume from them.
        """
        raise NotImplementedError

    def heartbeat(self, details: object = None) -> None:
        """Report that this attempt is making progress. Any thread may call this, at any rate.

        Args:
            details: How far the work has come, such as an offset. It is copied at this call, like
                a value without annotation. None keeps the earlier details.

        Raises:
            EncodeError: If the details cannot be stored.
            PayloadTooLarge: If they have more than 16 KiB.
        """
        raise NotImplementedError

    async def wait_closing(self) -> None:
        """Wait until `closing` is true. The function has then seen it."""
        raise NotImplementedError

    async def wait_draining(self) -> None:
        """Wait until `draining` is true."""
        raise NotImplementedError

    def raise_if_cancelled(self) -> None:
        """Raise `StepCancelled` if this attempt was asked to stop."""
        if self.cancelled:
            raise StepCancelled(f"step {self.key} was asked to stop")


class InterceptedStep(StepContext):
    """The argument of `Interceptor.step`: the attempt, with the arguments of its function."""

    @property
    def arguments(self) -> Mapping[str, Any]:
        """The arguments that the workflow has passed, by the names of the parameters.

        They are the objects that the function gets, so an interceptor must not change them.
        Positional arguments that fit no signature, as those of some built-ins, are under "args".
        """
        raise NotImplementedError


class RunningStep(InterceptedStep):
    """A step context with what only Fusee itself calls."""

    function_call: tuple[Callable[..., Any], tuple[Any, ...], dict[str, Any]]
    """The function and its arguments. It is set only if the step has interceptors."""
    has_simulated_threads = False
    """Whether the simulator may call what the function passes to the loop's default executor. A
    graph's step sets it, because LangGraph runs its sync nodes there."""

    @property
    def arguments(self) -> Mapping[str, Any]:
        """See `InterceptedStep.arguments`."""
        function, args, kwargs = self.function_call
        try:
            return inspect.signature(function).bind(*args, **kwargs).arguments
        except TypeError, ValueError:
            return {"args": args, **kwargs} if args else dict(kwargs)

    def write_item(self, name: str, payload: bytes) -> FullBuffer | None:
        """Take an item of a stream on any thread, and return its buffer if the writer must wait.

        Raises `StepCancelled` if the attempt has ended.
        """
        raise NotImplementedError


CURRENT: ContextVar[RunningStep] = ContextVar("fusee_current_step")


def current_step() -> StepContext:
    """Return the context of the step that is calling this function.

    Raises:
        IllegalInWorkflow: If workflow code calls it.
        RuntimeError: If it is called anywhere else outside a step.
    """
    if in_workflow_code():
        raise IllegalInWorkflow(
            "current_step() in workflow code: was a step's function called directly? then call it "
            "by ctx.step(function, ...); workflow code knows itself by ctx.info"
        )
    try:
        return CURRENT.get()
    except LookupError:
        raise RuntimeError("current_step() works only inside a step function") from None
