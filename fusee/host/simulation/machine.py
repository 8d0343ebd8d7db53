"""The simulation of one seed: its machine, the program's open calls, and the checks."""

from collections.abc import Callable
from functools import partial
from itertools import zip_longest
from typing import Any

import msgspec

from fusee.base.durations import LATEST_US, to_us
from fusee.engine.reports.describe import text_of
from fusee.engine.runs.run_table import RunTable
from fusee.host.calls import CALLS_MAX, Calls
from fusee.host.codecs import Codecs
from fusee.host.loaded_limit import LoadedLimit
from fusee.host.messages import incoming, outgoing
from fusee.host.messages.simulation import SimulationFields, SimulationReport
from fusee.host.simulation.steps import Proxies, StepNews, Steps
from fusee.host.simulation.world import HostWorld, WorldTarget
from fusee.host.time_skipping import margin_us
from fusee.host.workflows import define, registry_of
from fusee.io.encryption.keys import read_key_file
from fusee.record.kinds import Status
from fusee.replay.runs import Replay, ReplayOptions
from fusee.runtime.config import EngineConfig, policy_of
from fusee.sdk.registry import Registry
from fusee.testing import report
from fusee.testing.faults import Faults
from fusee.testing.simulator import SIZES, IdleWatcher
from fusee.testing.world.seeds import stream
from fusee.testing.world.world import Settings
lazy from fusee.engine.runs.run_state import RunState
lazy from fusee.host.simulation.pipe import SimulationPipe
lazy from fusee.runtime.lifecycle import Runtime
lazy from fusee.testing.world.process import Process
lazy from fusee.testing.world.scheduler import Event

REST_US = 900
"""The machine is at rest if no event is due within this time. A restart takes less."""
_WITH_RESULT = (Status.COMPLETED, Status.CONTINUED)


class _Watcher(IdleWatcher):
    after_end: Callable[[], None]

    def on_end(self, process: Process) -> None:
        super().on_end(process)
        self.after_end()


async def _at_once() -> None:
    """Do not wait for an open engine, because each request does."""


class Machine:
    """An empty simulated machine that runs the program's workflows."""

    def __init__(
        self,
        pipe: SimulationPipe,
        opening: incoming.Open,
        config: EngineConfig,
        fields: SimulationFields,
    ) -> None:
        self._pipe, seed = pipe, fields.seed
        faults = Faults(**msgspec.structs.asdict(fields.faults))
        proxies = Proxies(pipe, Codecs.of(opening.features))
        self.proxies = proxies
        self._runs, self._workflows = define(pipe, proxies, opening)
        self._runs.numbers, self._runs.on_load = pipe.run_numbers, self._on_load
        # A turn that is taken ahead would have a time that the seed has not decided.
        self._runs.first_turns.workflows.clear()
        proxies.early_runs, proxies.runtime_of = {}, self._runtime
        registry, key_file = registry_of(opening, self._workflows), config.encryption_key_file
        keys = tuple(read_key_file(key_file)) if key_file else ()
        self._watcher = _Watcher(faults.evict, seed)
        self._watcher.after_end = self._on_end
        self.world = world = HostWorld(
            seed,
            lambda: registry,
            plan=faults.plan(stream(seed, "faults")),
            settings=Settings(sizes=SIZES, keys=keys, restart_us_max=REST_US),
            watcher=self._watcher,
        )
        world.config = config
        if "diagnostics" in opening.features:
            world.forward = pipe.send_log
        pipe.loop, pipe.hold, pipe.draws = world.outside, self._hold, stream(seed, "draws")
        pipe.results = {}
        self.steps = Steps(pipe, proxies, world)
        self.calls = Calls(pipe, proxies.codecs, WorldTarget(world), _at_once)
        self.answers: list[outgoing.AnyMessage] = []
        """The replies and chunks that wait until the machine is at rest."""
        self.work_us = 0
        """The virtual time that the engine's own work has taken."""
        self.skips: dict[int, tuple[int | None, Event]] = {}
        """For each open `skip`: the attempt that has sent it, if any, and its end."""
        self.stuck = ""
        """Why the simulation has given up, if it has."""
        self._journals: dict[str, RunState] = {}
        """The last load of each run. Retention may delete the run before the test ends."""
        self._streams: set[int] = set()
        self._loaded_max = opening.loaded_max
        self._limit: LoadedLimit | None = None
        self._is_checking = False
        world.run(world.serving())

    def _runtime(self) -> Runtime:
        assert self.world.process is not None, "code runs only in a process"
        return self.world.process.engine.runtime

    def _on_load(self) -> None:
        if self._is_checking:
            return
        loaded = self._runs.loaded
        run = next(reversed(loaded.values())).activation.run_state
        self._journals[run.key] = run
        if self._loaded_max is not None:
            self._limit = self._limit or LoadedLimit(self._loaded_max, loaded, self._runtime)
            self._limit.check()

    def _on_end(self) -> None:
        self._limit = None
        self._pipe.evict_all()
        self.steps.cut_off()
        self.end_unwanted_skips()

    def _hold(self, message: outgoing.AnyMessage) -> None:
        if isinstance(message, StepNews):
            self.steps.hold(message)
            if isinstance(message, outgoing.Stop):
                self.end_unwanted_skips()
            return
        self.answers.append(message)
        if isinstance(message, outgoing.Reply) and message.more:
            self._streams.add(message.id)
        elif isinstance(message, outgoing.Chunk) and message.done:
            self._streams.discard(message.id)

    # ------------------------------------------------------------ the program's messages

    def reply(self, call_id: int, body: object) -> None:
        """Answer a call when the machine is next at rest."""
        self.answers.append(_reply_of(call_id, body))

    def skip(self, message: incoming.Skip) -> None:
        """Answer after a virtual duration."""
        if message.id in self.skips or len(self.skips) >= CALLS_MAX:
            self._pipe.refuse(f"two calls with the ID {message.id}, or too many of `skip`")
        try:
            due_us = self.world.now_us + to_us(message.duration)
            if due_us > LATEST_US:
                raise ValueError("that duration leads beyond the last time that Fusee can store")
        except ValueError as error:
            self.calls.refuse(message.id, 400, "ValueError", str(error))
            return
        if message.token is not None and due_us == self.world.now_us:  # It only reads the clock.
            self.steps.wake(message.token, _reply_of(message.id, due_us))
            return
        end = self.world.scheduler.at(due_us, partial(self._reach, message, due_us, self.work_us))
        self.skips[message.id] = message.token, end
        self.end_unwanted_skips()

    def _reach(self, message: incoming.Skip, due_us: int, earlier_work_us: int) -> None:
        """End a skip. That of a test first reaches a timer that the engine's work has delayed."""
        process = self.world.process
        if message.token is None and process is not None and process.is_open:
            timer_us = process.engine.runtime.core.timers.next_due_us() or 0
            # Each timer also fires a little late, which `work_us` does not count.
            margin = margin_us(to_us(message.duration), 2 * (self.work_us - earlier_work_us))
            if due_us < timer_us <= due_us + margin:
                end = self.world.scheduler.at(timer_us, partial(self._end_skip, message.id))
                self.skips[message.id] = None, end
                return
        self._end_skip(message.id)

    def _end_skip(self, call_id: int) -> None:
        token, end = self.skips.pop(call_id)
        end.cancel()
        if token is None:
            self.reply(call_id, self.world.now_us)
        elif self.steps.is_wanted(token):
            self.steps.wake(token, _reply_of(call_id, self.world.now_us))
        else:
            error = {"type": "StepCancelled", "message": "the engine has asked the step to stop"}
            self.steps.wake(token, _reply_of(call_id, {"error": error}, 409))

    def end_unwanted_skips(self) -> None:
        """Fail the skips of the attempts that must stop."""
        for call_id, (token, _) in list(self.skips.items()):
            if token is not None and not self.steps.is_wanted(token):
                self._end_skip(call_id)

    def abort(self, call_id: int) -> None:
        """Stop answering a call."""
        self.calls.abort(call_id)
        self._streams.discard(call_id)
        if call_id in self.skips:
            self.skips.pop(call_id)[1].cancel()

    def hold_stray(self, message: incoming.Stray) -> None:
        """Hold a run whose code has called its context outside a turn."""
        if (process := self.world.process) is not None and process.is_open:
            runtime = process.engine.runtime
            hold = partial(self._runs.hold_stray, runtime.core, message)
            process.loop.call_soon(runtime.pump.guarded, hold)
            process.loop.call_soon(runtime.pump.wake)

    # ------------------------------------------------------------ the end

    def give_up(self, why: str) -> None:
        """Fail the open calls, and say what the runs wait for."""
        self.stuck = f"{why}; {report.describe_open_runs(self.world)}"
        self._fail_calls(self.stuck)

    def _fail_calls(self, text: str) -> None:
        waiting = [call_id for call_id, task in self.calls.open.items() if not task.done()]
        for call_id in [*waiting, *self.skips]:
            if call_id in self._streams:
                self.answers.append(outgoing.Chunk(call_id, done=True))
            else:
                self.calls.refuse(call_id, 409, "EngineStopped", text)
            self.abort(call_id)

    def discard(self) -> None:
        """End the simulation, and tell the program's calls, attempts and runs."""
        self.world.crash()
        self._fail_calls("the simulation of this seed has ended")
        for messages in (*self.steps.unsent.values(), self.answers):
            for message in messages:
                self._pipe.release(message)
        self.world.abandon()
        self.world.dismantle()
        self._pipe.release_evictions(())

    def report(self, replays: int) -> SimulationReport:
        """Return what has happened, and what the checks find."""
        world = self.world
        problems = [f"Fusee failed: {bug!r}" for bug in world.bugs] + self.steps.inputs.broken[:1]
        problems += self._watcher.held or report.held_runs(world.process)
        if self.stuck:
            problems.append(self.stuck)
        trace = report.how_to_repeat(world)
        problems = problems or self._differences(replays)
        return SimulationReport(world.lives - 1, self.steps.calls, problems, trace)

    def _differences(self, replays: int) -> list[str]:
        """Replay copies of the journals, until a call, an input or a result differs."""
        # A query can hold a run that has ended, and `held_runs` reports only the open ones.
        runs = [
            run
            for run in self._journals.values()
            if run.held is None or run.closed_status in _WITH_RESULT
        ]
        if not (runs and replays):
            return []
        table = RunTable(1)
        table.codec = runs[0].codec
        options = ReplayOptions(policy=policy_of(self.world.config))
        replay = Replay(Registry(self._workflows), table, options)
        draws, self._pipe.draws, self._is_checking = self._pipe.draws, None, True
        results = self._pipe.results
        ended = {run.key for run in runs if run.closed_status in _WITH_RESULT} & results.keys()
        first: dict[str, list[bytes]] = {}
        try:
            for _ in range(replays):
                self._pipe.results = again = dict[str, bytes]()
                found = replay.copies(runs)
                self._pipe.release_evictions(self.steps.needed_runs())
                others = {
                    key: f"it ends with {text_of(again[key]):.80}, not {text_of(results[key]):.80}"
                    for key in sorted(ended & again.keys())
                    if _parsed(again[key]) != _parsed(results[key])
                }
                for key in sorted(ended & again.keys()):
                    outputs = self._pipe.outputs[key]
                    if text := _other_output(first.setdefault(key, outputs), outputs):
                        others.setdefault(key, text)
                if texts := others | found.different | found.changed_inputs:
                    return [f"the replay of run {key} differs: {texts[key]}" for key in texts]
        finally:
            self._pipe.draws, self._pipe.results, self._is_checking = draws, results, False
        return []


def _other_output(first: list[bytes], later: list[bytes]) -> str:
    """Say how the outputs of two replays differ, or return an empty text."""
    for one, other in zip_longest(first, later, fillvalue=b"nothing"):
        if one != other and _parsed(one) != _parsed(other):
            values = f"{text_of(other):.80}, not {text_of(one):.80}"
            return f"an item of a stream or the result of an update is {values}"
    return ""


def _parsed(value: bytes) -> object:
    """Return a value in a form in which the order of its keys does not count."""
    try:
        return msgspec.json.decode(value)
    except ValueError, RecursionError:
        return value


def _reply_of(call_id: int, body: Any, status: int = 200) -> outgoing.Reply:
    # A report also has the values that the engine has refused, which may be invalid UTF-8.
    text = msgspec.json.encode(body).decode(errors="replace")
    return outgoing.Reply(call_id, status, msgspec.Raw(text.encode()))
