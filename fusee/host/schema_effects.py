"""Record what the program's schemas do with the values that a run receives.

The journal has each value as it was sent, and the program applies its schema again on replay. A
marker says which effect the schema had. A replay can thus skip a schema that a deploy has added,
and the host holds a run whose value needs a schema that a deploy has removed.

A marker is a patch. Several values may arrive between two operations, so its name has the index of
its value among those. A value that reached the code unchanged has no marker.

If the program leaves out the field `effect` although a schema may have changed the value, the
marker says `unknown`.
"""

from typing import NamedTuple, cast

from fusee.base.errors import NonDeterminism
from fusee.host.messages import commands, events, incoming, terms
from fusee.sdk.ops.patches import is_past_journal
lazy from fusee.sdk.activation import Activation

_PATCH = "fusee-schema"
"""The TypeScript SDK's own patch for a changed or refused value, and the prefix of the markers."""
_INDEXES_MAX = 100
"""Later values between two operations get no marker, because a run's patch IDs are limited."""
_UNKNOWN = "unknown"
"""The effect if a program that reports none may have applied a schema."""
_EFFECTS = {
    "none": "passed on unchanged",
    "order": "reordered by a schema",
    "value": "changed by a schema",
    "refusal": "refused by a schema",
}


class _Reader(NamedTuple):
    """The workflow, a wait or a handler, as the receiver of a value."""

    label: str
    may_have_schema: bool


class Receipt(NamedTuple):
    """A value on its way to the code."""

    reader: _Reader
    number: int
    recorded: str | None
    """The effect that the journal has, or None if the value is new."""


class SchemaEffects:
    """The effects of the schemas in one load of a run."""

    def __init__(self, activation: Activation, *, has_schema: bool) -> None:
        self._activation = activation
        history = activation.machine.history
        self._markers = {} if history is None else history.patches
        self._readers: dict[tuple[type, object], _Reader] = {
            (events.Begin, None): _Reader("the workflow's input", has_schema)
        }
        """By the type of their event, and its name or operation."""
        self._position = self._index = 0

    def note(self, command: commands.AnyCommand) -> None:
        """Note the reader that a command adds or removes."""
        if type(command) is commands.Wait or type(command) is commands.OnSignal:
            is_checked = command.schema is not None
            reader = _Reader(f"a value of signal {command.name!r}", is_checked)
            if isinstance(command, commands.Wait):
                self._readers[events.Result, command.id] = reader
            else:
                self._readers[events.Signal, command.name] = reader
        elif type(command) is commands.OnUpdate:
            label = f"an input of update {command.name!r}"
            self._readers[events.Update, command.name] = _Reader(label, command.validates)
        elif type(command) is commands.Cancel:
            self._readers.pop((events.Result, command.id), None)

    def prepare(self, event: events.Delivery) -> Receipt | None:
        """Add the recorded effect to an event. Return None if its effect is not recorded."""
        if type(event) is events.Result:
            reader = self._readers.pop((events.Result, event.id), None)
        else:
            reader = self._readers.get((type(event), getattr(event, "name", None)))
        machine = self._activation.machine
        if reader is None or not machine.rules.marks_schema_effects:
            return None
        position = machine.next_position
        self._index = index = self._index + 1 if position == self._position else 0
        self._position = position
        if index >= _INDEXES_MAX:
            return None
        recorded = None if is_past_journal(self._activation) else "none"
        for effect in (*_EFFECTS, _UNKNOWN) if self._markers else ():
            if (position, _marker(effect, index)) in self._markers:
                recorded = effect
        if recorded == _UNKNOWN:
            return None
        if recorded is not None:
            event.effect = cast("terms.Effect", recorded)
        return Receipt(reader, index, recorded)

    def review(self, receipt: Receipt, event: events.Delivery, answer: incoming.Commands) -> None:
        """Add the marker of a new effect to an answer, or hold the run for a changed one."""
        effect: str | None = answer.effect
        if receipt.recorded is None:
            if effect is None and receipt.reader.may_have_schema and _may_differ(event, answer):
                effect = _UNKNOWN
            if effect is not None and effect != "none":
                answer.commands.insert(0, commands.Patched(_marker(effect, receipt.number), True))
        elif effect is not None and effect != receipt.recorded:
            machine = self._activation.machine
            machine.mismatch = NonDeterminism(
                f"{receipt.reader.label} was {_EFFECTS[receipt.recorded]} when the run received"
                f" it, but is now {_EFFECTS[effect]}\n"
                f"  run {machine.facts.label}, position {self._position}\n"
                "  held: the run waits for code that matches; nothing was run\n"
                "  hint: restore the schema, and change it in a new version of the workflow",
                self._position,
            )


def _marker(effect: str, index: int) -> str:
    return f"{_PATCH}-{effect}-{index}"


def _may_differ(event: events.Delivery, answer: incoming.Commands) -> bool:
    """Return whether the code may have got another value than the event's, or another key order."""
    if any(type(one) is commands.Patched and one.name == _PATCH for one in answer.commands):
        return True
    text = bytes(event.input if type(event) is events.Begin else getattr(event, "value", b""))
    return b"{" in text and b"," in text
