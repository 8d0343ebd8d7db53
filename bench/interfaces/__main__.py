"""Measure the CPU time of each feature through each interface, with an input of N and of 10 N.

A whole run rewrites the table in bench/INTERFACES.md, which has the method. It needs the tools of
all SDKs. The exit code is 1 if ten times the input costs more than twelve times as much.
"""

from __future__ import annotations

import argparse
import json
import logging
import os
import re
import sys
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any

from bench.__main__ import new_parser, run
from bench.harness.deployment import ROOT, BenchmarkError, compile_tree
from bench.harness.rows import Limit, Row, progress
from bench.interfaces import clients
from bench.interfaces.features import FEATURES, OTHER_WORKFLOWS, Case, Json
from bench.interfaces.sdks import BUILDS

IN_PYTHON = {
    "async": clients.AsyncPython,
    "sync": clients.SyncPython,
    "cli": clients.CommandLine,
    "http": clients.Http,
}
INTERFACES = [*IN_PYTHON, *BUILDS]
PAGE = ROOT / "bench" / "INTERFACES.md"
ROUNDS, GROWTH_MAX = 4, 12

Costs = dict[str, tuple[float, float]]
"""For each feature, the milliseconds with the small input and with the large one."""


def _filled(request: Json, root: str, repeat: int = 0) -> Json:
    text = json.dumps({"id": "@"} | request)
    return json.loads(text.replace("@", root).replace("#", str(repeat)))


def _check(request: Json, answer: Any) -> None:
    error = answer.get("error", "") if isinstance(answer, dict) else ""
    is_right = "cancelled" in error.lower() if request.get("is_cancelled") else not error
    if not is_right or ("count" in request and len(answer) != request["count"]):
        raise BenchmarkError(f"{request['call']} of {request['id']} gave {answer!s:.200}")


def _cost_ms(client: clients.Client, root: str, case: Case) -> float:
    """Return the CPU time of one repeat of a case, with the run store's work for it."""
    for request in (_filled(one, root) for one in case.before):
        if request["call"] == "ready":
            client.wait_until_ready(request)
        else:
            _check(request, client.prepare(request))
    repeats = min(case.repeats, client.repeats_max)
    requests = [_filled(one, root, repeat) for repeat in range(repeats) for one in case.calls]
    client.settle()
    began_us = client.cpu_us()
    for request in requests:
        _check(request, client.call(request))
    client.settle()
    return (client.cpu_us() - began_us) / repeats / 1000


def measure_interface(
    connect: Callable[..., clients.Client], names: list[str], place: Path, *, quick: bool
) -> Costs:
    """Measure each feature on a new engine, and keep the least cost of the rounds."""
    costs: Costs = {}
    for name in names:
        small = 3 if quick else FEATURES[name].small
        cases = {
            f"r{number}n{size}": FEATURES[name].case(size)
            for number in range(1 if quick else ROUNDS)
            for size in (small, 10 * small)
        }
        definitions = {
            "code": {root: {"main": case.main, **OTHER_WORKFLOWS} for root, case in cases.items()},
            "queues": [{"name": f"{root}-q", "concurrency": 1} for root in cases],
        }
        (place / name).mkdir(parents=True)
        with ExitStack() as stack:
            client = connect(place / name, stack, definitions)
            found = [_cost_ms(client, root, case) for root, case in cases.items()]
        costs[name] = min(found[::2]), min(found[1::2])
    return costs


def table(costs: dict[str, Costs]) -> str:
    """Return Markdown with a row for each feature, and a column for each interface."""
    rows = [["feature", "operation", "N", *costs], ["---"] * (3 + len(costs))]
    for name in next(iter(costs.values())):
        pairs = (one[name] for one in costs.values())
        cells = (
            f"{small:.{1 if small < 100 else 0}f} ({large / small:.1f})" for small, large in pairs
        )
        rows.append([f"`{name}`", FEATURES[name].text, str(FEATURES[name].small), *cells])
    return "".join(f"| {' | '.join(row)} |\n" for row in rows)


def _publish(text: str, facts: dict[str, Any]) -> None:
    machine = ", ".join(facts[key] for key in ("python", "cpu", "system"))
    load = f"Other programs used {facts['foreign_cpu_before']:.0%} of the CPUs at the start."
    section = f"\n{text}\nMeasured at {facts['commit']} on {machine}. {load}\n"
    marks = r"(?s)(?<=<!-- begin table -->).*(?=<!-- end table -->)"
    PAGE.write_text(re.sub(marks, lambda _: section, PAGE.read_text()))


def measure(options: argparse.Namespace, place: Path, facts: dict[str, Any]) -> list[Row]:
    """Print the table, and return each interface's largest growth."""
    only = options.only or ()
    names = [name for name in FEATURES if name in only] or list(FEATURES)
    compile_tree(ROOT)
    costs: dict[str, Costs] = {}
    for interface in [name for name in INTERFACES if name in only] or INTERFACES:
        with progress(interface):
            connect = IN_PYTHON.get(interface) or partial(
                clients.Sdk, BUILDS[interface](options.cache.resolve())
            )
            found = measure_interface(connect, names, place / interface, quick=options.quick)
        costs[interface] = found
    print(f"CPU time in ms for N, and in parentheses its growth for 10 N:\n\n{table(costs)}")
    if not only and not options.quick:
        _publish(table(costs), facts)
    limits = [] if options.quick else [Limit("growth", "", at_most=GROWTH_MAX)]
    rows: list[Row] = []
    for interface, found in costs.items():
        growth, name = max((large / small, name) for name, (small, large) in found.items())
        text = f"{interface}: the largest growth"
        rows.append(Row(interface, text, f"{growth:.1f} ({name})", {"growth": growth}, limits))
    return rows


if __name__ == "__main__":
    parser = new_parser("bench.interfaces", __doc__, [*INTERFACES, *FEATURES])
    parser.add_argument(
        "--cache", type=Path, default=ROOT / ".fusee-engines", help="build the SDKs' programs here"
    )
    logging.disable()
    os.environ["FUSEE_COMMAND"] = str(Path(sys.executable).with_name("fusee"))
    sys.exit(run(parser.parse_args(), measure))
