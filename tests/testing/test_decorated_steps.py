"""A step behind an injecting decorator, in a simulation whose processes crash."""

from __future__ import annotations

import functools
import sqlite3
from dataclasses import dataclass

import pytest

from fusee import Context, workflow
from fusee.testing import Faults, Simulator


@dataclass(frozen=True)
class Entry:
    number: int


def with_database(function):
    @functools.wraps(function)
    def wrapper(entry, **kwargs):
        return function(None, entry, **kwargs)

    return wrapper


@with_database
def post(database: sqlite3.Connection, entry: Entry, factor: int = 1) -> int:
    return entry.number * factor


@workflow
async def book(ctx: Context) -> int:
    return sum([await ctx.step(post, Entry(number), factor=2) for number in range(4)])


@pytest.mark.parametrize("is_stubbed", [False, True])
def test_a_decorated_step_gets_its_call_in_every_process(is_stubbed: bool) -> None:
    async def scenario(sim: Simulator) -> None:
        assert await sim.engine.run(book, "b") == 12

    for seed in range(5):
        sim = Simulator([book], seed=seed, faults=Faults(crash=0.2, cold_process=True))
        if is_stubbed:
            sim.stub(post, lambda entry, *, factor: entry.number * factor)
        sim.run(scenario)
