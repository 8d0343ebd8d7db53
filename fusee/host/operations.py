"""Call the program's operations on a run's `Context`."""

import inspect
from collections.abc import Callable
from functools import lru_cache, partial
from operator import attrgetter
from typing import Any

import msgspec
lazy from msgspec import Raw

from fusee.base.durations import instant
from fusee.base.names import check_name
from fusee.engine.steps.step_options import NO_OPTIONS
from fusee.engine.turns.accepted_inputs import mark_unchecked
from fusee.host.attempts import OPERATION, Closures, hosted_start, hosted_step
from fusee.host.checks import Exchange, checked_signal
from fusee.host.codecs import NULL, Codecs
from fusee.host.messages import commands, terms
from fusee.host.messages.terms import NO_VALUE
from fusee.host.signatures import StepSignature
from fusee.host.values import ABSENT, arguments_of, limit_of, retry_of, search_changes
from fusee.record.kinds import ChildScheduled
from fusee.sdk.ops.races import catch_up
from fusee.sdk.queues import with_queue
from fusee.sdk.step import StepSpec, make_options, remote_step, spec_of
from fusee.values.codec.exact import rounded
lazy from fusee.sdk.activation import Activation
lazy from fusee.sdk.context import Context
lazy from fusee.sdk.messages import Signal
lazy from fusee.sdk.op import Op
lazy from fusee.sdk.ops.children import Child
lazy from fusee.sdk.workflow import Workflow

_OPTIONS = [
    name
    for name in commands.Step.__struct_fields__
    if name in {*inspect.signature(make_options).parameters, "limits"} - {"name", "pool"}
]
"""The fields of a step's command that are options. Its name and its pool select its spec."""
_options_in = attrgetter(*_OPTIONS)
_NOT_GIVEN = (None,) * len(_OPTIONS)
_step_name = lru_cache(maxsize=1024)(partial(check_name, what="step name"))


@lru_cache(maxsize=1024)
def _spec_of(codecs: Codecs, name: str = "", pool: str | None = None) -> StepSpec:
    """Return the spec of the program's own steps, or of one in a pool."""
    spec = (
        StepSpec(hosted_step) if pool is None else spec_of(remote_step[Any, Any](name, pool=pool))
    )
    spec.signature = StepSignature(spec.fn, codecs)
    spec.result = spec.signature.result_codec
    spec._basic = spec  # pyright: ignore[reportPrivateUsage]
    return spec


def with_catch_ups_last(given: list[commands.AnyCommand]) -> list[commands.AnyCommand]:
    """Move a turn's catch-ups behind its last wait, which a task of the race may have begun."""
    ends = (index for index, one in enumerate(given, 1) if type(one) is commands.Wait)
    end = max(ends, default=0)
    cancelled = {one.id for one in given[:end] if type(one) is commands.Cancel}

    def is_moved(one: commands.AnyCommand) -> bool:
        return type(one) is commands.Sleep and one.after_signals > 0 and one.id not in cancelled

    return [*sorted(given[:end], key=is_moved), *given[end:]]


class Operations:
    """Calls the operations of one loaded run."""

    def __init__(
        self,
        context: Context,
        activation: Activation,
        closures: Closures,
        workflow_named: Callable[[str, str | None], Workflow[Any, Any]],
        exchange: Exchange,
    ) -> None:
        self._context = context
        self._activation = activation
        self._closures = closures
        self._codecs = closures.attempts.codecs
        self._keeps_inputs = closures.attempts.keeps_inputs
        self._own_spec = _spec_of(self._codecs)
        self.delivered = NO_VALUE
        """The result of this turn. It needs no check if the code passes it on."""
        self._rounds = not activation.rules.keeps_hosted_digits
        self._workflow_named = workflow_named
        self._children: dict[int, Child[Any]] = {}
        self._exchange = exchange
        self._signals: dict[tuple[str, int], Signal[Any]] = {}

    def input_of(self, value: Raw) -> Raw:
        """Return a value that the code passes, and that a replay compares with the journal.

        An older host may have recorded a run below format level 6, and has rounded its numbers.
        Raises `DecodeError`.
        """
        if value != self.delivered:
            self._codecs.checked(value)
        return msgspec.Raw(rounded(value)) if self._rounds and value else value

    def signal_of(self, command: commands.Wait | commands.OnSignal) -> Signal[Any]:
        """Return the signal of a reader. If that has a schema, it checks the signal's values."""
        if command.schema is None:
            return self._codecs.signal(command.name)
        key = command.name, command.schema
        if key not in self._signals:  # The engine remembers by codec which signals were refused.
            self._signals[key] = checked_signal(
                self._exchange, self._activation.run_state, self._codecs.signal(key[0]).codec, *key
            )
        return self._signals[key]

    def call(self, command: commands.Operation) -> Op[Any]:
        """Return the handle of any operation but a step. Raises what it raises in Python."""
        context = self._context
        match command:
            case commands.Sleep() if command.after_signals:
                op = catch_up(self._activation, command.after_signals)
                return context.sleep(0) if op is None else op
            case commands.Sleep() if command.until is not None:
                return context.sleep_until(instant(command.until), name=command.name)
            case commands.Sleep():
                return context.sleep(command.duration, name=command.name)
            case commands.Wait():
                signal = self.signal_of(command)
                return context.wait_for(signal, timeout=command.timeout, default=ABSENT)
            case commands.AwaitCompletion():
                token = OPERATION.set((self._closures, command.id, None))
                try:
                    return self._completion(command)
                finally:
                    OPERATION.reset(token)
            case commands.StartChild():
                child = self._children[command.id] = self._child(command)
                return child
            case _:
                return self._message(command)

    def step(self, step: Any) -> Op[Any]:
        """Return the handle of a step. Raises what the same call raises in Python."""
        name, options = _step_name(step.name), NO_OPTIONS
        if (values := _options_in(step)) != _NOT_GIVEN:
            given = dict(zip(_OPTIONS, values, strict=True))
            limits = msgspec.convert(given.pop("limits") or [], list[terms.LimitFields])
            given["retry"], given["limit"] = retry_of(step.retry), [limit_of(one) for one in limits]
            options = make_options(**given)
        value = sent = self.delivered if step.passes_result else step.input
        if self._rounds or not step.readable:
            value = self.input_of(sent)
        if step.pool is None:
            spec, args = self._own_spec, (value,) if value else ()
        else:
            spec, args = _spec_of(self._codecs, name, step.pool), (value or NULL,)
            if (pools := self._closures.attempts.pools) is not None:
                pools[self._closures.run, step.id] = step.pool
                spec = _spec_of(self._codecs)
        op = self._activation.call_step(spec, name, args, {}, options)
        if step.unchecked:
            self._mark_unchecked(op)
        # The codec may have rewritten the input, or a replay may have put the recorded one there.
        kept = op.args[0] if self._keeps_inputs and op.args == (sent,) else None
        op.variables.run(OPERATION.set, (self._closures, step.id, kept))
        return op

    def _completion(self, command: Any) -> Op[Any]:
        op: Op[Any] = self._context.options(retry=retry_of(command.retry)).await_completion(
            command.name, Any, hosted_start, timeout=command.timeout, heartbeat=command.heartbeat
        )
        op.codec = self._codecs.value
        return op

    def _child(self, command: commands.StartChild) -> Child[Any]:
        fields = msgspec.convert(command.options or {}, terms.ChildFields)
        options = msgspec.structs.asdict(fields)
        options["search"] = None if fields.search is None else search_changes(fields.search)
        key = options.pop("queue_key")
        context = self._context.options(**options)
        if key is not None:  # In Python, the key belongs to a `Queue`, which has the bounds too.
            given = context._child_options  # pyright: ignore[reportPrivateUsage]
            keyed = msgspec.structs.replace(given, run=with_queue(given.run, None, key=key))
            context._child_options = keyed  # pyright: ignore[reportPrivateUsage]
        workflow = self._workflow_named(command.workflow, command.version)
        if command.existing:
            return context.get_child(workflow, command.workflow_id)
        arguments = arguments_of(self.input_of(command.input))
        child = context.child(workflow, command.workflow_id, *arguments)
        if not self._closures.attempts.inputs.is_typed:
            self._review_child(command, child)
        return child

    def _review_child(self, command: commands.StartChild, child: Child[Any]) -> None:
        """Mark a new child unless the program has applied the schema of the version that runs."""
        call = next(reversed(self._activation.machine.out), None)
        if type(call) is ChildScheduled and (command.unchecked or call.version != command.version):
            workflow = self._activation.services.find_workflow(call.workflow, call.version)
            if workflow is not None and workflow.signature.has_schema:
                self._mark_unchecked(child)

    def _mark_unchecked(self, op: Op[Any]) -> None:
        activation = self._activation
        mark_unchecked(activation.machine, op.position)

    def _message(self, command: commands.Operation) -> Op[Any]:
        if isinstance(command, commands.ChildStarted):
            return self._child_of(command.child).started()
        if isinstance(command, commands.CancelRun):
            return self._context.external(command.workflow_id).cancel(command.reason)
        assert isinstance(command, commands.Send), command
        signal, value = self._codecs.signal(command.name), self.input_of(command.value)
        if command.child is not None:
            return self._child_of(command.child).signal(signal, value)
        target = self._context.external(command.workflow_id)
        return target.signal(signal, value)

    def _child_of(self, operation: int) -> Child[Any]:
        if operation not in self._children:
            raise ValueError("that child does not exist, because its call was refused")
        return self._children[operation]
