"""A worker process: reads seed ranges from stdin, and writes each seed's outcome to stdout.

    python -m sim.worker --level LEVEL [--mode MODE] [--bug NAME]

    in    {"from": 0, "to": 100, "ask": {"without": [...], "events_max": 50}}
    out   {"ready": ...}, then one SeedOutcome per line

Workers are separate processes because a bug must be injected before Fusee is imported, a second
hash seed needs a second interpreter, and a seed may hang or crash.
"""

from __future__ import annotations

import argparse
import faulthandler
import gc
import logging
import os
import signal
import sys
from contextlib import suppress
from traceback import format_exception
from typing import TYPE_CHECKING, Any, BinaryIO

import sim.bug_injection
import sim.bugs
from sim.unsupported import UNSUPPORTED, UnsupportedPython

if TYPE_CHECKING:
    from sim.bug_injection import Finder

SEEDS_A_COLLECTION = 8
"""A collection looks at every object there is: a tenth of a seed of the full level."""
HANDED_OVER = 3
"""Exit code of a worker that could not begin; stderr says why."""


def run_seed(level: Any, seed: int, options: Any) -> Any:
    """Run one seed; what it raises is an outcome too."""
    from fusee.testing.world.outcome import SeedOutcome, SeedVerdict

    try:
        outcome = level.run_seed(seed, options)
    except KeyboardInterrupt, SystemExit, UnsupportedPython:
        raise
    except BaseException as error:
        lines = "".join(format_exception(error)).splitlines()
        text = f"{type(error).__name__}: {error}".rstrip(": ")
        return SeedOutcome(seed, SeedVerdict.CRASHED, (text,), trace=tuple(lines[-60:]))
    assert outcome.seed == seed, "a level must return the outcome of the requested seed"
    return outcome


def serve(level: Any, asked: BinaryIO, told: BinaryIO) -> None:
    """Run what is asked for until there is no more."""
    import msgspec

    from sim.levels import make_options

    # Else Python prints what the product warns of, thousands of times.
    logging.getLogger("fusee").addHandler(logging.NullHandler())

    def send(message: object) -> None:
        told.write(msgspec.json.encode(message) + b"\n")
        told.flush()

    send({"ready": os.getpid()})
    is_warm = False
    for line in asked:
        request = msgspec.json.decode(line)
        options = make_options(level, request["ask"])
        for seed in range(request["from"], request["to"]):
            gc.disable()  # A collection may make a run log an error, and so change the trace.
            try:
                outcome = run_seed(level, seed, options)
            finally:
                gc.enable()
            send(outcome)
            if not is_warm or seed % SEEDS_A_COLLECTION == 0:
                gc.collect()
            if not is_warm:
                # What the first seed has imported and cached stays; no collection looks at it.
                gc.freeze()
                is_warm = True


def _check_applied(finders: list[Finder]) -> None:
    for finder in finders:
        if not finder.is_applied:
            raise sim.bug_injection.BugDoesNotFit(
                f"bug {finder.bug.name}: the level never imports {finder.bug.module}"
            )


def main() -> int:
    """Run one worker."""
    parser = argparse.ArgumentParser(prog="sim.worker", description=__doc__.splitlines()[0])
    parser.add_argument("--level", required=True)
    parser.add_argument("--mode")
    parser.add_argument("--bug")
    given = parser.parse_args()
    # Ctrl-C goes to everybody; whoever runs the campaign ends its workers.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    # Whatever a level prints must not be taken for an answer.
    told = os.fdopen(os.dup(1), "wb")
    os.dup2(2, 1)
    faulthandler.enable()
    faulthandler.register(signal.SIGUSR1, all_threads=True)
    finders = [sim.bug_injection.install(bug) for bug in sim.bugs.load_all(given.bug)]
    from sim.levels import load

    try:
        level = load(given.level, given.mode)
        _check_applied(finders)
    except Exception as error:
        print("".join(format_exception(error)), file=sys.stderr)
        return HANDED_OVER
    try:
        with suppress(BrokenPipeError):
            serve(level, sys.stdin.buffer, told)
    except UnsupportedPython as lacking:
        print(lacking, file=sys.stderr)
        return UNSUPPORTED
    return 0


if __name__ == "__main__":
    sys.exit(main())
