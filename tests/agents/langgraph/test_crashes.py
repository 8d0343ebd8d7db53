"""After a crash at any commit, a graph gives LangGraph's result, and repeats no finished work."""

from functools import partial

import pytest

from fusee.integrations.langgraph import checkpointer, idempotency_key
from tests.agents.langgraph.programs import PROGRAMS
from tests.agents.langgraph.record import FIXTURES, load
from tests.agents.langgraph.support import effects, items_of, tokens, workflow_of
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened


async def finish(program, log=()):
    """Return the outputs, the log, and each effect with its key and the commits before it."""
    flow = workflow_of(partial(program.durable, tokens=tokens))
    with effects(lambda label: (label, idempotency_key(), len(world.log))) as seen:
        async with opened(flow, log=log, strict=True) as world:
            run = world.engine.get(flow, "r") if log else await world.engine.start(flow, "r")
            outputs = await world.finish(run.result())
            assert "".join(await items_of(run, tokens)) == program.text
    return outputs, world.log, seen


async def check_each_crash(program):
    with effects() as plain:
        expected = await program.plain()
    outputs, log, whole = await finish(program)
    keys = {label: key for label, key, _ in whole}
    assert outputs == expected
    assert sorted(label for label, _, _ in whole) == sorted(plain)
    assert len(set(keys.values())) == len(plain)

    for length in range(1, len(log) + 1):
        outputs, _, again = await finish(program, log[:length])

        begun = [label for label, _, commits in whole if commits <= length]
        may_repeat = {
            *begun[-1:],
            *(program.parallel if {*begun[-1:]} & {*program.parallel} else ()),
        }
        labels = [label for label, _, _ in again]
        assert outputs == expected, f"wrong output after commit {length}"
        assert set(keys) - set(begun) <= set(labels) | set(program.parallel)
        assert set(labels) & set(begun) <= may_repeat, f"repeated work after commit {length}"
        assert len(set(labels)) == len(labels)
        assert all(keys[label] == key for label, key, _ in again), f"new key after commit {length}"


@pytest.mark.usefixtures("no_warning_is_logged")
@pytest.mark.parametrize("name", PROGRAMS)
@in_loop
async def test_a_crash_at_any_commit_changes_nothing(name):
    await check_each_crash(PROGRAMS[name])


@pytest.mark.slow
@pytest.mark.parametrize("fixture", sorted(FIXTURES.iterdir()), ids=lambda path: path.name)
@in_loop
async def test_each_stored_run_goes_on_from_each_of_its_commits(fixture):
    for name, log in load(fixture).items():
        expected = await PROGRAMS[name].plain()
        for length in range(1, len(log) + 1):
            assert (await finish(PROGRAMS[name], log[:length]))[0] == expected, (name, length)


RESUMES = "checkpointer.Checkpointer._can_resume_at_once"


async def no_wait(*_, **__):
    pass


@pytest.mark.parametrize(
    ("name", "bug", "value", "symptom"),
    [
        ("breakpoint before", RESUMES, lambda *_: True, "wrong output"),
        ("subgraph with memory", RESUMES, lambda *_: True, "wrong output"),
        ("two plain answers in a node", "checkpointer.INTERRUPT", "other", "wrong output"),
        (
            "subgraph with plain answers",
            "workflow._addressed",
            lambda given, _: given,
            "wrong output",
        ),
        ("chain", "progress.Progress.recover", no_wait, "repeated work"),
    ],
)
@in_loop
async def test_the_check_finds_a_planted_bug(name, bug, value, symptom, monkeypatch):
    monkeypatch.setattr(f"{checkpointer.__package__}.{bug}", value)

    with pytest.raises(AssertionError, match=symptom):
        await check_each_crash(PROGRAMS[name])
