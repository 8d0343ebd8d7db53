"""The attempts of a simulation. They take turns, are recorded, and pass the points of crashes."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass
from typing import cast

from fusee.engine.reports.describe import text_of
from fusee.host.attempts import Attempts
from fusee.host.messages import incoming, outgoing
from fusee.host.messages.simulation import StepCall
from fusee.loop.current_loop import RunningLoop
from fusee.sdk.current import CURRENT
from fusee.testing.step_calls import KeyInputs
from fusee.testing.world.device import PowerLost
from fusee.testing.world.seeds import stream
lazy from fusee.executor.attempt import Attempt
lazy from fusee.host.codecs import Codecs
lazy from fusee.host.simulation.pipe import SimulationPipe
lazy from fusee.testing.world.process import Process
lazy from fusee.testing.world.world import World

StepNews = outgoing.Attempt | outgoing.Stop | outgoing.Closing | outgoing.Written
StepMessage = incoming.Finish | incoming.Heartbeat | incoming.Write | incoming.Diagnostic


class Proxies(Attempts):
    """The engine's side of the attempts. The program also gets those of pools."""

    def __init__(self, pipe: SimulationPipe, codecs: Codecs) -> None:
        super().__init__(pipe, 0, codecs)
        self._tokens = pipe.tokens
        self.pools = {}


@dataclass
class _Step:
    """An attempt that the program has not finished."""

    message: outgoing.Attempt
    process: Process
    is_read_only: bool
    call: StepCall | None = None
    """Set once the program has got the attempt."""
    is_stopped: bool = False
    takes_turns: bool = True
    unanswered_writes: int = 0


class Steps:
    """Keeps the messages that set a step's function to work, and sends them for one at a time."""

    def __init__(self, pipe: SimulationPipe, proxies: Proxies, world: World) -> None:
        self._pipe = pipe
        self._proxies = proxies
        self._world = world
        self._order = stream(world.seed, "steps")
        self._open: dict[int, _Step] = {}
        self._completed: set[int] = set()
        """The attempts that have ended by themselves. A stub may leave a `skip` behind."""
        self._effective_keys: set[str] = set()
        self.unsent: dict[int, list[outgoing.AnyMessage]] = {}
        """By the attempt's token."""
        self.calls: list[StepCall] = []
        self.inputs = KeyInputs()

    def running(self) -> set[int]:
        """Return the tokens of the attempts that the program runs, and that need not stop."""
        return {token for token, one in self._open.items() if one.call and not one.is_stopped}

    def has_detached(self) -> bool:
        """Return whether a running attempt may be waiting for a call."""
        return any(not self._open[token].takes_turns for token in self.running())

    def needed_runs(self) -> set[int]:
        """Return the runs whose functions the program must keep for an attempt that it lacks."""
        return {one.message.run for one in self._open.values() if one.call is None}

    def is_wanted(self, token: int) -> bool:
        """Return whether an attempt has not been asked to stop, even if it has ended."""
        return token in self._completed or (
            token in self._open and not self._open[token].is_stopped
        )

    def hold(self, news: StepNews) -> None:
        """Take a message of the engine."""
        process = self._world.process
        if isinstance(news, outgoing.Attempt) and process is not None:
            news.pool = (self._proxies.pools or {}).get((news.run, news.id), "")
            is_read_only = cast("Attempt", CURRENT.get()).task.call.read_only
            self._open[news.token] = _Step(news, process, is_read_only)
        if (step := self._open.get(news.token)) is None or not step.process.is_alive:
            return
        if isinstance(news, outgoing.Written):
            step.unanswered_writes -= 1
            self._pipe.release(news)
        else:
            step.is_stopped |= isinstance(news, outgoing.Stop)
            self.wake(news.token, news)

    def wake(self, token: int, message: outgoing.AnyMessage) -> None:
        """Keep a message for an attempt's next turn."""
        self.unsent.setdefault(token, []).append(message)

    def send_next(self) -> int | None:
        """Let the seed choose an attempt, and send its messages. Return its token if it works."""
        token = self._order.choice(list(self.unsent))
        messages, step = self.unsent.pop(token), self._open.get(token)
        if step is not None and step.call is None:
            try:
                step.process.point("before-call")
            except PowerLost:
                return None
            self._record(step)
        for message in messages:
            self._pipe.release(message)
        return token if step is not None and step.takes_turns else None

    def detach(self, token: int) -> None:
        """Stop waiting for an attempt, because it may itself wait for a call."""
        if token in self._open:
            self._open[token].takes_turns = False

    def _record(self, step: _Step) -> None:
        sent, world = step.message, self._world
        step.call = StepCall(sent.name, sent.key, sent.attempt, step.process.number, sent.input)
        self.calls.append(step.call)
        if not step.is_read_only:
            self.inputs.note(sent.key, sent.name, bytes(sent.input))
        world.trace.add(world.now_us, "call", sent.key, sent.name, text_of(bytes(sent.input))[:80])

    def take(self, message: StepMessage) -> None:
        """Take a message of the program. The engine gets it only if its process still lives."""
        if isinstance(message, incoming.Diagnostic):
            self._proxies.diagnose(message)
            return
        step = self._open.get(message.token)
        with suppress(PowerLost):
            if isinstance(message, incoming.Finish):
                if step is not None and step.call is not None:
                    self._finish(step, step.call, message)
            elif step is not None and step.process.is_alive:
                self._report(step, message)
            elif isinstance(message, incoming.Write):
                self._pipe.release(outgoing.Written(message.token))

    def _finish(self, step: _Step, call: StepCall, message: incoming.Finish) -> None:
        del self._open[message.token]
        if not step.is_stopped:
            self._completed.add(message.token)
        unsent = self.unsent.pop(message.token, [])
        for reply in (one for one in unsent if isinstance(one, outgoing.Reply)):
            self.wake(message.token, reply)
        call.value, call.error = message.value, message.error
        if message.error is None and not (message.stopped or message.expired):
            call.effect = call.key not in self._effective_keys
            self._effective_keys.add(call.key)
        step.process.point("after-call")
        step.process.loop.call_soon(self._proxies.finish, message)

    def _report(self, step: _Step, message: incoming.Heartbeat | incoming.Write) -> None:
        """This takes no iteration of the loop, because the number of heartbeats is not seeded."""
        outside, self._pipe.loop = self._pipe.loop, step.process.loop
        try:
            with RunningLoop(step.process.loop):
                if isinstance(message, incoming.Write):
                    step.unanswered_writes += 1
                    self._proxies.write(message)
                else:
                    self._proxies.heartbeat(message)
        finally:
            self._pipe.loop = outside

    def cut_off(self) -> None:
        """Drop the attempts of a process that has ended, or ask them to stop if they have begun."""
        for token, step in list(self._open.items()):
            if step.call is None:
                del self._open[token]
                self.unsent.pop(token, None)
            elif not step.is_stopped:
                step.is_stopped = True
                self.wake(token, outgoing.Stop(token, "shutdown"))
            for _ in range(step.unanswered_writes):
                self._pipe.release(outgoing.Written(token))
            step.unanswered_writes = 0
