"""Run the stages that every change needs, and one share of the others."""

from __future__ import annotations

import argparse
import os
import sys

from ci.changes import LATEST_HOURS, GitError, changed_paths, count_commits
from ci.execution import run_stages
from ci.plan import choose_share
from ci.stages import ALWAYS, ON_REQUEST, ROTATING, SETUP, SHARE_MINUTES, Stage

STAGES = {stage.name: stage for stage in (SETUP, *ALWAYS, *ROTATING, *ON_REQUEST)}


def main() -> int:
    """Run or list the stages that the command line asks for, and return the exit code."""
    parser = _create_parser()
    options = parser.parse_args()
    if unknown := [name for name in options.stages if name not in ("all", *STAGES)]:
        parser.error(f"there is no stage {unknown[0]!r}; choose from: all, {', '.join(STAGES)}")
    omitted: list[str] = []
    if "all" in options.stages:
        stages = list(STAGES.values())
        os.environ["CI_NEEDS_ALL_TOOLS"] = "1"  # See .ci/missing.
    elif options.stages:
        stages = [STAGES[name] for name in dict.fromkeys([SETUP.name, *options.stages])]
    else:
        try:
            changed = changed_paths(options.since)
            rotation = count_commits() if options.rotation is None else options.rotation
        except GitError as error:
            parser.error(f"git cannot list the changes ({error}); check --since, or name stages")
        stages = [SETUP, *ALWAYS, *choose_share(ROTATING, changed, rotation, SHARE_MINUTES)]
        omitted = [each.name for each in ROTATING if each.covers(changed) and each not in stages]
    _print_plan(stages)
    has_passed = options.list or run_stages(stages)
    if omitted:
        print("These stages also cover the changes, but do not fit: .ci/run", *omitted)
    return 0 if has_passed else 1


def _create_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog=".ci/run", description=__doc__)
    parser.add_argument(
        "stages", nargs="*", metavar="STAGE", help=f"run these instead: all, {', '.join(STAGES)}"
    )
    parser.add_argument("--list", action="store_true", help="print the stages, and run none")
    parser.add_argument(
        "--since",
        metavar="COMMIT",
        help=f"cover the changes after this commit (default: the {LATEST_HOURS} hours up to HEAD)",
    )
    parser.add_argument(
        "--rotation",
        type=int,
        metavar="N",
        help="start the share at this index of the rotation (default: the number of commits)",
    )
    return parser


def _print_plan(stages: list[Stage]) -> None:
    for stage in stages:
        print(f"{stage.name:<16} {stage.minutes:4.1f} min  {stage.command}")


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
