"""The parts of `.ci/run linearizable` that need neither root nor Go."""

from __future__ import annotations

import inspect
from contextlib import asynccontextmanager
from random import Random

import pytest

from cluster.lab.shell import DemoFailed
from cluster.linearizable import faults
from cluster.linearizable.__main__ import main
from cluster.linearizable.app import CHANGES_PER_RUN, WORKFLOWS, cell
from cluster.linearizable.clients import Clients
from cluster.linearizable.forgeries import forge
from cluster.linearizable.history import Operation, State
from cluster.linearizable.scenarios import SCENARIOS
from cluster.local.ports import free_ports
from fusee import Engine, WebConfig
from tests.support.aio import in_loop

TOKEN = "0123456789abcdef"
HISTORY = [
    Operation("r", "write", "a", 1, argument=5, ended_ns=2, changed=True, seen=State(5, 1)),
    Operation("r", "swap", "a", 3, 6, expected=5, ended_ns=4, changed=True, seen=State(6, 2)),
    Operation("s", "add", "a", 5, argument=7, ended_ns=6, changed=True),
    Operation("i", "claim", "a", 7, argument=8, ended_ns=8, changed=True),
]


@asynccontextmanager
async def clients_of_an_engine(directory):
    """Yield clients that know the hosts "up" and "down"."""
    up, down = (("127.0.0.1", port) for port in free_ports(2))
    (directory / "tokens").write_text(TOKEN)
    settings = {"api": f"127.0.0.1:{up[1]}", "web": WebConfig(token_file=directory / "tokens")}
    async with Engine.open(":memory:", workflows=WORKFLOWS, **settings) as engine:
        await engine.start(cell, "r")
        yield Clients(lambda: {"up": up, "down": down}, TOKEN, Random(0))


@in_loop
async def test_each_call_is_recorded_once_with_its_answer(tmp_path):
    async with clients_of_an_engine(tmp_path) as clients:
        for _ in range(CHANGES_PER_RUN):
            await clients.change("r", "write", "up")
        await clients.change("r", "swap", "down")
        for _ in range(2):
            await clients.change("i", "claim", "up")

    swap, winner, loser = clients.history[CHANGES_PER_RUN:]
    assert (swap.changed, swap.seen) == (True, State(swap.argument, CHANGES_PER_RUN + 1))
    assert (winner.changed, loser.changed) == (True, False)
    assert all(one.began_ns < one.ended_ns for one in clients.history)


@in_loop
async def test_an_unexpected_answer_is_reported_and_leaves_its_call_open(tmp_path):
    async with clients_of_an_engine(tmp_path) as clients:
        await clients.change("missing", "add", "up")

    assert [one.ended_ns for one in clients.history] == [None]
    assert "RunNotFound" in clients.ledger.troubles[0]


def test_a_forgery_is_the_history_of_one_key_and_one_false_call():
    *real, stale = (one for one in forge(HISTORY) if one.key == "stale-read")

    assert [one.seen for one in real] == [State(5, 1), State(6, 2)]
    assert (stale.kind, stale.seen, stale.began_ns) == ("read", State(5, 1), 9)


def test_a_history_without_one_kind_of_change_does_not_pass():
    with pytest.raises(DemoFailed, match="no claim has succeeded"):
        forge(HISTORY[:-1])


def test_every_fault_is_in_a_scenario():
    functions = inspect.getmembers(faults, inspect.iscoroutinefunction)

    planned = {fault for scenario in SCENARIOS.values() for fault in scenario.plan}
    assert {function for name, function in functions if name[0] != "_"} == planned


@pytest.mark.parametrize(
    ("arguments", "text"), [(["grup"], "there are: group"), (["--rounds=0"], "at least 1")]
)
def test_bad_arguments_are_refused(capsys, arguments, text):
    with pytest.raises(SystemExit):
        main(arguments)

    assert text in capsys.readouterr().err
