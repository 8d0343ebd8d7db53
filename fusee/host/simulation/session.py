"""Decide who acts next in a simulation: the machine, a step, the test, or the clock.

Each acts only when those before it are at rest. The order of events thus depends on the seed and on
the order of the program's messages, but not on their timing.

The parameter `wait` of a route limits a call only if it is at most 10 s, and never limits the
reading of a stream. The host offers no early turns. It sends only the diagnostics about the
program's code, because the others may report the simulation's own faults.
"""

import logging
import os
import time
from collections import deque
from functools import partial

from msgspec.structs import replace

from fusee.base.errors import ConfigError
from fusee.host.calls import CALLS_MAX
from fusee.host.diagnostics import actions_for_program
from fusee.host.messages import incoming, outgoing
from fusee.host.pool_attempts import run_in_program, serving_of
from fusee.host.simulation.machine import REST_US, Machine
from fusee.host.simulation.steps import StepMessage
from fusee.loop.current_loop import RunningLoop
from fusee.runtime.config import MEMORY, EngineConfig, policy_of
from fusee.step_worker.serving import check_serving
from fusee.testing.world.world import LOGGERS
lazy from fusee.host.messages.simulation import SimulationFields
lazy from fusee.host.simulation.pipe import SimulationPipe

PATIENCE_S = 2.0
"""How long, in real time, everything waits for a step, and a stuck simulation for a call."""
_TICK_S = 0.02
"""While a slower step runs, virtual time follows real time in steps of this length."""
_BURST_EVENTS = 2000
"""A run that never rests is interrupted after this many events, so that the test can act."""
_REAL_SETTINGS = ("api", "ui", "health", "cluster", "backup")


def simulate(pipe: SimulationPipe, opening: incoming.Open, config: EngineConfig) -> None:
    """Serve the program with one seed after another, until it closes the host."""
    if os.fspath(config.dir) != MEMORY or opening.workflows is None or opening.skip_time:
        raise ConfigError(
            f"a simulation needs workflows, the directory {MEMORY!r} and no skip_time"
        )
    for name in _REAL_SETTINGS:
        if getattr(config, name):
            raise ConfigError(f"a simulation has no network; remove the setting `{name}`")
    assert opening.simulation is not None, "the caller has checked that"
    LOGGERS.append(logging.getLogger("fusee.audit"))  # Its lines belong to the trace too.
    with RunningLoop():
        _Session(pipe, opening, config, opening.simulation).run()


class _Session:
    def __init__(
        self,
        pipe: SimulationPipe,
        opening: incoming.Open,
        config: EngineConfig,
        fields: SimulationFields,
    ) -> None:
        self._pipe, self._opening, self._config, self._fields = pipe, opening, config, fields
        self._machine = Machine(pipe, opening, config, fields)
        self._inbox: deque[incoming.AnyMessage] = deque()
        """The test's messages that the machine has not got."""
        self._end: incoming.Reseed | incoming.Close | None = None
        self._working: int | None = None
        """The attempt whose turn it is."""
        self._patient_until_s = 0.0
        self._burst_start = 0
        self._activity = 0
        """Counts what may have given the test something to do."""
        self._asked_at: int | None = None
        """The `_activity` at the `idle` that has no answer yet."""
        self._waiting_at: int | None = None
        """The same for the last one that has an answer."""

    def run(self) -> None:
        self._pipe.release(outgoing.Opened(actions_for_program(policy_of(self._config))))
        while True:
            with self._machine.world.logged():
                while self._end is None:
                    self._settle()
                    self._act()
            self._machine.discard()
            end, self._end = self._end, None
            if isinstance(end, incoming.Close):
                return
            fields = replace(self._fields, seed=end.seed)
            self._machine = Machine(self._pipe, self._opening, self._config, fields)
            self._machine.reply(end.id, None)

    def _settle(self) -> None:
        """Run the machine until it is at rest."""
        scheduler = self._machine.world.scheduler
        for _ in range(_BURST_EVENTS):
            due_us = scheduler.next_due_us()
            if due_us is None or due_us > scheduler.now_us + REST_US:
                break
            self._machine.work_us += due_us - scheduler.now_us
            scheduler.run_next()
        self._pipe.release_evictions(self._machine.steps.needed_runs())

    def _act(self) -> None:
        machine = self._machine
        burst = machine.world.scheduler.events_run - self._burst_start
        if self._working is not None:
            if not self._receive(self._patient_until_s) or time.monotonic() > self._patient_until_s:
                self._working = None
        elif self._receive(0):
            pass
        elif machine.steps.unsent and burst < _BURST_EVENTS and not machine.stuck:
            token = machine.steps.send_next()
            self._working = None if token in self._skipping() else token
            self._patient_until_s = time.monotonic() + PATIENCE_S
            self._activity += 1
        elif self._inbox:
            self._burst_start += burst
            self._activity += 1
            self._admit(self._inbox.popleft())
        elif machine.answers:
            for message in machine.answers:
                self._pipe.release(message)
            machine.answers.clear()
            if None in self._skipping() and machine.steps.has_detached():
                self._patient_until_s = time.monotonic() + PATIENCE_S  # An answer may be a step's.
            self._activity += 1
        elif machine.stuck or not (machine.calls.open or None in self._skipping()):
            self._receive(None)
        elif self._waiting_at != self._activity:
            if self._asked_at is None:
                self._asked_at = self._activity
                self._pipe.release(outgoing.Idle())
            self._receive(None)
        else:
            self._burst_start += burst
            self._pass_time()

    def _skipping(self) -> set[int | None]:
        """Return the attempts that wait for virtual time, and None if the test does."""
        return {token for token, _ in self._machine.skips.values()}

    def _pass_time(self) -> None:
        """Move the clock, because the test only waits."""
        machine, skipping = self._machine, self._skipping()
        scheduler = machine.world.scheduler
        is_step_busy = bool(machine.steps.running() - skipping)
        if scheduler.events_run >= self._fields.events_max:
            machine.give_up(
                f"the test still waits after {self._fields.events_max:,} events; skip time instead"
                " of awaiting a run that never ends, or raise the limit on events"
            )
        elif machine.steps.unsent or (is_step_busy and self._receive(self._patient_until_s)):
            pass
        elif is_step_busy and None not in skipping:
            now_us = scheduler.now_us
            tick = scheduler.after(round(_TICK_S * 1e6), lambda: None)
            scheduler.run_next()
            tick.cancel()
            self._patient_until_s = time.monotonic() + (scheduler.now_us - now_us) / 1e6
        elif not scheduler.run_next() and not self._receive(time.monotonic() + PATIENCE_S):
            machine.give_up("the simulation is stuck: the test waits, but nothing can happen")

    def _receive(self, until_s: float | None) -> bool:
        """Take one message of the program. Return False if none has come in time."""
        message, machine = self._pipe.receive(until_s), self._machine
        if message is None:
            return False
        if isinstance(message, incoming.Waiting):
            self._waiting_at, self._asked_at = self._asked_at, None
        elif isinstance(message, StepMessage):
            machine.steps.take(message)
            if isinstance(message, incoming.Finish):
                self._end_turn(message.token)
        elif isinstance(message, incoming.Skip) and message.token is not None:
            machine.skip(message)
            self._end_turn(message.token)
        else:
            if len(self._inbox) >= CALLS_MAX:
                self._pipe.refuse(f"over {CALLS_MAX:,} calls at once")
            self._inbox.append(message)
            if not isinstance(message, incoming.Abort) and self._working is not None:
                machine.steps.detach(self._working)
                self._working = None
        return True

    def _end_turn(self, token: int) -> None:
        if self._working == token:
            self._working = None

    def _check_serving(self, message: incoming.Serve) -> None:
        """Refuse what an engine would refuse. The program gets all attempts of pools anyway."""
        machine = self._machine
        try:
            run = partial(run_in_program, machine.proxies)
            check_serving(serving_of(message, run), ())
        except ValueError as error:
            machine.calls.refuse(message.id, 400, "ValueError", str(error))
        else:
            machine.reply(message.id, None)

    def _admit(self, message: incoming.AnyMessage) -> None:
        machine = self._machine
        match message:
            case incoming.Reseed() | incoming.Close():
                self._end = message
            case incoming.Report():
                machine.reply(message.id, machine.report(message.replays))
            case incoming.Abort():
                machine.abort(message.id)
            case incoming.Stray():
                machine.hold_stray(message)
            case incoming.Serve():
                self._check_serving(message)
            case incoming.Crash():
                machine.world.crash()
                machine.reply(message.id, None)
            case (
                incoming.Skip()
                | incoming.Call()
                | incoming.Start()
                | incoming.AwaitResult()
                | incoming.Read()
            ):
                if machine.stuck:
                    machine.calls.refuse(message.id, 409, "EngineStopped", machine.stuck)
                elif isinstance(message, incoming.Skip):
                    machine.skip(message)
                else:
                    machine.calls.start(message)
            case _:
                self._pipe.refuse("a second `open`")
