"""`pytest --loop` reaches the tests' own process, the node's thread and every child process."""

from __future__ import annotations

import asyncio
import subprocess
import sys
from contextlib import closing

import pytest

from fusee.loop.host_support import new_loop
from tests.support.children import environment
from tests.support.processes import start_python

PRINT_LOOP = """
import asyncio
async def main():
    print(type(asyncio.get_running_loop()).__module__.partition(".")[0])
asyncio.run(main())
"""


@pytest.fixture
def library(pytestconfig: pytest.Config) -> str:
    if pytestconfig.getoption("loop") is None:
        pytest.skip("needs --loop")
    return pytestconfig.getoption("loop")


def test_this_process_and_its_nodes_use_the_chosen_loop(library: str) -> None:
    with asyncio.Runner() as runner, closing(new_loop()) as node_loop:
        assert type(runner.get_loop()).__module__.startswith(library)
        assert type(node_loop).__module__.startswith(library)


@pytest.mark.real
def test_child_processes_use_the_chosen_loop(library: str) -> None:
    for variables in (None, environment()):
        printed = subprocess.check_output([sys.executable, "-c", PRINT_LOOP], env=variables)
        assert printed.decode().strip() == library
    with start_python(PRINT_LOOP) as child:
        assert child.communicate()[0].strip() == library
