"""A program that puts each extreme value into each field in turn, with one run for each.

Seeds find what a line does out of place, but they are too slow to reach every field.
"""

from typing import NamedTuple

from tests.protocol.fuzz import script
from tests.protocol.fuzz.lines import ENVELOPE, extremes, is_well_formed, schema_of, text_of
from tests.protocol.fuzz.program import Program

_RUNS_PER_HOST = 100
_WAIT = {"type": "wait", "name": "go"}


class Trial(NamedTuple):
    """The fields to change in the messages or commands of a type, and a run that sends those."""

    suffix: str
    type: str
    fields: dict
    commands: list
    end: dict


def trials():
    operations = {one["type"]: one for one in reversed(script.OPERATIONS)}.values()
    handlers = [*script.HANDLERS, {**_WAIT, "id": 1}]
    plans = [
        *(("Command", one["type"], [{**one, "id": 1}], script.RETURN) for one in operations),
        *(("Command", one["type"], [one], script.RETURN) for one in script.OTHER_COMMANDS),
        *(("Command", one["type"], [], one) for one in script.ENDS if "hold" not in one),
        *(("Command", one["type"], handlers, script.RETURN) for one in script.HANDLERS),
        *(("Command", kind, handlers, script.RETURN) for kind in ("handled", "answer", "cancel")),
        ("Message", "finish", [{**script.PLAIN_STEP, "id": 1}], script.RETURN),
        ("Message", "finish", [{**script.FAILING_STEP, "id": 1}], script.RETURN),
        ("Message", "heartbeat", [{**script.WRITING_STEP, "id": 1}], script.RETURN),
        ("Message", "write", [{**script.WRITING_STEP, "id": 1}], script.RETURN),
        ("Message", "serve", [{**script.POOL_STEP, "id": 1}], script.RETURN),
        *(("Message", kind, [], script.RETURN) for kind in ("start", "call")),
    ]
    for suffix, kind, commands, end in plans:
        for key, schema in schema_of({"type": kind}, suffix)["properties"].items():
            # All commands have the same `site`.
            if key not in (*ENVELOPE, "handler") and (key != "site" or kind in ("step", "fail")):
                for value in extremes(schema):
                    yield Trial(suffix, kind, {key: value}, commands, end)


class SweepingProgram(Program):
    """Takes trials from a queue. If one ends the host, the next program goes on with the rest."""

    def __init__(self, waiting):
        self._trial = None
        super().__init__(self._calls_for(waiting))

    def _calls_for(self, waiting):
        for number in range(min(len(waiting), _RUNS_PER_HOST)):
            self._trial = trial = waiting.popleft()
            self.commands, self.end, run_id = trial.commands, trial.end, f"r{number}"
            if trial.type == "child":
                self.commands = [{**trial.commands[0], "workflow_id": f"child-{number}"}]
            self.host.transcript.clear()
            if trial.type == "serve":
                yield script.SERVE
            yield script.starts_of(run_id)[trial.type != "call"]
            if script.HANDLERS[0] in trial.commands:
                yield from (one for one in script.messages_to(run_id) if "/go" not in one["path"])
            if trial.type == "call":
                self._trial = None
            yield from script.reports_of(run_id)
            self.host.check_log()
        self._trial = None
        yield script.LIST

    def chooses(self):
        return self._trial is None  # It takes each feature, but no early turn.

    def send(self, message):
        changed = self._changed(message, "Message")
        # A start whose check fails would have no run for the other answers.
        if "commands" in message and (message["run"] or "error" not in self._fields()):
            commands = [self._changed(one, "Command") for one in message["commands"]]
            changed = {**changed, "commands": commands}
        if changed != message and is_well_formed(line := text_of(changed)):
            self.host.send(line, "!")
        else:
            super().send(message)

    def _fields(self):
        return self._trial.fields if self._trial else {}

    def _changed(self, node, suffix):
        trial = self._trial
        is_chosen = trial is not None and (trial.suffix, trial.type) == (suffix, node["type"])
        # An attempt that has expired is sent again, without limit.
        if is_chosen and trial.fields.get("expired"):
            self._trial = None
        return node | trial.fields if is_chosen else node
