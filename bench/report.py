"""Regenerate the tables and plots of docs/performance.md from saved results.

It reads engines.json, ratios.json, scale.json and server.json, and rewrites the text between each
pair of `<!-- begin NAME -->` and `<!-- end NAME -->` lines. The rest of the page stays as it is.
"""

from __future__ import annotations

import argparse
import re
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any, TypeVar

import msgspec

from bench import plots, tables
from bench.deployment import ROOT
from bench.engines.results import Results
from bench.machine import warning
from bench.rows import Row

RESULTS = ROOT / "bench" / "results"
PAGE = ROOT / "docs" / "performance.md"
SECTION = re.compile(r"(<!-- begin (\w+) -->\n).*?(<!-- end \2 -->)", re.DOTALL)
NO_FIGURES = "No figures are recorded."


class Rows(msgspec.Struct):
    """The document that `python -m bench --json` writes."""

    machine: dict[str, Any]
    rows: list[Row]


Document = TypeVar("Document", Results, Rows)


class ReportError(Exception):
    """The results cannot be published. The message says why."""


def load(path: Path, kind: type[Document]) -> Document | None:
    """Read one file of results, or return None if there is none."""
    if not path.exists():
        return None
    try:
        document = msgspec.json.decode(path.read_bytes(), type=kind)
    except msgspec.DecodeError as error:
        raise ReportError(f"{path} does not hold this benchmark's results: {error}") from error
    if document.machine["quick"]:
        raise ReportError(f"{path} is from a smoke test; measure again without --quick")
    if text := warning(document.machine["foreign_cpu_during"]):
        print(f"{path}: {text}", file=sys.stderr)
    return document


def machine_table(machines: dict[str, dict[str, Any]]) -> str:
    """Describe the machine of each benchmark, in one column each."""

    def cells(facts: dict[str, Any]) -> dict[str, str]:
        return {
            "commit": f"`{facts['commit']}`",
            "date": facts["taken_at"].partition("T")[0],
            "Python": facts["python"],
            "CPUs": facts["cpu"],
            "system": facts["system"],
            "disk": f"{facts['file_system'].split()[0]} on {facts['disk']}",
            "disk floor, p50": tables.duration(facts["raw_p50_us"]),
            "CPU used by other programs": f"{facts['foreign_cpu_during']:.0%}",
        }

    columns = [cells(facts) for facts in machines.values()]
    rows = [[name, *(column[name] for column in columns)] for name in columns[0]]
    return tables.markdown(["benchmark", *machines], rows)


def render(results: Path, page: Path) -> dict[Path, str]:
    """Return the new text of the page and of its plots, by path."""
    sections: dict[str, str] = {}
    files: dict[Path, str] = {}
    machines: dict[str, dict[str, Any]] = {}
    if engines := load(results / "engines.json", Results):
        if not any(engine.figures for engine in engines.engines):
            raise ReportError(f"{results / 'engines.json'} has no engine with figures")
        machines["engines"] = engines.machine
        files[page.parent / "images" / "chain.svg"] = plots.chain_plot(engines)
        files[page.parent / "images" / "load.svg"] = plots.load_plot(engines)
        chain = "![The time from one step to the next, for each engine](images/chain.svg)"
        rising = "![Open-loop latency against offered load, for each engine](images/load.svg)"
        sections["chain"] = f"{chain}\n\n{tables.chain_table(engines)}"
        sections["throughput"] = tables.throughput_table(engines)
        sections["load"] = f"{rising}\n\n{tables.load_table(engines)}"
        sections["settings"] = tables.settings_table(engines)
    for name in ("ratios", "scale", "server"):
        if document := load(results / f"{name}.json", Rows):
            machines[name] = document.machine
            sections[name] = tables.bounds_table(document.rows)
    if machines:
        sections["machine"] = machine_table(machines)
    text = page.read_text()
    if absent := sections.keys() - {match[2] for match in SECTION.finditer(text)}:
        raise ReportError(f"{page} has no begin and end lines for: {', '.join(sorted(absent))}")
    files[page] = SECTION.sub(lambda m: f"{m[1]}\n{sections.get(m[2], NO_FIGURES)}\n\n{m[3]}", text)
    return files


def main(arguments: Sequence[str] | None = None) -> int:
    """Write the page and its plots."""
    parser = argparse.ArgumentParser(prog="python -m bench.report", description=__doc__)
    parser.add_argument("--results", type=Path, default=RESULTS, help="default: bench/results")
    parser.add_argument("--page", type=Path, default=PAGE, help="default: docs/performance.md")
    options = parser.parse_args(arguments)
    if not any(options.results.glob("*.json")):
        parser.error(f"{options.results} holds no results; run a benchmark with --json first")
    try:
        files = render(options.results, options.page)
    except (ReportError, OSError) as error:
        parser.error(str(error))
    for path, text in files.items():
        path.parent.mkdir(exist_ok=True)
        path.write_text(text)
        print(f"wrote {path}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
