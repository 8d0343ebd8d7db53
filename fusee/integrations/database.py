"""What the `Database` of every integration has in common."""

from __future__ import annotations

import functools
import inspect
import os
from collections.abc import Callable, Iterable
from typing import Any, TypedDict
from weakref import WeakKeyDictionary

from fusee.api.requests import SignalRequest, StartRequest
from fusee.base.checksum import hash128
from fusee.base.durations import seconds, to_us
from fusee.base.errors import ConfigError
from fusee.base.names import check_id, check_name
from fusee.client.deferred_starts import check_debounce
from fusee.embed.calls import StartView
from fusee.embed.engine import Engine
from fusee.embed.options import StartOptions
from fusee.engine.commands.start import unknown_queue
from fusee.integrations.connection import Driver, run_inline
from fusee.integrations.origins import as_ambiguous, tied_to_id
from fusee.integrations.outbox import Outbox
from fusee.integrations.relay import Relay
from fusee.integrations.steps import TransactionalCall
from fusee.io.encryption.keys import KeySource, cipher_of, load_keys
from fusee.loop.illegal import refuse
from fusee.loop.workflow_loop import in_workflow_code
from fusee.sdk.messages import SignalSender, signal_of
from fusee.sdk.registry import chain_of
from fusee.sdk.step import TRANSACTIONAL, step
from fusee.sdk.workflow import Workflow
from fusee.values.codec.signature import signature_of
lazy from fusee.engine.steps.step_options import OnCancel
lazy from fusee.sdk.interceptors import Interceptor
lazy from fusee.sdk.limits import LimitOption
lazy from fusee.sdk.retry import Duration, Retry

POLL_S = 0.1
DEFAULT_OUTBOX = "default"
ISOLATION_LEVELS = ("READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE")
OUTBOX_NAMES: WeakKeyDictionary[BaseDatabase, str] = WeakKeyDictionary()
"""The databases of this process, among which `fusee run` and `fusee dev` choose one to relay."""


class StepOptions(TypedDict, total=False):
    """The options of a transactional step: some of `fusee.step`, and its isolation level."""

    name: str | None
    retry: Retry | None
    timeout: Duration | None
    on_cancel: OnCancel | None
    heartbeat: Duration | None
    limit: LimitOption | None
    isolation_level: str | None


class BaseDatabase(StartView):
    """The application's database. A subclass adds `step`, `start` and `signal`."""

    def __init__(
        self,
        driver: Driver,
        key: KeySource | None,
        outbox: str,
        interceptors: Iterable[Interceptor],
    ) -> None:
        cipher = None if key is None else cipher_of(load_keys(key))
        self._outbox = Outbox(driver, check_name(outbox, what="name of the outbox"), cipher)
        self._options = StartOptions(interceptors=chain_of(interceptors))
        OUTBOX_NAMES[self] = outbox

    def relay(
        self,
        engine: Engine,
        *,
        poll: Duration | None = None,
        lease: Duration = "10s",
        keep: Duration | None = "7d",
    ) -> Relay:
        """Return a relay, which delivers the outbox to an engine and deletes old step results.

        Args:
            engine: An engine in any mode, or a client of a server. Open it before the relay.
            poll: The longest time between two looks for rows. The default is 0.1 s. The relay
                looks sooner after its own process has written a row, and after it has delivered
                one.
            lease: How long other relays leave the rows alone that this one has taken. After a
                crash, those rows are delayed by this time.
            keep: The least time for which a step's result outlives its run. The result is also
                kept while the engine's backup could restore the run. With None, this relay
                deletes no results.

        Raises:
            ConfigError: The engine has an encryption key, and this database has none.
            ValueError: A duration is invalid.
        """
        if not isinstance(engine, Engine):  # pyright: ignore[reportUnnecessaryIsInstance]
            raise TypeError(
                f"relay takes a fusee.Engine, not {engine!r}; in a simulation, use sim.deliver(db)"
            )
        has_key = engine._cipher is not None  # pyright: ignore[reportPrivateUsage]
        if has_key and self._outbox.cipher is None and not engine.config.defer_encryption:
            raise ConfigError(
                "the engine has an encryption key, but the outbox would hold arguments in clear"
                " text; pass the same key as Database(key=...), in every process"
            )
        if poll is None:
            poll = POLL_S
        if not (seconds(poll) and seconds(lease)):
            raise ValueError(f"poll={poll!r}, lease={lease!r}: both must be more than zero")
        keep_us = None if keep is None else to_us(keep)
        return Relay(self._outbox, engine, seconds(poll), seconds(lease), keep_us)

    def _step(self, function: Any, options: dict[str, Any], *, takes_session: bool) -> Any:
        """Return a transactional step, or without a function the decorator that makes one."""
        for name in options.keys() - StepOptions.__optional_keys__:
            raise TypeError(f"a transactional step has no option {name!r}")
        level = _checked_level(options.get("isolation_level"))
        if function is None:
            return functools.partial(self._step, options=options, takes_session=takes_session)
        driver = self._outbox.driver
        _check_function(function, is_async=driver.is_async)

        async def call_async(*args: Any, **kwargs: Any) -> Any:
            return await TransactionalCall(driver, function, level).run(args, kwargs)

        def call_sync(*args: Any, **kwargs: Any) -> Any:
            return run_inline(TransactionalCall(driver, function, level).run(args, kwargs))

        wrapper: Any = functools.wraps(function)(call_async if driver.is_async else call_sync)
        if takes_session:
            wrapper.__signature__ = _without_session(function)
        setattr(wrapper, TRANSACTIONAL, id(driver))
        options = {name: value for name, value in options.items() if name != "isolation_level"}
        # Keep the options of a `@fusee.step` below this decorator.
        return step(**options)(wrapper) if options else wrapper

    def _start_request(
        self, workflow: Workflow[Any, Any], workflow_id: str, args: Any, kwargs: Any
    ) -> StartRequest:
        """Check a start, and return the request that `Engine.start` would send."""
        if not isinstance(workflow, Workflow):  # pyright: ignore[reportUnnecessaryIsInstance]
            raise TypeError(
                f"start takes a function decorated with @fusee.workflow, not {workflow!r}"
            )
        options, sent = self._options, self._options.sent_options
        if (chain := options.interceptors) is not None:
            with chain.around_start(workflow_id, workflow, options.run_options.headers) as start:
                view = self._with_options(options.intercepted(start.headers))
                return view._start_request(workflow, workflow_id, args, kwargs)
        if workflow.queue is not None:
            sent = workflow.queue._as_default(options.run_options)  # pyright: ignore[reportPrivateUsage]
        if sent is not None and sent.queue is not None and not sent.queue.name:
            raise unknown_queue("", ())
        workflow_id = _checked_id(workflow_id)
        request_id = hash128((options.request_id or _new_id()).encode())
        may_run_again = options.policy.reuse == "allow" or options.run_options.debounce_us
        if not options.request_id and may_run_again:
            request_id = as_ambiguous(request_id)
        elif not options.request_id:
            request_id = tied_to_id(request_id, workflow_id)
        request = StartRequest(
            workflow_id,
            workflow.name,
            options.version or workflow.version,
            workflow.signature.check(args, kwargs),
            request_id,
            options.policy.on_conflict,
            options.policy.reuse or "allow_failed_only",
            options.attributes,
            workflow.retention_s,
            options=sent,
            is_reuse_given=options.policy.reuse is not None,
        )
        check_debounce(request)
        return request

    def _signal_request(
        self, workflow_id: str, signal: SignalSender[Any] | str, value: Any, signal_id: str | None
    ) -> SignalRequest:
        _checked_id(workflow_id)
        typed = signal_of(signal)
        if signal_id is None and self._options.request_id is not None:
            signal_id = hash128(f"{typed.name}\0{self._options.request_id}".encode()).hex()
        # An earlier run may have got the caller's ID from another call (DB-5).
        call_id = "" if signal_id is None else os.urandom(8).hex()
        signal_id = _new_id() if signal_id is None else check_id(signal_id, what="signal_id")
        payload = typed.encode(value)
        return SignalRequest(workflow_id, None, typed.name, payload, signal_id, call_id=call_id)


def _new_id() -> str:
    return os.urandom(16).hex()


def _checked_id(workflow_id: str) -> str:
    if in_workflow_code():
        refuse("a write to the outbox", "move it into a step, or use ctx.child or ctx.external")
    return check_id(workflow_id, what="workflow ID")


def _checked_level(level: object) -> str | None:
    """Return an isolation level in PostgreSQL's words. psycopg's `IsolationLevel` is taken too."""
    if level is None:
        return None
    words = str(getattr(level, "name", level)).upper().replace("_", " ")
    if words not in ISOLATION_LEVELS:
        levels = ", ".join(map(repr, ISOLATION_LEVELS))
        raise ValueError(f"isolation_level={level!r}: give one of {levels}")
    return words


def _check_function(function: Callable[..., Any], *, is_async: bool) -> None:
    if not callable(function) or not hasattr(function, "__qualname__"):
        raise TypeError(f"@db.step decorates a function, not {function!r}")
    if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
        raise TypeError(f"{function.__qualname__} is a generator, so it cannot be a step")
    if inspect.iscoroutinefunction(function) != is_async:
        how, kind = ("async", "`async def`") if is_async else ("synchronous", "a plain `def`")
        raise TypeError(f"this database is {how}, so {function.__qualname__} must be {kind}")


def _without_session(function: Callable[..., Any]) -> inspect.Signature:
    """Return the signature with which workflows call a step."""
    signature = signature_of(function)
    parameters = list(signature.parameters.values())
    positional = [one.name for one in parameters if one.kind <= one.POSITIONAL_OR_KEYWORD]
    if not positional or positional[0] in ("self", "cls"):
        raise TypeError(f"the first parameter of {function.__qualname__} must be the session")
    return signature.replace(parameters=parameters[1:])
