"""The proxies of step functions. Each is an async step that has the program run the attempt.

A proxy ends only when the program's function has, so permits and the drain of a close count the
real function (LM-1).
"""

from __future__ import annotations

import asyncio
import threading
import time
from collections.abc import Callable, Mapping
from contextvars import ContextVar
from functools import partial
from itertools import count
from typing import Any, Protocol

from msgspec import UNSET, Raw, Struct

from fusee.api.step_documents import delayed
from fusee.base.clock import FOREVER_NS
from fusee.base.diagnostics.entry import Finding
from fusee.base.errors import FuseeError, PayloadError
from fusee.base.names import check_name
from fusee.engine.ops.step import is_lost
from fusee.executor.attempt import Attempt, MayNotAct
from fusee.executor.eager_task import CallbackTask
from fusee.executor.unstorable import mark_unstorable, unstorable_text
from fusee.host.diagnostics import report
from fusee.host.messages import outgoing, terms
from fusee.host.messages.incoming import Diagnostic, Finish, Heartbeat, Write
from fusee.host.values import ABSENT, error_of, exception_of, raw_of
from fusee.sdk.current import CURRENT, FullBuffer
lazy from fusee.engine.steps.step_task import StepTask
lazy from fusee.host.codecs import Codecs
lazy from fusee.host.look_ahead import Offer
lazy from fusee.host.pipe import Pipe
lazy from fusee.host.stored_inputs import StoredInputs
lazy from fusee.runtime.lifecycle import Runtime
lazy from fusee.step_worker.job import Job

WRITES_MAX = 100
"""How many writes of one attempt may wait for their answer."""


class _LoadedRun(Protocol):
    def offer_turn(self, operation: int, task: StepTask) -> Offer | None: ...


class Closures:
    """Stands for the functions of one loaded run. The program keeps them while this exists."""

    def __init__(self, attempts: Attempts, run: int) -> None:
        self.attempts = attempts
        self.run = run


OPERATION: ContextVar[tuple[Closures, int, Raw | None]] = ContextVar("fusee_hosted_operation")
"""Gives each attempt its run, its operation's ID, and the input that the program has kept."""


async def hosted_step(input: Any = ABSENT) -> Any:
    """Have the program run the current attempt, and return or raise its outcome."""
    closures, operation, kept = OPERATION.get()
    attempt: Attempt = CURRENT.get()  # type: ignore[assignment]
    attempts, task = closures.attempts, attempt.task
    message = outgoing.Attempt(0, closures.run, operation, task.name, task.key, task.attempt)
    if input is kept:
        message.kept = True
    elif input is not ABSENT:
        message.input = raw_of(input)
    hosted = attempts.early_runs.get(closures.run)
    offer = None if hosted is None else hosted.offer_turn(operation, task)
    if offer is not None:
        message.early = offer.now_us
    del hosted  # The attempt may outlive the run's code.
    end = CallbackTask(partial(attempts.tell, outgoing.Stop, message))
    while True:
        running = attempts.begin(attempt, message, end)
        await end
        finish = running.finish
        if running.refusal is not None:
            raise running.refusal
        if finish.stopped or (finish.expired and attempt.is_stop_requested):
            attempt.saw_stop = attempt.is_stop_requested or attempt.is_closing
            raise asyncio.CancelledError
        if not finish.expired:
            break
        message.early = None  # A turn may have withdrawn the offer meanwhile.
        attempts.note_clock(finish.clock)
    if finish.partial:
        attempt.saw_stop = True
    if finish.undecodable and finish.error is not None:
        attempts.inputs.review_attempt(attempt, finish.error.message)
    value = value_of(finish, attempts.codecs, message.name)
    if offer is not None:
        offer.counts = not (attempt.saw_stop or is_lost(task))
    return value


async def hosted_start(completion: Any) -> None:
    """Run an attempt of the start function of a completion."""
    await hosted_step({"token": completion.token, "url": completion.url})


class _Running(Struct):
    """An attempt that the program has got."""

    attempt: Attempt | Job
    on_finish: Callable[[], object]
    finish: Finish = UNSET  # type: ignore[assignment]
    """Set before `on_finish` is called."""
    refusal: FuseeError | None = None
    """Why a heartbeat was refused. It fails the attempt, as it would in Python."""
    answers: tuple[outgoing.Written, ...] = ()
    """The answers to its writes that wait for room."""
    answering: asyncio.Task[None] | None = None


class Attempts:
    """The attempts that the program runs."""

    pools: dict[tuple[int, int], str] | None = None
    """Set if the program runs remote steps too, as in its tests: their pools, by run and ID."""
    runtime_of: Callable[[], Runtime]
    """Set before the first attempt."""
    early_runs: Mapping[int, _LoadedRun]
    """The runs that may offer early turns, by number. Set before the first attempt."""
    inputs: StoredInputs
    """Set before the first attempt of a run."""
    keeps_inputs = False
    """Whether the program has chosen the feature `kept_values`."""

    def __init__(self, pipe: Pipe, clock_ms: float, codecs: Codecs) -> None:
        self.codecs = codecs
        self._pipe = pipe
        self._thread = threading.get_ident()
        self._tokens = count(1)
        self._running: dict[int, _Running] = {}
        self.tokens = self._running.keys()
        """A live view of the attempts that the program runs."""
        self._offset_ms = clock_ms - time.monotonic() * 1e3
        """The program's clock minus ours. It errs towards an earlier deadline."""

    def begin(self, attempt: Attempt, message: outgoing.Attempt, end: CallbackTask) -> _Running:
        """Complete the message of an engine's attempt, and send it. Raises `MayNotAct`."""
        task, runtime = attempt.task, self.runtime_of()
        if task.details:
            message.details = Raw(self.codecs.report(task.details))
        if task.timeout_s:
            message.timeout = task.timeout_s
        if task.started.headers:
            message.headers = dict(attempt.headers)
        if trace := runtime.runner.trace_headers() or task.started.trace_context:
            message.trace = trace
        if (until_ns := runtime.core.log.may_act_until_ns) < FOREVER_NS:
            left_ms = (until_ns - runtime.environment.clock.monotonic_ns()) / 1e6
            if left_ms <= 0:
                raise MayNotAct
            message.until = time.monotonic() * 1e3 + self._offset_ms + left_ms
        return self._send(_Running(attempt, end.resume), message)

    def note_clock(self, clock_ms: float | None) -> None:
        """Take the time on the program's clock at which an attempt has expired."""
        if clock_ms is not None:
            self._offset_ms = max(self._offset_ms, clock_ms - time.monotonic() * 1e3)

    async def run_remote(self, job: Job, message: outgoing.Attempt) -> Finish | None:
        """Send a step worker's attempt to the program. Return None if it need not begin."""
        job.interrupt = partial(self.tell, outgoing.Stop, message)
        if job.is_stop_requested or job.is_closing:
            return None
        ended = asyncio.Event()
        running = self._send(_Running(job, ended.set), message)
        await ended.wait()
        if running.refusal is not None:
            raise running.refusal
        return running.finish

    def tell(self, news: type[outgoing.Stop | outgoing.Closing], message: outgoing.Attempt) -> None:
        """Send news of an attempt, unless it has ended. Any thread may call this."""

        def send() -> None:
            if (running := self._running.get(message.token)) is None:
                return
            if news is outgoing.Stop:
                self._pipe.send(outgoing.Stop(message.token, running.attempt.stop_reason))
            else:
                self._pipe.send(news(message.token))

        if threading.get_ident() == self._thread:
            send()
        else:
            self._pipe.loop.call_soon_threadsafe(send)

    def _send(self, running: _Running, message: outgoing.Attempt) -> _Running:
        token = message.token = next(self._tokens)
        if self._running:
            self._pipe.send(message)
        else:  # No other attempt could share the write.
            self._pipe.send_now(message)
        self._running[token] = running
        running.attempt.on_closing = partial(self.tell, outgoing.Closing, message)
        return running

    def finish(self, message: Finish) -> None:
        """Take the end of an attempt."""
        running = self._running.pop(message.token, None)
        if running is None:
            self._pipe.refuse(f"the end of attempt {message.token}, which is not running")
        running.finish = message
        running.on_finish()

    def heartbeat(self, message: Heartbeat) -> None:
        """Take a heartbeat. One that comes after its attempt's end means nothing."""
        if (running := self._running.get(message.token)) is None or running.refusal is not None:
            return
        try:
            running.attempt.take_heartbeat(
                self.codecs.details.encode(self.codecs.checked(message.details))
            )
        except FuseeError as error:
            running.refusal = error
            self._pipe.send(outgoing.Stop(message.token))

    def diagnose(self, message: Diagnostic) -> None:
        """Take a diagnostic. If it concerns a running attempt, an error holds that one's run."""
        running = None if message.token is None else self._running.get(message.token)
        if running is not None and isinstance(running.attempt, Attempt):
            finding = Finding(message.code, message.text, message.subject or message.text)
            running.attempt.take_finding(finding)
        else:
            report(message)

    def write(self, message: Write) -> None:
        """Take an item of a stream, and answer once its step may write more."""
        answer = outgoing.Written(message.token)
        running = self._running.get(message.token)
        if running is None:
            answer.error = terms.Error("StepCancelled", "the attempt has ended")
            self._pipe.send(answer)
            return
        if len(running.answers) >= WRITES_MAX:
            self._pipe.refuse(f"over {WRITES_MAX} writes of an attempt without awaiting an answer")
        full = None
        try:
            name = check_name(message.stream, what="stream name")
            full = running.attempt.write_item(
                name, self.codecs.item.encode(self.codecs.checked(message.value))
            )
        except (FuseeError, ValueError) as error:
            answer.error = error_of(error)
        if running.answering is not None:
            running.answers += (answer,)
        elif full is None:
            self._pipe.send(answer)
        else:
            running.answers = (answer,)
            running.answering = self._pipe.loop.create_task(self._answer(running, full))

    async def _answer(self, running: _Running, full: FullBuffer) -> None:
        try:
            await full.wait()
        except FuseeError as error:
            running.answers[0].error = error_of(error)
        answers, running.answers, running.answering = running.answers, (), None
        for answer in answers:
            self._pipe.send(answer)


def value_of(finish: Finish, codecs: Codecs, step: str) -> Any:
    """Return the value with which a function has ended, or raise its error."""
    if finish.error is None:
        try:
            return finish.value if finish.readable else codecs.checked(finish.value)
        except PayloadError as refusal:
            mark_unstorable(refusal, step)
            raise
    if finish.unstorable:
        finish.error.message = unstorable_text(step, finish.error.message)
    error = exception_of(finish.error)
    if finish.non_retryable:
        vars(error)["non_retryable"] = True
    elif finish.retry_after is not None:
        raise delayed(error, finish.retry_after, error.message)
    raise error
