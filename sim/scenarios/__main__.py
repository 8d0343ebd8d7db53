"""Run directed scenarios.

    python -m sim.scenarios                    all of them
    python -m sim.scenarios NAME --bug NAME    one, with a deliberate bug injected

Exit codes: 0 all passed; 1 a scenario failed; 2 usage error; 130 Ctrl-C; 141 the output pipe was
closed.
"""

from __future__ import annotations

import argparse
import gc
import sys
from traceback import print_exc

import sim.bug_injection
import sim.bugs
import sim.scenarios
from sim.command_exit import ended, leave_at_once
from sim.unsupported import UnsupportedPython

KEPT, BROKEN, USAGE = 0, 1, 2


def _load_without_collections(name: str) -> None:
    """Import a scenario, and keep the garbage collector off the modules, now and at exit."""
    gc.collect()
    gc.disable()
    try:
        sim.scenarios.load(name)
    finally:
        gc.freeze()
        gc.enable()


def main() -> int:
    """Run the command line."""
    parser = argparse.ArgumentParser(
        prog="python -m sim.scenarios",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("names", nargs="*", metavar="NAME")
    parser.add_argument("--bug", metavar="NAME", help="inject this deliberate bug")
    given = parser.parse_args()
    known = sim.scenarios.names()
    for name in given.names:
        if name not in known:
            print(f"sim.scenarios: there is no {name!r}: {', '.join(known)}", file=sys.stderr)
            return USAGE
    try:
        finders = [sim.bug_injection.install(bug) for bug in sim.bugs.load_all(given.bug)]
    except (sim.bugs.UnknownBug, sim.bug_injection.BugDoesNotFit) as error:
        print(f"sim.scenarios: {error}", file=sys.stderr)
        return USAGE
    leave_at_once()
    broken = 0
    for name in given.names or known:
        try:
            _load_without_collections(name)
            sim.scenarios.run(name)
        except sim.scenarios.ScenarioFailed as failed:
            broken += 1
            print(f"{name}: broken\n  {failed}", flush=True)
        except UnsupportedPython as lacking:
            print(f"{name}: not played\n  {lacking}", flush=True)
        except BaseException as error:
            broken += 1
            print(f"{name}: broken\n  {type(error).__name__}: {error}", flush=True)
            print_exc(file=sys.stderr)
        else:
            print(f"{name}: kept", flush=True)
    for finder in finders:
        if not finder.is_applied:
            bug = finder.bug
            print(f"sim.scenarios: {bug.name}: nothing imports {bug.module}", file=sys.stderr)
            return USAGE
    return BROKEN if broken else KEPT


if __name__ == "__main__":
    sys.exit(ended(main))
