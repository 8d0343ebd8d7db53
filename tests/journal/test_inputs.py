"""Large inputs that resemble earlier ones are stored as deltas, and read back whole (J-11)."""

from __future__ import annotations

import json
from random import Random

import pytest
from msgspec.structs import replace

from fusee.base.limits import DELTA_BASE_BYTES_MAX, DELTA_BASES_MAX, KIB, MIB, PAYLOAD_BYTES_MAX
from fusee.journal.history import DamagedJournal, build_history, size_bytes_in
from fusee.journal.inputs import InputCache
from fusee.journal.machine import JournalLimits, Machine
from fusee.journal.texts import RunFacts
from fusee.record.delta import decode_delta, encode_delta
from fusee.record.kinds import SCHEDULED_INPUT_DELTA, Drawn, OpKind, Started

FACTS = RunFacts("chat", 1, "agent", "1")
BEGIN = Started("agent", "1", b"", b"r" * 16, 1_000)
TURNS = 150
TURN_BYTES = 1_000


def recorded(inputs, facts=FACTS, names=("ask",)):
    machine = Machine(facts, None, 1_000)
    for number, data in enumerate(inputs):
        assert machine.schedule(OpKind.STEP, names[number % len(names)], data)
    return machine


def replaying(records, limits=JournalLimits()):  # noqa: B008
    return Machine(FACTS, build_history([[BEGIN], records]), 1_000, limits)


def conversation(shape, seed=1, turns=TURNS):
    """Return the inputs of a loop that adds one message a turn and passes `shape(history)`."""
    random, history, inputs = Random(seed), [], []
    for _ in range(turns):
        history.append({"role": "assistant", "content": random.randbytes(TURN_BYTES // 2).hex()})
        inputs.append(json.dumps(shape(history, random)).encode())
    return inputs


def redacted(history, random):
    history[random.randrange(len(history))] = {"role": "tool", "content": "(removed)"}
    return history


SHAPES = {
    "growing": lambda history, random: history,
    "short window": lambda history, random: history[-8:],
    "long window behind a prompt": lambda history, random: ["Be brief. " * 90, *history[-60:]],
    "edited": redacted,
    "between changing arguments": lambda history, random: [len(history), history, random.random()],
    "newest first": lambda history, random: history[::-1],
    "one text": lambda history, random: "\n".join(one["content"] for one in history),
    "trimmed now and then": lambda history, random: history[len(history) // 40 * 10 :],
}


@pytest.mark.parametrize("shape", SHAPES.values(), ids=SHAPES)
def test_a_history_is_stored_once_and_replay_finds_the_same_inputs_and_sizes(shape):
    inputs = conversation(shape)

    live = recorded(inputs)
    again = replaying(live.out)

    assert live.size_bytes < 1.3 * TURNS * TURN_BYTES
    for data in inputs:
        position = again.schedule(OpKind.STEP, "ask", b"what changed code passes")
        assert again.recorded_input(position) == data
    assert again.size_bytes == live.size_bytes == size_bytes_in(again.history)


def test_after_a_replay_the_next_input_is_a_delta_from_what_was_recorded():
    *inputs, last = conversation(SHAPES["growing"], turns=20)
    machine = replaying(recorded(inputs).out)
    machine.checks_inputs = False  # Otherwise the changed loop would be held.
    for _ in inputs:
        machine.schedule(OpKind.STEP, "ask", b"x" * 5_000)
    machine.go_live()

    machine.schedule(OpKind.STEP, "ask", last)

    assert machine.out == recorded([*inputs, last]).out[-1:]


@pytest.mark.parametrize("shape", ["growing", "short window"])
def test_conversations_that_take_turns_in_one_run_are_each_stored_once(shape):
    each = [conversation(SHAPES[shape], seed, turns=20) for seed in range(12)]

    machine = recorded([data for turn in zip(*each, strict=True) for data in turn])

    assert machine.size_bytes < 1.5 * 12 * 20 * TURN_BYTES


def test_unrelated_documents_are_stored_whole_and_do_not_disturb_a_history():
    random, inputs = Random(3), []
    for data in conversation(SHAPES["growing"], turns=50):
        inputs += [*(random.randbytes(3 * KIB) for _ in range(7)), data]

    records = recorded(inputs, names=("index",) * 7 + ("ask",)).out

    assert not any(one.flags for one in records if one.name == "index")
    assert sum(len(one.input) for one in records if one.name == "ask") < 1.3 * 50 * TURN_BYTES


def test_a_run_of_an_earlier_format_level_stores_every_input_whole():
    inputs = conversation(SHAPES["growing"], turns=10)

    machine = recorded(inputs, replace(FACTS, format_level=2))

    assert [(one.input, one.flags) for one in machine.out] == [(data, 0) for data in inputs]


def test_a_reader_without_the_base_in_memory_rebuilds_it_from_the_records():
    inputs = conversation(SHAPES["edited"])
    records = {one.position: one for one in recorded(inputs).out}

    assert InputCache().read(records[TURNS], records, {}) == inputs[-1]


@pytest.mark.parametrize(("count", "size_bytes"), [(100, 3 * KIB), (6, 3 * MIB)])
def test_the_cache_is_bounded(count, size_bytes):
    random = Random(4)

    machine = recorded(random.randbytes(size_bytes) for _ in range(count))

    assert machine.inputs.size_bytes <= min(DELTA_BASE_BYTES_MAX, DELTA_BASES_MAX * size_bytes)


@pytest.mark.parametrize("change", [{"base": 3}, {"base": 5}, {"base": 0}, {"checksum": b""}, None])
def test_a_delta_that_does_not_fit_stops_the_replay(change):
    *records, last = recorded(conversation(SHAPES["growing"], turns=5)).out
    assert last.flags & SCHEDULED_INPUT_DELTA
    data = b"\xc1" if change is None else encode_delta(replace(decode_delta(last.input), **change))
    machine = replaying([*records, replace(last, input=data)])

    positions = [machine.schedule(OpKind.STEP, "ask", b"") for _ in range(5)]

    assert positions == [1, 2, 3, 4, None]
    assert isinstance(machine.mismatch, DamagedJournal)
    assert "the input at position 5 cannot be rebuilt" in str(machine.mismatch)


def call(machine, kind):
    if kind == "draw":
        machine.record_immediate(Drawn(machine.next_position, OpKind.RANDOM, 0, b""))
    else:
        machine.schedule(OpKind.STEP, "ask", b"x" * 100)


@pytest.mark.parametrize(
    ("kind", "limits"),
    [
        ("step", JournalLimits(operations=100)),
        ("draw", JournalLimits(operations=100)),
        ("step", JournalLimits(size_bytes=10_000)),
    ],
)
@pytest.mark.parametrize("replayed", [0, 49, 50, 80])
def test_each_warning_before_a_limit_is_given_once_however_the_run_is_reloaded(
    kind, limits, replayed
):
    first = Machine(FACTS, None, 1_000, limits)
    for _ in range(replayed):
        call(first, kind)
    second = replaying(first.out, limits)
    for _ in range(100):
        call(second, kind)

    used = [one.text.split()[3] for one in first.warnings + second.warnings]
    assert used == ["50", "75", "90"]
    assert second.mismatch is None


def test_arguments_near_the_payload_limit_are_warned_of_once():
    large = b"x" * (PAYLOAD_BYTES_MAX // 2)
    first = recorded([large[1:], large, large + b"y"])
    second = replaying(first.out)
    for _ in range(4):
        second.schedule(OpKind.STEP, "ask", large)

    (warning,) = first.warnings + second.warnings
    assert warning.text.startswith("chat/1 the arguments of step 'ask' are 2,097,152 bytes")
