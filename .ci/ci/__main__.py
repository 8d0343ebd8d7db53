"""Run `make test` and the demo, and then the stages that cover the change."""

from __future__ import annotations

import argparse
import json
import math
import sys
from typing import TYPE_CHECKING

from ci.changes import GitError, find_change
from ci.execution import run_stages
from ci.plan import find_covering, order_by_priority
from ci.stages import ALWAYS, ON_REQUEST, SETUP, STAGES

if TYPE_CHECKING:
    from ci.stage import Stage

MINUTES_MAX = 55.0
"""A run must end within an hour, even if its last stage first has to install or compile a lot."""
BY_NAME = {stage.name: stage for stage in (SETUP, *STAGES, *ON_REQUEST)}


def main() -> int:
    """Run or list the stages that the command line asks for, and return the exit code."""
    parser = _create_parser()
    options = parser.parse_args()
    if unknown := [name for name in options.stages if name not in ("all", *BY_NAME)]:
        parser.error(f"there is no stage {unknown[0]!r}; choose from: all, {', '.join(BY_NAME)}")
    minutes = math.inf if options.stages or options.check else options.minutes
    try:
        required, others = _choose_stages(options, minutes)
    except GitError as error:
        parser.error(f"git cannot list the changes ({error}); check --since, or name stages")
    required = list(dict.fromkeys([SETUP, *required]))
    stages = required + [stage for stage in others if stage not in required]
    if options.matrix:
        print(json.dumps([{"stage": one.name, "tools": one.tools.split()} for one in stages[1:]]))
        return 0
    for stage in stages:
        command = stage.command.replace("\n", "\n" + " " * 31) if options.list else ""
        print(f"{stage.name:<20} {stage.minutes:4.1f} min  {command}".rstrip())
    return 0 if options.list or run_stages(stages, required, minutes) else 1


def _choose_stages(options: argparse.Namespace, minutes: float) -> tuple[list[Stage], list[Stage]]:
    """Return the stages that run in any case, and those that an earlier pass can replace."""
    if "all" in options.stages:
        return [], list(STAGES)
    if options.stages:
        return [BY_NAME[name] for name in options.stages], []
    change = find_change(options.since)
    print(f"Checking {change.description} (files: {len(change.ages)}).", file=sys.stderr)
    covering = find_covering(STAGES, change.ages)
    if options.check:
        return [], sorted(covering, key=lambda stage: stage.minutes)
    minutes -= sum(stage.minutes for stage in (SETUP, *ALWAYS))
    others = [stage for stage in covering if stage not in ALWAYS]
    return list(ALWAYS), order_by_priority(STAGES, others, minutes)


def _create_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog=".ci/run", description=__doc__)
    parser.add_argument(
        "stages", nargs="*", metavar="STAGE", help=f"run these instead: all, {', '.join(BY_NAME)}"
    )
    parser.add_argument(
        "--check",
        action="store_true",
        help="run only the covering stages, the quickest first and without a limit: `make check`",
    )
    parser.add_argument(
        "--since",
        metavar="COMMIT",
        help="cover the changes after this commit (default: the upstream branch, or else HEAD;"
        " if nothing differs from that, the last release)",
    )
    parser.add_argument(
        "--minutes",
        type=float,
        default=MINUTES_MAX,
        help="start no covering stage that might end after this time (default: %(default).0f)",
    )
    parser.add_argument(
        "--list", action="store_true", help="print the stages with their commands, and run none"
    )
    parser.add_argument("--matrix", action="store_true", help="print them as a matrix for GitHub")
    return parser


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
