"""The proxies of step functions. Each is an async step that has the program run the attempt.

A proxy ends only when the program's function has, so permits and the drain of a close count the
real function (LM-1).
"""

from __future__ import annotations

import asyncio
import threading
import time
from collections import deque
from contextvars import ContextVar
from functools import partial
from itertools import count
from typing import TYPE_CHECKING, Any, cast

from msgspec import Raw

from fusee.api.step_documents import delayed
from fusee.base.clock import FOREVER_NS
from fusee.base.diagnostics.entry import Finding
from fusee.base.errors import FuseeError, PayloadError
from fusee.base.names import check_name
from fusee.engine.ops.step import is_lost
from fusee.executor.attempt import MayNotAct
from fusee.executor.eager_task import CallbackTask
from fusee.executor.unstorable import mark_unstorable, unstorable_text
from fusee.host.diagnostics import report
from fusee.host.messages import outgoing, terms
from fusee.host.messages.incoming import Diagnostic
from fusee.host.values import ABSENT, error_of, exception_of, raw_of
from fusee.sdk.current import CURRENT

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from fusee.engine.step_task import StepTask
    from fusee.executor.attempt import Attempt
    from fusee.host.codecs import Codecs
    from fusee.host.look_ahead import Offer
    from fusee.host.messages.incoming import Finish, Heartbeat, Write
    from fusee.host.pipe import Pipe
    from fusee.runtime.lifecycle import Runtime
    from fusee.sdk.current import FullBuffer
    from fusee.step_worker.job import Job

WRITES_MAX = 100
"""How many writes of one attempt may wait for their answer."""


class Closures:
    """Stands for the functions of one loaded run. The program keeps them while this exists."""

    def __init__(self, attempts: Attempts, run: int) -> None:
        self.attempts = attempts
        self.run = run


OPERATION: ContextVar[tuple[Closures, int]] = ContextVar("fusee_hosted_operation")
"""Set while a step is called. Its attempts get the variables of that call."""


async def hosted_step(input: Any = ABSENT) -> Any:
    """Run an attempt of the program's step."""
    closures, operation = OPERATION.get()
    return await closures.attempts.run(closures.run, operation, input)


async def hosted_start(completion: Any) -> None:
    """Run an attempt of the start function of a completion."""
    await hosted_step({"token": completion.token, "url": completion.url})


class _Running:
    """An attempt that the program has got."""

    def __init__(self, attempt: Attempt | Job, on_finish: Callable[[], object]) -> None:
        self.attempt = attempt
        self.on_finish = on_finish
        self.finish: Finish | None = None
        self.refusal: FuseeError | None = None
        """Why a heartbeat was refused. It fails the attempt, as it would in Python."""
        self.answers: deque[outgoing.Written] = deque()
        """The answers to its writes that wait for room."""
        self.answering: asyncio.Task[None] | None = None


class Attempts:
    """The attempts that the program runs."""

    pools: dict[tuple[int, int], str] | None = None
    """Set if the program runs remote steps too, as in its tests: their pools, by run and ID."""
    runtime_of: Callable[[], Runtime]
    """Set before the first attempt."""
    offer_turn: Callable[[int, int, StepTask], Offer | None]
    """See `Runs.offer_turn`. Set before the first attempt."""

    def __init__(self, pipe: Pipe, clock_ms: float, codecs: Codecs) -> None:
        self.codecs = codecs
        self._pipe = pipe
        self._thread = threading.get_ident()
        self._tokens = count(1)
        self._running: dict[int, _Running] = {}
        self._offset_ms = clock_ms - time.monotonic() * 1e3
        """The program's clock minus ours. It errs towards an earlier deadline."""

    @property
    def running_count(self) -> int:
        """How many attempts the program runs."""
        return len(self._running)

    async def run(self, run: int, operation: int, given: Any) -> Any:
        """Send the current attempt to the program, and return or raise its outcome."""
        attempt = cast("Attempt", CURRENT.get())
        message = self._message(attempt, run, operation, given)
        if (offer := self.offer_turn(run, operation, attempt.task)) is not None:
            message.early = offer.now_us
        runtime = self.runtime_of()
        log, clock = runtime.core.log, runtime.environment.clock
        task = CallbackTask(partial(self._tell, outgoing.Stop, message))
        while True:
            if log.may_act_until_ns < FOREVER_NS:
                left_ms = (log.may_act_until_ns - clock.monotonic_ns()) / 1e6
                if left_ms <= 0:
                    raise MayNotAct
                message.until = time.monotonic() * 1e3 + self._offset_ms + left_ms
            finish = await self._finish_of(_Running(attempt, task.resume), message, task)
            if finish.stopped or (finish.expired and attempt.is_stop_requested):
                attempt.saw_stop = attempt.is_stop_requested or attempt.is_closing
                raise asyncio.CancelledError
            if not finish.expired:
                attempt.saw_stop |= finish.partial
                value = value_of(finish, self.codecs, message.name)
                if offer is not None:
                    offer.counts = not (attempt.saw_stop or is_lost(attempt.task))
                return value
            message.early = None  # A turn may have withdrawn the offer meanwhile.
            if finish.clock is not None:
                self._offset_ms = max(self._offset_ms, finish.clock - time.monotonic() * 1e3)

    async def run_remote(self, job: Job, message: outgoing.Attempt) -> Finish | None:
        """Send a step worker's attempt to the program. Return None if it need not begin."""
        job.interrupt = partial(self._tell, outgoing.Stop, message)
        if job.is_stop_requested or job.is_closing:
            return None
        ended = asyncio.Event()
        return await self._finish_of(_Running(job, ended.set), message, ended.wait())

    def _message(self, attempt: Attempt, run: int, operation: int, given: Any) -> outgoing.Attempt:
        task = attempt.task
        message = outgoing.Attempt(0, run, operation, task.name, task.key, task.attempt)
        if given is not ABSENT:
            message.input = given if type(given) is Raw else raw_of(given)
        if task.details:
            message.details = Raw(self.codecs.report(task.details))
        if task.timeout_s:
            message.timeout = task.timeout_s
        if task.started.headers:
            message.headers = dict(attempt.headers)
        if trace := self.runtime_of().runner.trace_headers() or task.started.trace_context:
            message.trace = trace
        return message

    def _tell(
        self, news: type[outgoing.Stop | outgoing.Closing], message: outgoing.Attempt
    ) -> None:
        """Send news of an attempt, unless it has ended. Any thread may call this."""

        def send() -> None:
            if message.token in self._running:
                self._pipe.send(news(message.token))

        if threading.get_ident() == self._thread:
            send()
        else:
            self._pipe.loop.call_soon_threadsafe(send)

    async def _finish_of(
        self, running: _Running, message: outgoing.Attempt, end: Awaitable[object]
    ) -> Finish:
        token = message.token = next(self._tokens)
        # Others would share its write, but a lone attempt has nothing to wait for.
        (self._pipe.send if self._running else self._pipe.send_now)(message)
        self._running[token] = running
        waiters = running.attempt._closing_waiters()  # pyright: ignore[reportPrivateUsage]
        waiters.append(partial(self._tell, outgoing.Closing, message))
        try:
            await end
        finally:
            del self._running[token]
            waiters.pop()
        assert running.finish is not None, "only the end resumes the proxy"
        if running.refusal is not None:
            raise running.refusal
        return running.finish

    def finish(self, message: Finish) -> None:
        """Take the end of an attempt."""
        running = self._running.get(message.token)
        if running is None or running.finish is not None:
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
        if running is None:
            report(message)
        else:
            finding = Finding(message.code, message.text, message.subject or message.text)
            cast("Attempt", running.attempt).take_finding(finding)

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
        running.answers.append(answer)
        if running.answering is None:
            if full is None:
                self._pipe.send(running.answers.pop())
            else:
                running.answering = self._pipe.loop.create_task(self._answer(running, full))

    async def _answer(self, running: _Running, full: FullBuffer) -> None:
        try:
            await full.wait()
        except FuseeError as error:
            running.answers[0].error = error_of(error)
        running.answering = None
        while running.answers:
            self._pipe.send(running.answers.popleft())


def value_of(finish: Finish, codecs: Codecs, step: str) -> Any:
    """Return the value with which a function has ended, or raise its error."""
    if finish.error is None:
        try:
            return codecs.checked(finish.value)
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
