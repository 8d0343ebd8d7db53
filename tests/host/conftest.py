"""Hosts for the tests. Most tests share one in memory, because each start takes a second."""

import time

import pytest

from tests.host.driver import HANG_S, Program


@pytest.fixture
def open_host():
    programs = []

    def start(workflows, **fields):
        programs.append(Program(workflows, **fields))
        return programs[-1]

    yield start
    for program in programs:
        program.kill()


def eventually(condition):
    until_s = time.monotonic() + HANG_S
    while not (value := condition()):
        assert time.monotonic() < until_s
        time.sleep(0.005)
    return value


def held(program, run_id):
    """Wait until a run is held, and return its description as text."""
    eventually(lambda: program.call("GET", f"/runs/{run_id}")["held"])
    return str(program.call("GET", f"/runs/{run_id}"))
