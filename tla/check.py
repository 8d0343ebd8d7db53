"""Run TLC on every model, and on every model with one rule removed.

    python -m tla.check [MODEL...]              what `.ci/run tla` runs
    python -m tla.check --nightly [MODEL...]    larger bounds; takes hours

Each model must satisfy its properties, and TLC must find a counterexample for each of its bugs.
The exit code is 0 if all results are as expected, 1 if not, and 2 if Java or TLC is missing.
"""

from __future__ import annotations

import argparse
import os
import re
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from functools import partial
from typing import TYPE_CHECKING

from tla.models import MODELS
from tla.tlc import HOLDS, MISSING, VIOLATED, find_tlc

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tla.models import Bounds, Model
    from tla.tlc import Tlc


@dataclass(frozen=True)
class Search:
    """One TLC search: a model, its bounds, and an optional bug."""

    model: Model
    bounds: Bounds
    bug: str = "none"

    @property
    def config(self) -> str:
        """TLC's configuration file."""
        model, bug = self.model, self.model.bugs.get(self.bug)
        lines = ["SPECIFICATION Spec"]
        lines += [f"INVARIANT {name}" for name in model.invariants if not bug or name == bug.breaks]
        lines += [f"PROPERTY {name}" for name in model.steps if not bug]
        values = {**self.bounds, **(bug.bounds if bug else {}), "Bug": self.bug}
        for name, value in values.items():
            written = f'"{value}"' if isinstance(value, str) else value
            lines.append(f"CONSTANT {name} = {written}")
        return "\n".join(lines) + "\n"


def searches(names: list[str], *, is_nightly: bool) -> Iterator[Search]:
    """Yield the searches for the named models, or for all models if `names` is empty."""
    for model in MODELS:
        if names and model.name not in names:
            continue
        if is_nightly:
            yield from (Search(model, bounds) for bounds in model.nightly)
            continue
        yield from (Search(model, bounds) for bounds in model.bounds)
        yield from (Search(model, model.bounds[0], bug) for bug in model.bugs)


def check(tlc: Tlc, search: Search) -> str | None:
    """Run a search and print its result. Return a report of it if it is not the expected one."""
    started_s = time.monotonic()
    tlc = replace(tlc, is_short=search.bug != "none")
    code, output = tlc.search([search.model.name], search.config)
    states = re.findall(r"(\d+) distinct states found", output.replace(",", ""))
    expected = HOLDS if search.bug == "none" else VIOLATED
    told = {HOLDS: "holds", VIOLATED: "counterexample"}.get(code, f"TLC exit code {code}")
    result = (
        f"{search.model.name:<13} {search.bug:<23} {told:<14}"
        f" {int(states[-1]) if states else 0:>10,} states, {time.monotonic() - started_s:.0f} s"
        f"{'' if code == expected else f'   UNEXPECTED {search.bounds}'}"
    )
    print(result, flush=True)
    return None if code == expected else f"{output[-6_000:]}\n{result}"


def main(arguments: list[str]) -> int:
    """Check the models named, or all."""
    parser = argparse.ArgumentParser(prog="python -m tla.check")
    parser.add_argument(
        "models", nargs="*", metavar="MODEL", help="the models to check (default: all)"
    )
    parser.add_argument("--nightly", action="store_true", help="use larger bounds; takes hours")
    parser.add_argument("--cores", type=int, default=os.cpu_count() or 1, help="cores to use")
    options = parser.parse_args(arguments)
    tlc = find_tlc()
    if tlc is None:
        print(MISSING, file=sys.stderr)
        return 2
    known = {model.name for model in MODELS}
    if unknown := set(options.models) - known:
        print(f"unknown model {', '.join(sorted(unknown))}; use: {', '.join(sorted(known))}")
        return 1
    at_once = options.cores
    if options.nightly:
        # Only a long search gains from several threads, so run these one at a time.
        at_once = 1
        tlc = replace(tlc, workers=options.cores, heap_mib=8_192, limit_s=12 * 3_600)
    with ThreadPoolExecutor(at_once) as pool:
        found = searches(options.models, is_nightly=options.nightly)
        reports = [report for report in pool.map(partial(check, tlc), found) if report]
    for report in reports:  # These come last, because a log may keep only the end of the output.
        print(f"\n{report}")
    return 1 if reports else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
