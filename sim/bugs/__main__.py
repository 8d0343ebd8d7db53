"""Check the checkers: every deliberate bug must be caught.

    python -m sim.bugs                        all bugs, by scenario and by random seeds
    python -m sim.bugs --only NAME --seeds 20000 --starts 5
    python -m sim.bugs --seeds 0              by scenario only
    python -m sim.bugs --checkers             the bugs in the checkers themselves
    python -m sim.bugs --canary NAME          one bug, which random seeds must catch
    python -m sim.bugs --list

Exit codes: 0 all caught; 1 a bug was missed; 2 usage error; 130 Ctrl-C; 141 the output pipe was
closed.
"""

from __future__ import annotations

import argparse
import os
import sys
from typing import TYPE_CHECKING

import sim.bug_injection
import sim.bugs
import sim.levels
from sim.command_exit import ended

if TYPE_CHECKING:
    from sim.bug_table import Row
    from sim.bugs import Bug

CAUGHT, GOT_AWAY, USAGE = 0, 1, 2


class BadUsage(Exception):
    """The command line asks for a check that would prove nothing."""


def check_numbers(given: argparse.Namespace) -> None:
    """Refuse numbers with which a bug would seem to be caught, or free. Raises `BadUsage`."""
    if given.jobs < 1 or given.starts < 1 or given.seeds < 0:
        raise BadUsage("--jobs and --starts are at least 1, --seeds 0")
    if given.canary and not given.seeds:
        raise BadUsage("--canary takes random seeds: --seeds is at least 1")


def make_parser() -> argparse.ArgumentParser:
    """Return the parser of the command line."""
    parser = argparse.ArgumentParser(
        prog="python -m sim.bugs",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add(
        "--seeds",
        type=int,
        default=2_000,
        help="random seeds to try from each starting point; 0: scenarios only",
    )
    add("--starts", type=int, default=3, help="number of starting points for the random seeds")
    add("--only", action="append", metavar="NAME", help="check only this bug; may be repeated")
    add("--level", help="bugs of this level only")
    add("--mode", choices=sim.levels.MODES, help="bugs of this mode of a level only")
    add("--jobs", type=int, default=os.cpu_count() or 1, help="number of bugs to check in parallel")
    add("--checkers", action="store_true", help="check the bugs in the checkers themselves")
    add("--canary", metavar="NAME", help="fail unless random seeds catch this bug")
    add("--list", action="store_true", help="list the names and descriptions")
    return parser


def chosen(given: argparse.Namespace) -> list[Bug]:
    """Return the bugs that are asked for. Raises `UnknownBug`, `BugDoesNotFit`, `BadUsage`."""
    bugs = [sim.bugs.load(name) for name in given.only or sim.bugs.names(checkers=given.checkers)]
    if given.level is not None:
        bugs = [bug for bug in bugs if bug.level == given.level]
        if not bugs:
            raise BadUsage(f"--level {given.level}: no such bug is of this level")
    if given.mode is not None:
        bugs = [bug for bug in bugs if sim.levels.choose_mode(bug.level, bug.mode) == given.mode]
        if not bugs:
            raise BadUsage(f"--mode {given.mode}: no such bug is of this mode")
    for bug in bugs:
        sim.bug_injection.check_fits(bug)
    return bugs


def run_canary(bug: Bug, seeds: int) -> int:
    """Run random seeds with a bug in; red unless one of them says so."""
    from sim.bug_table import seeds_to_catch

    count, said = seeds_to_catch(bug, 0, seeds)
    if count is None:
        why = said or "the checkers may be broken"
        print(f"canary {bug.name}: not caught in {seeds:,} seeds; {why}")
        return GOT_AWAY
    print(f"canary {bug.name}: caught after {count:,} seeds: {said.splitlines()[0][:120]}")
    return CAUGHT


def run_checkers(bugs: list[Bug]) -> int:
    """Print how each bug of a checker is noticed."""
    from sim.bug_table import notice

    code = CAUGHT
    for bug in bugs:
        said = notice(bug)
        print(f"{bug.name}: {said}", flush=True)
        if not said.startswith("noticed"):
            code = GOT_AWAY
    return code


def run_bugs(bugs: list[Bug], given: argparse.Namespace) -> int:
    """Print the table."""
    from sim.bug_table import measure, table

    def on_row(row: Row) -> None:
        print(" ".join(row.cells()[:5]), file=sys.stderr, flush=True)

    rows = measure(bugs, seeds=given.seeds, starts=given.starts, jobs=given.jobs, on_row=on_row)
    print(table(rows))
    free = [row.bug.name for row in rows if not row.is_caught]
    if free:
        print(f"\ngot away: {', '.join(free)}")
    return GOT_AWAY if free else CAUGHT


def main() -> int:
    """Run the command line."""
    given = make_parser().parse_args()
    try:
        check_numbers(given)
        if given.canary:
            return run_canary(sim.bugs.load(given.canary), given.seeds)
        bugs = chosen(given)
    except (sim.bugs.UnknownBug, sim.bug_injection.BugDoesNotFit, BadUsage) as error:
        print(f"sim.bugs: {error}", file=sys.stderr)
        return USAGE
    if given.list:
        for bug in bugs:
            print(f"{bug.name}: {bug.description} Scenario: {bug.scenario}.")
            if bug.failure:
                print(f"  It reproduces this failure: {bug.failure}")
        return CAUGHT
    return run_checkers(bugs) if given.checkers else run_bugs(bugs, given)


if __name__ == "__main__":
    sys.exit(ended(main))
