"""Fusee's long-running commands tune the garbage collector, and keep their garbage bounded."""

from __future__ import annotations

import gc
import subprocess
import sys

import pytest

AFTER_COMMAND = """
import atexit, gc
from fusee.cli.start import main

before = gc.get_freeze_count()
atexit.register(lambda: print(gc.get_freeze_count() > before + 1000))
main()
"""

OLD_GARBAGE = """
import gc, sys, threading, weakref
from fusee.cli import collector

class Cycle:
    pass

collector.CHECK_S = 0.01
collector.tune_collector()
exec(sys.argv[1])
blocks, freed, cycle = sys.getallocatedblocks(), threading.Event(), Cycle()
cycle.itself = cycle
weakref.finalize(cycle, freed.set)
gc.collect()  # This moves the cycle to the oldest generation.
del cycle
print(freed.wait(0.1))
texts = [str(number) for number in range(2 * blocks)]  # Strings count towards no threshold.
print(freed.wait(float(sys.argv[2])))
"""


def words_from(script, *arguments):
    return subprocess.check_output([sys.executable, "-c", script, *arguments], text=True).split()


@pytest.mark.real
@pytest.mark.parametrize("command", ["host", "run", "server", "work", "dev"])
def test_the_commands_for_production_tune_the_collector(command):
    assert words_from(AFTER_COMMAND, "--debug", command, "--help")[-1] == str(command != "dev")


@pytest.mark.real
def test_a_command_raises_the_first_threshold():
    script = AFTER_COMMAND.replace("gc.get_freeze_count() > before + 1000", "gc.get_threshold()[0]")

    assert words_from(script, "run", "--help")[-1] == "10000"


def test_a_command_inside_another_program_leaves_the_collector_alone(fusee):
    before = gc.get_threshold()

    assert fusee("server", "--help").exit_code == 0
    assert gc.get_threshold() == before


@pytest.mark.real
def test_old_garbage_is_collected_once_the_heap_has_doubled():
    assert words_from(OLD_GARBAGE, "pass", "60") == ["False", "True"]


@pytest.mark.real
@pytest.mark.parametrize("setting", ["gc.disable()", "gc.set_threshold(0)"])
def test_an_application_with_its_own_settings_gets_no_extra_collection(setting):
    assert words_from(OLD_GARBAGE, setting, "0.2") == ["False", "False"]
