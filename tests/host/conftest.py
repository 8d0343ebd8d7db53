"""Hosts for the tests. Most tests share one in memory, because each start takes a second."""

import pytest

from tests.host.driver import Program
from tests.support.waiting import wait_until


@pytest.fixture
def open_host():
    programs = []

    def start(workflows, **fields):
        programs.append(Program(workflows, **fields))
        return programs[-1]

    yield start
    for program in programs:
        program.kill()


def held(program, run_id):
    """Wait until a run is held, and return its description as text."""
    wait_until(lambda: program.call("GET", f"/runs/{run_id}")["held"])
    return str(program.call("GET", f"/runs/{run_id}"))
