"""Call the engine, and record each call with its reply for the model."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any, NamedTuple

from fusee.base.errors import FuseeError
from fusee.testing.world.outcome import Stuck
from fusee.testing.world.world import World
from sim.model.application import Declined
from sim.model.semantics.events import Request, Result

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from fusee.embed.engine import Engine
    from fusee.embed.run_handle import Run
    from sim.checkers.ledger import Ledger
    from sim.model.application import Application
    from sim.model.programs import Program


class Call(NamedTuple):
    """A call that is ready to be sent: the model's view of it, and the function that makes it."""

    request: Request
    make: Callable[[Engine], Awaitable[Any]]


def address(key: str) -> tuple[str, int]:
    """Return the workflow ID and the ordinal of the run "id/ordinal"."""
    workflow_id, _, ordinal = key.rpartition("/")
    return workflow_id, int(ordinal)


class Caller:
    """Builds and sends calls. `gateway` is a `World`, or the `Callers` of a group."""

    def __init__(self, gateway: Any, ledger: Ledger, application: Application) -> None:
        self.requests: list[Request] = []
        self.gateway = gateway
        self.ledger = ledger
        self.application = application
        self._count = self._calls_in_faults = 0
        self._calm: dict[int, range] = {}
        """The indexes between the first and the last reply of each period without a fault."""

    async def send(self, call: Call, *, retries: bool = True) -> Result | None:
        """Make a call and return its reply. Each attempt is recorded as a request of its own."""
        ledger = self.ledger
        while True:
            self.require_no_crash()
            attempt = replace(call.request, first_index=ledger.facts.record_count)
            self.requests.append(attempt)
            self._calls_in_faults += not (isinstance(self.gateway, World) or self.gateway.is_peace)

            def on_reply(
                _: object, value: Any, error: BaseException | None, attempt: Request = attempt
            ) -> None:
                attempt.last_index = ledger.facts.record_count
                attempt.reply = Result(value, type(error).__name__ if error else "")
                self._note_reply(attempt.last_index)

            def on_timeout(attempt: Request = attempt) -> None:
                attempt.last_index, attempt.has_timed_out = ledger.facts.record_count, True

            # An update may time out while its run cannot validate it, which the model checks.
            may_wait = call.request.kind == "update" and not isinstance(self.gateway, World)
            options = {"on_timeout": on_timeout} if may_wait else {}
            answer = await self.gateway.attempt(call.make, on_reply, **options)
            if answer is not None and not isinstance(answer[1], FuseeError | None):
                raise answer[1]
            if answer is not None or not retries:
                return attempt.reply

    def _note_reply(self, index: int) -> None:
        """A period is the life of a standalone process. In a group it begins when faults end."""
        gateway = self.gateway
        if isinstance(gateway, World) or gateway.is_peace:
            period = gateway.lives if isinstance(gateway, World) else self._calls_in_faults
            first = self._calm[period].start if period in self._calm else index
            self._calm[period] = range(first, index + 1)

    def calm_periods(self) -> list[range]:
        """Return the periods in which no process has ended or lost its runs, as indexes."""
        periods = list(self._calm.values())
        # The queries at the end of a seed have come after its last batch.
        return [*periods[:-1], *(range(last.start, last.stop + 1) for last in periods[-1:])]

    def require_no_crash(self) -> None:
        """End the seed if Fusee has raised an unexpected exception, as it may in every process."""
        if self.application.service.world.bugs:
            raise Stuck("the clients gave up after an unexpected exception")

    def _request(self, kind: str, workflow_id: str, ordinal: int | None, **options: Any) -> Request:
        self._count += 1
        return Request(kind, workflow_id, ordinal, f"{kind} {self._count}", options)

    def _to_run(self, request: Request, make: Callable[[Run[Any]], Awaitable[Any]]) -> Call:
        def with_handle(engine: Engine) -> Awaitable[Any]:
            run = engine.get(self.application.workflow, request.workflow_id)
            run.ordinal = request.ordinal
            return make(run)

        return Call(request, with_handle)

    # ------------------------------------------------------------ starts

    def start(self, workflow_id: str, program: Program, **options: Any) -> Call:
        """Start a run. The options are the ID policies, `delay_us`, `timeout_us` and `grace_us`.

        A seed with a queue may also give `queue`, `queue_timeout_us` and `debounce_us`.
        """
        defaults = {"on_conflict": "fail", "reuse": "allow", "message": "", "program": program}
        times = {"delay_us": 0, "timeout_us": 0, "grace_us": 0, "queue_timeout_us": 0}
        name = f"start {program[0]['n']}"
        request = Request("start", workflow_id, None, name, defaults | times | options)

        async def make(engine: Engine) -> Any:
            starter = _with_options(engine, request)
            run = await starter.start(self.application.workflow, workflow_id, program)
            return [run.ordinal, run.started_by_me]

        return Call(request, make)

    def with_start(self, start: Request, message: Request) -> Call:
        """Send a signal or an update with a start. The model sees a request for each of the two."""
        start.options["message"], message.options["start"] = message.name, start
        self.requests.append(start)
        target = self.application.workflow, start.workflow_id
        program, options = start.options["program"], message.options

        async def make(engine: Engine) -> Any:
            starter = _with_options(engine, start)
            if message.kind == "signal":
                await starter.signal_with_start(*target, options["signal"], message.name, program)
                return None
            _, result = await starter.update_with_start(
                *target, "update", options["input"], program
            )
            return result

        return Call(message, make)

    # ------------------------------------------------------------ calls to a run

    def signal(self, workflow_id: str, ordinal: int | None, signal: str, padding: int = 0) -> Call:
        """Send a signal whose ID is the name of the request. Its value is that name, with dots."""
        request = self._request("signal", workflow_id, ordinal, signal=signal)
        name, value = request.name, request.name + "." * padding
        return self._to_run(request, lambda run: run.signal(signal, value, signal_id=name))

    def update(self, workflow_id: str, ordinal: int | None, program: Program, limit: int) -> Call:
        """Send an update that executes a program. A run that has had `limit` updates rejects it."""
        request = self._request("update", workflow_id, ordinal)
        name = request.name
        update = request.options["input"] = {"name": name, "limit": limit, "program": program}
        return self._to_run(request, lambda run: run.update("update", update, update_id=name))

    def control(self, verb: str, workflow_id: str, ordinal: int | None) -> Call:
        """Cancel, terminate, pause or resume a run. The reason identifies the call in the log."""
        request = self._request(verb, workflow_id, ordinal)
        return self._to_run(request, lambda run: getattr(run, verb)(request.name))

    def reset(self, verb: str, workflow_id: str, ordinal: int | None, **options: Any) -> Call:
        """Reset or retry a run. The reply is the ordinal of the run that continues."""

        async def make(run: Run[Any]) -> int | None:
            return (await getattr(run, verb)(**options)).ordinal

        return self._to_run(self._request(verb, workflow_id, ordinal, **options), make)

    def fork(self, source: str, **options: Any) -> Call:
        """Reset the run "id/ordinal" to a new ID. The reply is the ordinal of the fork."""
        request = self._request("fork", f"fork-{self._count}", None, source=source, **options)

        async def make(engine: Engine) -> int | None:
            workflow_id, ordinal = address(source)
            run = engine.get(self.application.workflow, workflow_id)
            run.ordinal = ordinal
            return (await run.reset(new_id=request.workflow_id, **options)).ordinal

        return Call(request, make)

    def result(self, workflow_id: str, ordinal: int | None) -> Call:
        """Wait for the result of a run."""
        return self._to_run(self._request("result", workflow_id, ordinal), lambda run: run.result())

    def query(self, workflow_id: str, ordinal: int | None) -> Call:
        """Ask for the state of a run's code."""
        request = self._request("query", workflow_id, ordinal)
        return self._to_run(request, lambda run: run.query("state"))

    def describe(self, workflow_id: str, ordinal: int | None) -> Call:
        """Read the journal and the status of a run."""

        async def make(run: Run[Any]) -> Any:
            await run.journal()
            info = await run.describe()
            return [info.ordinal, str(info.status), info.cancel_requested, info.paused]

        return self._to_run(self._request("describe", workflow_id, ordinal), make)

    def delete(self, workflow_id: str, ordinal: int | None) -> Call:
        """Delete a run that has ended."""
        request = self._request("delete", workflow_id, ordinal)
        return Call(request, lambda engine: engine.delete(workflow_id, ordinal))

    def use_token(self, verb: str, operation: str) -> Call:
        """Call "complete", "fail" or "heartbeat" with the token of an operation."""
        kind = "heartbeat" if verb == "heartbeat" else "complete"
        request = self._request(kind, *address(operation.rpartition("/")[0]), key=operation)
        token = self.application.tokens[operation]
        argument = Declined(request.name) if verb == "fail" else request.name
        return Call(request, lambda engine: getattr(engine, verb)(token, argument))


def _with_options(engine: Engine, start: Request) -> Engine:
    options = start.options
    if queue := options.get("queue"):
        timeout_s = options["queue_timeout_us"] / 1e6 or None
        engine = engine.options(queue=queue, queue_timeout=timeout_s)
    if debounce_us := options.get("debounce_us"):
        return engine.options(request_id=start.name, debounce=debounce_us / 1e6)
    return engine.options(
        request_id=start.name,
        on_conflict=options["on_conflict"],
        reuse=options["reuse"],
        delay=options["delay_us"] / 1e6 or None,
        timeout=options["timeout_us"] / 1e6 or None,
        timeout_grace=(options["timeout_us"] and options["grace_us"] / 1e6) or None,
    )
