"""The program of one seed, which has one run and spoils some of its lines at random."""

from random import Random

from tests.protocol.fuzz import script
from tests.protocol.fuzz.hosts import Fault
from tests.protocol.fuzz.lines import (
    DEFINITIONS,
    invented,
    is_well_formed,
    spoiled,
    text_of,
    unreadable,
)
from tests.protocol.fuzz.program import Program

_BAD_LINES_MAX = 8
_DRAWS_MAX = 4
"""A malformed line always ends the host in the same way, so the program prefers another."""
_RATES = {"open": 0.1, "close": 0.1, "call": 0.1, "start": 0.2, "commands": 0.35}
"""How many messages of a type are spoiled. For those of attempts, it is a half."""


class SeededProgram(Program):
    def __init__(self, seed):
        self._random = random = Random(seed)
        start, messages = random.choice(script.starts_of("a")), script.messages_to("a")
        super().__init__([start, *random.sample(messages, 3), *script.reports_of("a"), script.LIST])
        operations = random.sample(script.OPERATIONS, random.choice([1, 3]))
        self.commands = [
            *random.sample(script.OTHER_COMMANDS, 3),
            *random.choice([[], script.HANDLERS]),
            *({**one, "id": number} for number, one in enumerate(operations, 1)),
        ]
        self.end = random.choice(script.ENDS)
        self._bad_lines_left = _BAD_LINES_MAX
        # Among all bad lines, these would be too rare for a few seeds to meet one.
        is_unreadable = random.random() < 0.15
        self._spoil, self._draws = (unreadable, 1) if is_unreadable else (spoiled, _DRAWS_MAX)

    def chooses(self):
        return self._random.random() < 0.5

    def send(self, message):
        replaces = False
        if self._is_time_for_bad_line(_RATES.get(message["type"], 0.5)):
            for _ in range(self._draws):
                line, replaces = self._spoil(self._random, message)
                if is_well_formed(line):
                    break
            self.host.send(line, "!")
        if not replaces:
            super().send(message)
        # The engine is not open yet, or is closing.
        if message["type"] in ("open", "close") and self._is_time_for_bad_line(0.12):
            self.host.send(text_of(invented(self._random, DEFINITIONS["ProgramMessage"])), "!")

    def _is_time_for_bad_line(self, rate):
        is_time = self._bad_lines_left > 0 and self._random.random() < rate
        self._bad_lines_left -= is_time
        return is_time


class SimulatingProgram(SeededProgram):
    """The same in a simulation with faults, which it then checks and begins again."""

    def __init__(self, seed):
        super().__init__(seed)
        self._simulation = {"seed": seed, "faults": {"crash": 0.2, "flush_fail": 0.02}}
        self.calls = iter([*self.calls, *script.SIMULATION_CALLS])

    def send(self, message):
        is_open = message["type"] == "open"
        super().send({**message, "simulation": self._simulation} if is_open else message)

    def _on_reply(self, reply):
        if "Fusee failed" in str(reply.get("body")):
            raise Fault("its simulated engine has failed")
        super()._on_reply(reply)
