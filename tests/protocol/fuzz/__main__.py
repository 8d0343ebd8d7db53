"""The command line of the fuzzer."""

import secrets
import sys
from collections import Counter, deque

import click

from tests.protocol.fuzz.cases import run_case
from tests.protocol.fuzz.hosts import Fault, preload
from tests.protocol.fuzz.planted import BUGS
from tests.protocol.fuzz.seeded import SeededProgram, SimulatingProgram
from tests.protocol.fuzz.sweep import SweepingProgram, trials
from tests.support.waiting import HANG_S

_ON_DISK_EVERY = 3
_SIMULATED_EVERY = 6
"""A multiple of `_ON_DISK_EVERY`, so that no simulation gets a directory."""


@click.group()
@click.option("--keep-going", is_flag=True, help="Do not stop at the first fault.")
@click.option("--hang", default=float(HANG_S), help="The seconds of silence that count as a hang.")
@click.option("--plant", type=click.Choice(list(BUGS)), help="Give the host a deliberate bug.")
def main(**_):
    """Send bad lines to real hosts. Exit with 1 if one has a fault."""


@main.command()
@click.option("--first", default=secrets.randbelow(10**9), help="[default: a fresh seed]")
@click.option("--count", default=2_000, show_default=True, help="How many seeds to try.")
def seeds(first, count):
    """Spoil the lines of one program for each seed."""
    print(f"from seed {first}")
    for seed in range(first, first + count):
        program = SimulatingProgram if seed % _SIMULATED_EVERY == 1 else SeededProgram
        yield f"seeds --first {seed} --count 1", program(seed), seed % _ON_DISK_EVERY == 0


@main.command()
@click.option("--only", default="", help="Try only this type of command or message.")
@click.option("--every", default=1, help="Try only every n-th value.")
def sweep(only, every):
    """Put each extreme value into each field of the commands and messages of a run."""
    waiting = deque([one for one in trials() if only in ("", one.type)][::every])
    print(f"{len(waiting)} values")
    while waiting:
        yield "sweep", SweepingProgram(waiting), True


@main.result_callback()
def run_all(cases, keep_going, hang, plant):
    preload()
    if plant:
        BUGS[plant]()
    ends = Counter()
    for arguments, program, is_on_disk in cases:
        try:
            ends[run_case(program, hang, is_on_disk=is_on_disk)] += 1
        except Fault as fault:
            ends["faults"] += 1
            print(f"the host has a fault in `{arguments}`: {fault}")
            if not keep_going:
                break
    print(", ".join(f"{ends[end]} {end}" for end in ("closed", "fatal", "faults")))
    sys.exit(1 if ends["faults"] else 0)


if __name__ == "__main__":
    main()
