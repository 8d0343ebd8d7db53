"""Tell the engine what an attempt has done, wherever its function runs."""

from collections.abc import Callable, Generator
from contextlib import contextmanager
from typing import Any

from fusee.base.diagnostics.entry import Finding
from fusee.base.errors import EncodeError, PayloadTooLarge, StepFailed, StreamLimitExceeded
from fusee.base.exceptions import add_note
from fusee.base.limits import PAYLOAD_BYTES_WARN
from fusee.base.logging import logger
from fusee.base.run_rules import NEWEST_RULES, RULES, call_at_level
from fusee.engine.ops.step import fail_attempt, finish_attempt, repeat_attempt
from fusee.engine.program import OpResult
from fusee.engine.steps.heartbeats import record_details
from fusee.executor.unstorable import is_unstorable, mark_unstorable, unstorable_text
from fusee.record.kinds import Outcome
from fusee.values.codec.payload import large_payload
lazy from fusee.engine.core import Core
lazy from fusee.engine.streams.writes import restart_step
lazy from fusee.executor.attempt import Attempt
lazy from fusee.values.codec.payload import Codec

LOGGER = logger("fusee")
_VALUE = Outcome.VALUE  # Looking up an enum member is slow.


class Reporter:
    """Passes on the end of each attempt, after its last items. Use it on the application's loop."""

    def __init__(self, core: Core, on_bug: Callable[[BaseException], None]) -> None:
        self._core = core
        self._on_bug = on_bug
        self.encoding: Attempt | None = None
        """The attempt whose result is being encoded. That happens outside its context."""

    def returned(self, attempt: Attempt, value: Any, codec: Codec | None = None) -> None:
        """Report the value of an attempt, or fail its step if that cannot be encoded."""
        if attempt.items is not None:
            attempt.items.close()
        if attempt.timed_since_ns is not None:
            self._end_sample(attempt, attempt.timed_since_ns)
        task, codec = attempt.task, codec or attempt.spec.result
        rules = RULES[task.started.format_level]
        self.encoding = attempt
        try:
            if rules is not NEWEST_RULES:
                # A new kind of result changes no replay, once values are stored exactly.
                level = self._core.log.format_level if rules.stores_exact_values else rules.level
                payload, value = call_at_level(level, codec.roundtrip, value)
            else:
                payload, value = codec.roundtrip(value)
        except (EncodeError, PayloadTooLarge, MemoryError) as error:
            self.encoding = None
            add_note(error, "its effects happened, so it is not run again")
            self.fail(attempt, mark_unstorable(error, task.name))
            return
        finally:
            self.encoding = None
        if len(payload) > PAYLOAD_BYTES_WARN:
            text = large_payload(f"the result of step '{task.name}'", len(payload))
            attempt.take_finding(Finding("large-result", text, logger="fusee"))
        result = OpResult(task.position, _VALUE, payload, value, task.attempt)
        try:  # `stopping_on_error` would cost four calls.
            finish_attempt(self._core, task, result)
        except BaseException as error:
            self._on_bug(error)
            raise

    def returned_unread(self, attempt: Attempt, payload: bytes) -> None:
        """Report a result that only another build can read. The run waits for that one (RP-25)."""
        task = attempt.task
        with self.stopping_on_error():
            result = OpResult(task.position, _VALUE, payload, attempt=task.attempt)
            finish_attempt(self._core, task, result)

    def fail(self, attempt: Attempt, error: BaseException, *, is_final: bool = False) -> None:
        """Report the error of an attempt. With `is_final`, its step is not retried."""
        if attempt.items is not None:
            attempt.items.close()
        self.flush_details(attempt)
        if attempt.timed_since_ns is not None and not is_final:
            self._end_sample(attempt, attempt.timed_since_ns)
        if is_unstorable(error):
            is_final = True
            self._diagnose_unstorable(attempt, error)
        with self.stopping_on_error():
            fail_attempt(self._core, attempt.task, error, attempt.started_us, is_final=is_final)

    def _diagnose_unstorable(self, attempt: Attempt, error: BaseException) -> None:
        name, text = attempt.task.name, str(error)
        # The function of an agent's step has an internal name.
        text = text.replace(attempt.spec.signature.result_codec.where, "the value")
        if self._core.encryption.encrypts:  # The reason may quote a part of the value.
            kind = error.type if isinstance(error, StepFailed) else type(error).__name__
            text = unstorable_text(name, f"{kind} (encryption hides its message)")
        text += f" (run {attempt.task.run_key})"
        attempt.take_finding(Finding("unstorable-result", text, name, logger="fusee"))

    def timed_out(self, attempt: Attempt, error: Exception) -> None:
        """Fail an attempt at a timeout, or report its result if it has committed (DB-13)."""
        if attempt.committed is None:
            self.fail(attempt, error)
            return
        if attempt.may_change_result:
            self._give_up_decorator(attempt, error)
            return
        LOGGER.diagnose(
            "timeout-after-commit",
            "%s, but has committed, so run %s gets its result. Code after the commit, such as an"
            " on_commit callback, has not finished",
            error,
            attempt.task.run_key,
            run_key=attempt.task.run_key,
        )
        self.returned(attempt, *attempt.committed)

    def _give_up_decorator(self, attempt: Attempt, error: Exception) -> None:
        """Call the step once more, so that its stored result passes through the decorator."""
        call = attempt.task.call
        if call.has_hung or (attempt.task.cancel_requested and call.on_cancel != "wait"):
            text = f"{error}. It has committed, but a decorator above @db.step does not return"
            self.fail(attempt, type(error)(text))
            return
        call.has_hung = True
        self.abandon(attempt)
        with self.stopping_on_error():
            repeat_attempt(self._core, attempt.task)

    def warn_of_decorator(self, attempt: Attempt, error: Exception) -> None:
        """Say that a step which has committed outlasts its timeout, because of a decorator."""
        LOGGER.diagnose(
            "timeout-after-commit",
            "%s, but has committed. Run %s keeps waiting for a while, because a decorator above"
            " @db.step may still change the result; give the code after the commit a time limit of"
            " its own",
            error,
            attempt.task.run_key,
            run_key=attempt.task.run_key,
        )

    def abandon(self, attempt: Attempt) -> None:
        """Report that an attempt has no outcome. Its function runs again later (DR-3)."""
        if attempt.items is not None:
            attempt.items.close()
        self.flush_details(attempt)
        with self.stopping_on_error():
            finish_attempt(self._core, attempt.task, None)

    def log_discarded(self, attempt: Attempt, why: str) -> None:
        """Say that a function has ended, and that its outcome does not count."""
        text = "the outcome of step '%s' of run %s is discarded, because %s"
        LOGGER.info(text, attempt.name, attempt.task.run_key, why)

    def restart(self, attempt: Attempt, writer: str = "") -> bool:
        """Give readers the restart markers of a step. If they do not fit, fail it instead."""
        try:
            restart_step(self._core, attempt.task, writer)
        except StreamLimitExceeded as error:
            self.fail(attempt, error.with_traceback(None), is_final=True)
            return False
        return True

    def flush_details(self, attempt: Attempt) -> bool:
        """Record the newest details of an attempt if they have changed; return whether they had."""
        details = attempt.sent_details
        if details is None or details == (attempt.recorded_details or attempt.task.details):
            return False
        attempt.recorded_details = details
        with self.stopping_on_error():
            record_details(self._core, attempt.task, details)
        return True

    def _end_sample(self, attempt: Attempt, began_ns: int) -> None:
        assert self._core.meter is not None
        attempt.timed_since_ns = None  # A function that has timed out may still return.
        self._core.meter.end_step_sample(attempt.task.started.workflow, began_ns)

    @contextmanager
    def stopping_on_error(self) -> Generator[None]:
        """Stop the engine if it raises: nothing awaits the caller, so the run would hang."""
        try:
            yield
        except BaseException as error:
            self._on_bug(error)
            raise
