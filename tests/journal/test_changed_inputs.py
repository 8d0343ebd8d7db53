"""Generated programs: no deterministic one is held, and no shuffled one repeats a call."""

from collections import Counter
from random import Random

import pytest

from fusee.journal import changed_inputs
from fusee.journal.history import build_history
from fusee.journal.machine import Machine
from fusee.journal.texts import MovedInput, RunFacts
from fusee.record.kinds import Completed, OpKind, Outcome
from tests.journal.test_machine import BEGIN

SEEDS = range(300)
LEVELS = [1, 6 - 1, 6]
LARGE = Random(0).randbytes(3000)
"""Inputs that share this much are stored as deltas."""


def execute(journal, calls, level):
    """Replay a journal with these calls, append the new ones, and return the machine."""
    history = build_history([[BEGIN], journal])
    machine = Machine(RunFacts("w", 1, "flow", "1", format_level=level), history, 1_000)
    for op, name, data in calls:
        target = f"w:{machine.next_position}" if op is OpKind.CHILD else ""
        if not machine.schedule(op, f"{name} as {target}" if target else name, data, target=target):
            break
    journal += machine.out
    return machine


def program_of(random):
    """Return calls with few names and few values, so that many have equal inputs."""
    kinds = [OpKind.STEP, OpKind.CHILD, OpKind.SEND]
    callees = [(random.choice(kinds), random.choice("ab")) for _ in range(random.randint(1, 3))]
    values = [random.choice([b"", b"", LARGE]) + b"%d" % n for n in range(random.randint(1, 8))]
    return [(*random.choice(callees), random.choice(values)) for _ in range(random.randint(2, 16))]


def stops_of(random, program):
    return [*sorted(random.choices(range(1, len(program)), k=4)), len(program), len(program)]


def check_deploys(seed, level):
    """Each process has one of three releases, which differ in some inputs. Some are rollbacks."""
    random, journal = Random(seed), []
    program = program_of(random)
    changed = {call for call in program if random.random() < 0.4}
    for stop in stops_of(random, program):
        release = random.choice([b"", b" v2", b" v3"])
        calls = [(*call[:2], call[2] + release) if call in changed else call for call in program]

        machine = execute(journal, calls[:stop], level)

        assert machine.mismatch is None, seed
        assert machine.changed_inputs is None or (changed and not machine.changed_inputs.move), seed


def check_shuffles(seed, level):
    """Each process passes the inputs of each name in an order of its own."""
    random, journal, made = Random(seed), [], []
    program = program_of(random)
    for stop in stops_of(random, program):
        left = random.sample(program, len(program))
        calls = [left.pop([one[:2] for one in left].index(call[:2])) for call in program]

        machine = execute(journal, calls[:stop], level)

        made += calls[len(made) : len(journal)]
        assert Counter(made) <= Counter(program), seed
        if machine.mismatch is not None:
            assert type(machine.mismatch) is MovedInput, seed
            assert level >= 6 or machine.position == len(journal), seed
        elif stop == len(program) and level >= 6:
            assert calls == made, seed


def check_finished_shuffles(seed, level):
    """Like `check_shuffles`, but most calls finish, with one of two results."""
    random, journal, made = Random(seed), [], []
    program = program_of(random)
    results = {call: b"1" if random.random() < 0.1 else b"" for call in program}
    for stop in stops_of(random, program):
        left = random.sample(program, len(program))
        calls = [left.pop([one[:2] for one in left].index(call[:2])) for call in program]

        machine = execute(journal, calls[:stop], level)

        for record in machine.out:
            made.append(call := calls[record.position - 1])
            if random.random() < 0.9:
                end = record.position, Outcome.VALUE, 1_000, results[call]
                journal.append(Completed(*end, delivered=False))
        assert Counter(made) <= Counter(program), seed
        if machine.mismatch is None and stop == len(program) and level >= 6:
            assert [results[call] for call in calls] == [results[call] for call in made], seed


@pytest.mark.parametrize("level", LEVELS)
@pytest.mark.parametrize("check", [check_deploys, check_shuffles, check_finished_shuffles])
def test_generated_programs(check, level):
    for seed in SEEDS:
        check(seed, level)


@pytest.mark.parametrize(
    ("check", "owner", "name", "bug"),
    [
        (check_shuffles, changed_inputs.ChangedInputs, "repetition", lambda *_: None),
        (check_finished_shuffles, changed_inputs.ChangedInputs, "_add_move", lambda *_: None),
        (check_shuffles, Machine, "_has_moved", lambda *_: False),
        (check_deploys, changed_inputs, "hash128", lambda _: b""),
    ],
)
def test_the_generated_programs_find_a_deliberate_bug(monkeypatch, check, owner, name, bug):
    monkeypatch.setattr(owner, name, bug)

    with pytest.raises(AssertionError):
        test_generated_programs(check, 6)


@pytest.mark.parametrize(
    ("recorded", "passed", "move", "holds_an_older_run"),
    [
        ("ab", "ba", (1, 2), False),
        ("ab", "bc", (2, 1), False),
        ("ab", "baa", (1, 2), False),
        ("a", "bca", (1, 3), True),
        ("aa", "aba", (2, 3), True),
        ("aa", "aaa", None, False),
        ("ab", "bbb", None, False),
        ("-", "a-", None, False),
    ],
)
def test_the_message_names_both_positions(recorded, passed, move, holds_an_older_run):
    def mismatch(level):
        journal = []
        for inputs in (recorded, passed):
            calls = [(OpKind.STEP, "pay", one.strip("-").encode()) for one in inputs]
            machine = execute(journal, calls, level)
        return machine.mismatch and str(machine.mismatch).splitlines()[0]

    line = move and (
        f"the journal recorded an input of step 'pay' at position {move[0]} but the code passes it"
        f" at position {move[1]}"
    )
    assert mismatch(6) == line
    assert mismatch(6 - 1) == (line if holds_an_older_run else None)
