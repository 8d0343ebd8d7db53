"""The life of a host: the handshake, opening the engine, routing messages, and closing.

If the `drain` of a `close` is invalid, the host drains for as long as the setting `drain` says, and
then sends `fatal`.

The program's steps may outlive the host. So when a worker's host dies, its shards move to another
worker only after its lease has expired.
"""

import asyncio
import os
import signal
from collections.abc import Coroutine
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, NoReturn

import msgspec

from fusee.base.durations import seconds, to_us
from fusee.base.errors import ConfigError, FuseeError, KeyMissing
from fusee.base.language import become_host
from fusee.base.logging import PROCESS, attach
from fusee.base.version import __version__
from fusee.embed.arguments import (
    cluster_of,
    is_server_url,
    resolve_cipher,
    resolve_config,
    with_default_build,
)
from fusee.embed.engine import Engine, backend_opener
from fusee.embed.ignored_variables import refuse_ignored_variables
from fusee.host.attempts import Attempts
from fusee.host.codecs import Codecs
from fusee.host.diagnostics import actions_for_program, begin_diagnostics
from fusee.host.hang_cause import ProgramHangCause
from fusee.host.loaded_limit import LoadedLimit
from fusee.host.messages import incoming, outgoing, terms
from fusee.host.pipe import Pipe, fault_in
from fusee.host.pool_attempts import run_in_program, serving_of
from fusee.host.program_digest import program_build
from fusee.host.time_skipping import SkippingClock
from fusee.host.workflows import define, registry_of
from fusee.io.encryption.keys import read_key_file
from fusee.io.host.cpus import usable_cpus
from fusee.io.host.environment import Environment
from fusee.loop.host_support import new_loop
from fusee.runtime.backends.standalone import OpenProgress
from fusee.runtime.config import MEMORY, EngineConfig, policy_of
from fusee.runtime.config_loader import load_config, load_process_config
from fusee.telemetry.export import exporting
from fusee.values.failure.recorded import text_of
from fusee.web import is_installed
lazy from fusee.host.calls import Calls
lazy from fusee.host.simulation.pipe import SimulationPipe
lazy from fusee.host.simulation.session import simulate
lazy from fusee.host.step_worker import HostedStepWorker
lazy from fusee.offline.directory import check_directory
lazy from fusee.replay.runs import ReplayOptions
lazy from fusee.runtime.lifecycle import Runtime
lazy from fusee.sdk.workflow import Workflow
lazy from fusee.testing.replay.worker import replay_directory
lazy from fusee.web.target import EngineTarget
lazy from fusee.worker.backend import worker_opener

_CHECK_S = 0.2
"""How often the host looks whether its engine has stopped."""
_NEVER_S = 1e12
_SIGNALS_OF_THE_PROGRAM = (
    *(signal.SIGINT, signal.SIGTERM, signal.SIGHUP),
    *(signal.SIGQUIT, signal.SIGUSR1, signal.SIGUSR2),
)
"""A terminal, a supervisor or a file watcher sends these to both processes."""


class _Version(msgspec.Struct):
    protocol: int


def serve() -> None:
    """Serve the parent process on the standard input and output, and then end this process."""
    become_host()
    for number in _SIGNALS_OF_THE_PROGRAM:
        signal.signal(number, signal.SIG_IGN)
    output = os.dup(1)
    os.dup2(2, 1)  # What a library prints must not reach the program.
    with asyncio.Runner(loop_factory=new_loop) as runner:
        runner.run(_serve(0, output))


async def _serve(input_fd: int, output_fd: int) -> None:
    pipe = Pipe(input_fd, output_fd, asyncio.get_running_loop())
    opening = _read_open(pipe)
    try:
        if opening.simulation is not None:
            _simulate(pipe, opening)
        process_config = load_process_config(opening.settings)
        begin_diagnostics(pipe, opening, process_config)
        attempts = Attempts(pipe, opening.clock, Codecs.of(opening.features))
        last: outgoing.AnyMessage = outgoing.Closed()
        if opening.work is not None:
            attach(PROCESS)
            await HostedStepWorker(pipe, attempts, opening.work, process_config).run()
        elif opening.replay is None:
            await Session(pipe, attempts, opening).run()
        else:
            _, workflows = define(pipe, attempts, opening)
            config = with_default_build(_config_of(opening), partial(_default_build, opening))
            last = _replay(Path(opening.replay), workflows, config, opening.features)
    except (FuseeError, OSError, ValueError, TypeError) as error:
        pipe.fail(type(error).__name__, text_of(error))
    pipe.send_last(last)
    os._exit(0)  # The proxy of a step that was cut off would wait for the program for ever.


def _read_open(pipe: Pipe) -> incoming.Open:
    line = pipe.greet(outgoing.Hello(terms.PROTOCOL, __version__, list(terms.FEATURES)))
    try:
        protocol = msgspec.json.decode(line, type=_Version).protocol
        if protocol != terms.PROTOCOL:
            pipe.fail(
                "ProtocolError",
                f"the SDK speaks version {protocol} of the host protocol, and Fusee {__version__}"
                f" speaks version {terms.PROTOCOL}; upgrade the older of the two",
            )
        opening = msgspec.json.decode(line, type=incoming.Open)
    except (msgspec.DecodeError, UnicodeError, RecursionError) as error:
        pipe.refuse(f"a first message that is no valid `open` ({fault_in(line, error)})")
    if unknown := [name for name in opening.features if name not in terms.FEATURES]:
        pipe.refuse(f"an `open` with the feature {unknown[0]!r}, which `hello` does not offer")
    return opening


def _config_of(opening: incoming.Open) -> EngineConfig:
    """Return the settings. As in `Engine.open`, a directory alone turns off file and variables."""
    settings = {**opening.settings, **({} if opening.dir is None else {"dir": opening.dir})}
    is_replay = opening.replay is not None  # It may read a group's file, but is no replica.
    if opening.dir is not None and opening.config is None:
        loaded = load_config(os.devnull, {}, overrides=settings)
        if not is_replay:
            chosen = {key.partition(".")[0] for key in (*settings, *loaded.origins)}
            refuse_ignored_variables(loaded.config.dir, chosen)
    else:
        loaded = load_config(opening.config, for_client=is_replay, overrides=settings)
    loaded.report()
    if not is_replay and not is_server_url(loaded.config):
        cluster_of(loaded)  # Its error names where the wrong setting is.
    return loaded.config


def _default_build(opening: incoming.Open) -> str | None:
    return program_build(opening.program) if opening.workflows else None


def _require_web() -> None:
    if not is_installed():
        raise ConfigError(
            "`fusee host` needs Fusee's extra `web`; in a clone of Fusee, run: pip install '.[web]'"
        )


def _simulate(greeted: Pipe, opening: incoming.Open) -> NoReturn:
    _require_web()
    pipe = SimulationPipe(greeted)
    try:
        begin_diagnostics(pipe, opening, load_process_config(opening.settings))
        attach(PROCESS)
        simulate(pipe, opening, _config_of(opening))
    except (FuseeError, OSError, ValueError, TypeError) as error:
        pipe.fail(type(error).__name__, text_of(error))
    pipe.send_last(outgoing.Closed())
    os._exit(0)


def _replay(
    directory: Path, workflows: list[Workflow[Any, Any]], config: EngineConfig, features: list[str]
) -> outgoing.Replayed:
    check_directory(directory)
    key_file = config.encryption_key_file
    keys = read_key_file(key_file) if key_file else []
    PROCESS.policy = policy_of(config)
    attach(PROCESS)
    is_open_only = "open_only" in features
    options = ReplayOptions(policy=PROCESS.policy, build=config.build, is_open_only=is_open_only)
    found = replay_directory(directory, workflows, keys, options=options)
    if key_id := found.missing_key:
        advice = "set encryption_key_file, or export the runs with --decrypt"
        raise KeyMissing(f"{directory} has runs encrypted with key {key_id}; {advice}", key_id)
    found.log_warnings(PROCESS.policy)
    return outgoing.Replayed(found.same, found.without_code, found.different, found.changed_inputs)


class Session:
    """One engine, and the program that has opened it."""

    def __init__(self, pipe: Pipe, attempts: Attempts, opening: incoming.Open) -> None:
        _require_web()
        self._pipe = pipe
        self._attempts = attempts
        self._runs, workflows = define(pipe, attempts, opening)
        self._clock = SkippingClock() if opening.skip_time else None
        self._progress = OpenProgress()
        self._progress.hang_cause = ProgramHangCause(
            os.getppid(), lambda: not opening.step_threads and bool(attempts.tokens)
        )
        self._engine = self._create_engine(opening, workflows)
        # The program has the key, so `web.decrypt` does not concern it.
        target = EngineTarget(self._runtime, self._progress, decrypts=True)
        self._calls = Calls(pipe, attempts.codecs, target, self._until_open, self._is_drained)
        self._close: asyncio.Future[incoming.Close] = pipe.loop.create_future()
        self._tasks: set[asyncio.Task[None]] = set()
        attempts.runtime_of = self._opened_runtime
        attempts.keeps_inputs = "kept_values" in opening.features
        if "busy_poll" in opening.features and usable_cpus() > 1:  # The program needs a core too.
            pipe.poll_in_chains()
        if opening.loaded_max is not None:
            limit = LoadedLimit(opening.loaded_max, self._runs.loaded, self._opened_runtime)
            self._runs.on_load = limit.check

    def _create_engine(self, opening: incoming.Open, workflows: list[Workflow[Any, Any]]) -> Engine:
        config, cluster = resolve_config(_config_of(opening), None)
        registry = registry_of(opening, workflows)
        config = with_default_build(config, partial(_default_build, opening))
        environment = Environment(caches_code=os.fspath(config.dir) != MEMORY, is_host=True)
        cipher = resolve_cipher(None, config)
        if self._clock is not None:
            if os.fspath(config.dir) != MEMORY:
                raise ConfigError(f"only an engine in {MEMORY!r} can skip time")
            environment = Environment(self._clock, park_after_s=_NEVER_S, is_host=True)
            config = replace(config, blocked_after=None)
        if is_server_url(config):
            opener = worker_opener(config, registry, environment, self._progress, cipher=cipher)
        elif opening.workflows is None:
            raise ConfigError("only the client of a server may leave out its workflows")
        else:
            opener = backend_opener(config, cluster, environment, self._progress)
        return Engine(
            opener,
            registry,
            config,
            environment=environment,
            opening=self._progress,
            joins_group=cluster is not None,
            cipher=cipher,
        )

    def _runtime(self) -> Runtime | None:
        return self._engine._state.runtime  # pyright: ignore[reportPrivateUsage]

    def _is_drained(self) -> bool:
        """A drained replica that must stay the primary still needs traffic, as for `/readyz`."""
        status = self._opened_runtime().backend.status()
        return status is not None and status.is_drained and not status.is_leading

    async def _until_open(self) -> None:
        """Wait while the replica has no group, as Python's calls do. Raises `NotInitialised`."""
        pending = self._engine._state.pending_open  # pyright: ignore[reportPrivateUsage]
        if pending is not None and not pending.is_over:
            await pending.opened()

    def _opened_runtime(self) -> Runtime:
        runtime = self._engine._state.runtime  # pyright: ignore[reportPrivateUsage]
        assert runtime is not None, "code runs only in an open engine"
        return runtime

    async def run(self) -> None:
        """Open the engine, and serve the program until it closes it or the engine stops."""
        config, resource = self._engine.config, {"service.name": "fusee"}
        if config.blocked_after is not None:
            self._pipe.warns_after_s = seconds(config.blocked_after)
        if config.cluster is not None:
            resource |= {"fusee.cluster": config.cluster.name, "fusee.replica": config.cluster.me}
        with exporting(resource):
            await self._serve()

    async def _serve(self) -> None:
        engine = self._engine
        self._pipe.listen(self._on_message)
        entering = asyncio.ensure_future(engine.__aenter__())
        await asyncio.wait((entering, self._close), return_when=asyncio.FIRST_COMPLETED)
        if not entering.done():  # It may wait for its group or its server without limit.
            entering.cancel()
            await asyncio.wait((entering,))
        if not entering.cancelled():
            entering.result()
            self._pipe.send(outgoing.Opened(actions_for_program(policy_of(engine.config))))
            if self._clock is not None:
                self._start(self._clock.skip_while_awaited(engine.runtime))
        while not self._close.done():
            await asyncio.wait((self._close,), timeout=_CHECK_S)
            if engine.stopped is not None:
                kind = type(engine.stopped).__name__
                self._pipe.fail("EngineStopped", f"{kind}: {text_of(engine.stopped)}")
        for task in self._tasks:
            task.cancel()
        drain = self._close.result().drain
        try:
            seconds(drain or 0)
        except ValueError:
            await engine.close()  # Running steps must not suffer from the mistake.
            raise
        await engine.close(drain)
        if self._calls.open:  # The close has failed them, and they are about to say so.
            await asyncio.wait(self._calls.open.values(), timeout=_CHECK_S)

    def _start(self, work: Coroutine[Any, Any, None]) -> None:
        task = self._pipe.loop.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    def _on_message(self, message: incoming.AnyMessage) -> None:
        if type(message) is not incoming.Finish:
            self._route(message)
        elif len(self._attempts.tokens) == 1 and (runtime := self._runtime()) is not None:
            # No other end can share the flush, so a chain saves an iteration of the loop.
            runtime.pump.run_after(self._attempts.finish, message)
        else:
            self._attempts.finish(message)

    def _route(self, message: incoming.AnyMessage) -> None:
        match message:
            case incoming.Start() | incoming.AwaitResult() | incoming.Call() | incoming.Read():
                self._calls.start(message)
            case incoming.Write():
                self._attempts.write(message)
            case incoming.Heartbeat():
                self._attempts.heartbeat(message)
            case incoming.Diagnostic():
                self._attempts.diagnose(message)
            case incoming.Serve():
                self._serve_pools(message)
            case incoming.Abort():
                self._calls.abort(message.id)
            case incoming.Stray():
                # Before that, only the deploy check can have loaded a run.
                if (runtime := self._runtime()) is not None and runtime.was_opened:
                    runtime.pump.guarded(partial(self._runs.hold_stray, runtime.core, message))
                    runtime.pump.wake()
            case incoming.Skip():
                self._start(self._skip(message))
            case incoming.Close():
                if not self._close.done():
                    self._close.set_result(message)
            case incoming.Waiting() if self._clock is not None:
                if (runtime := self._runtime()) is not None:
                    self._clock.skip_once(runtime)
            case incoming.Waiting() | incoming.Crash() | incoming.Report() | incoming.Reseed():
                self._pipe.refuse(f"`{message.__struct_config__.tag}` outside a simulation")
            case _:
                self._pipe.refuse("a second `open`")

    def _serve_pools(self, message: incoming.Serve) -> None:
        try:
            serving = serving_of(message, partial(run_in_program, self._attempts))
            self._engine._add_serving(serving)  # pyright: ignore[reportPrivateUsage]
        except (FuseeError, ValueError) as error:
            self._calls.refuse(message.id, 400, type(error).__name__, text_of(error))
        else:
            self._pipe.send(outgoing.Reply(message.id, 200, msgspec.Raw(b"null")))

    async def _skip(self, message: incoming.Skip) -> None:
        try:
            if self._clock is None:
                raise ValueError("this engine was not opened with skip_time")
            await self._clock.skip(self._engine.runtime, to_us(message.duration))
        except (FuseeError, ValueError) as error:
            self._calls.refuse(message.id, 400, type(error).__name__, text_of(error))
            return
        now_us = self._clock.wall_us()
        self._pipe.send(outgoing.Reply(message.id, 200, msgspec.Raw(b"%d" % now_us)))
