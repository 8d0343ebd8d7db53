"""Write every published figure from the saved results.

This rewrites the text between each pair of `<!-- begin NAME -->` and `<!-- end NAME -->` lines in
the pages of `PAGES`, and the plots. The rest of each page stays as it is. A section names the
commit of its figures, or without results the command that measures them.
"""

from __future__ import annotations

import argparse
import re
import sys
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Any

import msgspec

from bench.engines.results import Results
from bench.engines.verdicts import p99_rows
from bench.harness.deployment import ROOT
from bench.harness.gains import BASELINES, REFERENCE
from bench.harness.machine import warning
from bench.harness.rows import Row
from bench.harness.stats import p50
from bench.reporting import plots, summary, tables

RESULTS = ROOT / "bench" / "results"
SECTION = re.compile(r"(<!-- begin (\w+) -->\n).*?(<!-- end \2 -->)", re.DOTALL)
RUNTIMES = {"typescript": "Node", "go": "Go", "java": "Java", "rust": "Rust"}
"""What runs each SDK. Its results have the version under this name, in lower case."""
COMMANDS = {
    "engines": 'make bench SUITE=engines ARGS="{}"',
    "queue_rates": "python -m bench.engines.queues {}",
    "agent_times": "python -m bench.engines.agents {}",
    "graph_times": "python -m bench.engines.graphs {}",
    "rival_shapes": "python -m bench.engines.shapes {}",
    **{name: f"python -m bench.engines.{name} {{}}" for name in RUNTIMES},
    "host_gains": "python -m bench.engines.host_gains {}",
    "costs": 'make bench SUITE=costs ARGS="{}"',
    "server": 'make bench SUITE=server ARGS="{}"',
    "placement": 'make bench-placement ARGS="{}"',
    "scale": 'make bench ARGS="--only scale {}"',
    "features": 'make bench SUITE=features ARGS="{}"',
    "ratios": 'make bench ARGS="--only ratios {}"',
    "shapes": 'make bench ARGS="--only shapes {}"',
    "zones": 'make bench ARGS="--only zones {}"',
    "tails": 'make bench ARGS="--only tails {}"',
    "long_tails": 'make bench ARGS="--only long_tails {}"',
    "full_load": 'make bench ARGS="--only full_load {}"',
}
"""By the name of a file of results, the command that saves it."""
PLOTS = {"docs/images/chain.svg": plots.chain_plot, "docs/images/load.svg": plots.load_plot}
CHAIN_PLOT = "![The time from one step to the next, for each engine](images/chain.svg)"
LOAD_PLOT = "![Open-loop latency against offered load, for each engine](images/load.svg)"


class Rows(msgspec.Struct):
    """The document that `python -m bench --json` writes."""

    machine: dict[str, Any]
    rows: list[Row]


class ReportError(Exception):
    """The results cannot be published. The message says why."""


def load(path: Path) -> Results | Rows:
    """Read one file of results, and check that it is fit to publish."""
    kind = Results if path.stem == "engines" else Rows
    try:
        document = msgspec.json.decode(path.read_bytes(), type=kind)
    except msgspec.DecodeError as error:
        raise ReportError(f"{path} does not hold this benchmark's results: {error}") from error
    if document.machine["quick"]:
        raise ReportError(f"{path} is from a smoke test; measure again without --quick")
    if isinstance(document, Results) and not any(engine.figures for engine in document.engines):
        raise ReportError(f"{path} has no engine with figures")
    if text := warning(document.machine["foreign_cpu_during"]):
        print(f"{path}: {text}", file=sys.stderr)
    return document


def machine_table(machines: dict[str, dict[str, Any]]) -> str:
    """Describe the machine of each benchmark, in one row each."""

    def cells(facts: dict[str, Any]) -> list[str]:
        return [
            f"`{facts['commit']}`, {facts['taken_at'].partition('T')[0]}",
            facts["python"],
            facts["cpu"],
            f"{facts['system']}, {facts['file_system'].split()[0]} on {facts['disk']}",
            tables.duration(facts["raw_p50_us"]),
            f"{facts['foreign_cpu_during']:.0%}",
        ]

    heads = ["benchmark", "commit", "Python", "CPUs", "system", "disk floor", "CPU of others"]
    return tables.markdown(heads, [[name, *cells(facts)] for name, facts in machines.items()])


def headline(results: Results, saved: summary.SavedRows, commits: str) -> str:
    """Return the README's figures."""
    floors = [one.figures.floor_us.median for one in results.engines if one.figures]
    machine = (
        f"Python was measured on {results.machine['cpu']}, with a disk that flushes in "
        f"{tables.duration(p50(floors))}. {summary.conditions(results)} {commits}"
    )
    table = tables.headline_table(results, summary.languages_line(saved))
    tasks = summary.pool_beside_celery(saved.get("placement", ()))
    return "\n\n".join(filter(None, [table, tasks, machine]))


def chain_with_plot(results: Results) -> str:
    """Return the plot of the chains, and the table of those with the order."""
    return f"{CHAIN_PLOT}\n\n{tables.chain_table(results, 'order')}"


def rising_load(results: Results) -> str:
    """Return the open-loop latencies, and say how many runs they rest on."""
    runs = min((load.runs for one in results.engines for load in one.loads.values()), default=0)
    return f"{LOAD_PLOT}\n\n{tables.load_table(results)}\n\nEach cell has at least {runs:,} runs."


def bounds(name: str, saved: Rows) -> str:
    """Return the rows with their verdicts. Gains count only if they are over a baseline."""
    rows, facts = tables.without_tasks(saved.rows), saved.machine
    table = tables.bounds_table(rows)
    if "against" not in facts:
        return table
    if (against := facts["against"]) in BASELINES:
        return f"The gains are over commit `{against}`.\n\n{table}"
    missing = f"No comparison with `{REFERENCE}` is saved. {how_to_measure(name)}"
    rest = [row for row in rows if "gain" not in row.figures]
    return f"{tables.bounds_table(rest)}\n\n{missing}" if rest else missing


def advice(costs: Rows) -> str:
    """Return the gains of the settings, and name the optimized Python."""
    table, python = tables.advice_table(costs.rows), costs.machine.get("other_python")
    return f"{table}\n\nThe optimized Python was `{python}`." if python else table


def sdks(name: str, results: Rows) -> str:
    """Return the figures of one language's SDKs, and the versions that its build has reported."""
    facts, runtime = results.machine, RUNTIMES[name]
    others = " and ".join(f"`{text}`" for key, text in facts.items() if key.endswith("_sdk"))
    versions = f"{runtime} was `{facts[runtime.lower()]}`" + (others and f", with {others}")
    return f"{bounds(name, results)}\n\n{versions}."


def _of_rows(table: Callable[[Sequence[Row]], str]) -> Callable[[Rows], str]:
    return lambda document: table(document.rows)


PAGES: dict[str, dict[str, tuple[str, Callable[[Any], str]]]] = {
    "README.md": {},
    "docs/performance.md": {
        "chain_order": ("engines", chain_with_plot),
        "throughput_order": ("engines", partial(tables.throughput_table, workload="order")),
        "load": ("engines", rising_load),
        "tasks": ("placement", _of_rows(tables.tasks_table)),
        "process_capacity": ("engines", tables.process_capacity_table),
        "capacity": ("server", _of_rows(tables.capacity_table)),
    },
    "bench/METHOD.md": {"settings": ("engines", tables.settings_table)},
    "bench/BOUNDS.md": {
        **{
            name: (name, partial(bounds, name))
            for name in COMMANDS
            if name not in ("engines", "costs", *RUNTIMES)
        },
        **{name: (name, partial(sdks, name)) for name in RUNTIMES},
        "engines": ("engines", lambda results: tables.bounds_table(p99_rows(results))),
        "chain_empty": ("engines", partial(tables.chain_table, workload="empty")),
        "throughput_empty": ("engines", partial(tables.throughput_table, workload="empty")),
        "step_kinds": ("costs", _of_rows(tables.step_kinds_table)),
        "payloads": ("costs", _of_rows(tables.payloads_table)),
        "advice": ("costs", advice),
    },
}
"""By page and section: the results that the section shows, and the function that writes it."""


def how_to_measure(name: str) -> str:
    """Return the text of a section whose results are not saved."""
    command = COMMANDS[name].format(f"--json bench/results/{name}.json")
    return f"To measure this, run `{command}` and then `python -m bench.report`."


def fill(page: Path, sections: dict[str, str]) -> str:
    """Return the text of a page with new sections. The page must have exactly these."""
    text = page.read_text()
    if odd := sections.keys() ^ {match[2] for match in SECTION.finditer(text)}:
        raise ReportError(f"{page} lacks these sections, or should not have them: {sorted(odd)}")
    return SECTION.sub(lambda match: f"{match[1]}\n{sections[match[2]]}\n\n{match[3]}", text)


def rows_in(saved: dict[str, Results | Rows]) -> summary.SavedRows:
    """Return the rows of each file that has rows."""
    return {name: one.rows for name, one in saved.items() if isinstance(one, Rows)}


def combined_sections(saved: dict[str, Results | Rows]) -> dict[str, dict[str, str]]:
    """Return the sections that draw on several files of results, by page."""
    rows = rows_in(saved)
    engines = next((one for one in saved.values() if isinstance(one, Results)), None)
    machines = {name: one.machine for name, one in saved.items()}
    subjects = {"engines": "Python's steps", **summary.LANGUAGES}
    of_readme = summary.commits(machines, subjects | {"placement": "the tasks"})
    of_summary = summary.commits(machines, subjects | {"rival_shapes": "the other workloads"})
    return {
        "README.md": {
            "headline": headline(engines, rows, of_readme) if engines else how_to_measure("engines")
        },
        "docs/performance.md": {
            "summary": f"{summary.wins_and_losses(engines, rows)} {of_summary}".rstrip()
        },
        "bench/METHOD.md": {"machine": machine_table(machines)},
    }


def with_commit(write: Callable[[Any], str], saved: Results | Rows) -> str:
    """Return a section, and below it the commit that was measured."""
    return f"{write(saved)}\n\nMeasured at commit `{saved.machine['commit']}`."


def render(results: Path, root: Path) -> dict[Path, str]:
    """Return the new text of the pages and plots under `root`, by path."""
    paths = (results / f"{name}.json" for name in COMMANDS)
    saved = {path.stem: load(path) for path in paths if path.exists()}
    if not saved:
        raise ReportError(f"{results} holds no results; run a benchmark with --json first")
    files: dict[Path, str] = {}
    combined = combined_sections(saved)
    for page, writers in PAGES.items():
        sections = {
            section: with_commit(write, saved[name]) if name in saved else how_to_measure(name)
            for section, (name, write) in writers.items()
        }
        files[root / page] = fill(root / page, sections | combined.get(page, {}))
    if isinstance(engines := saved.get("engines"), Results):
        files |= {root / path: plot(engines) for path, plot in PLOTS.items()}
    if found := list(summary.comparisons(rows_in(saved))):
        files[root / "docs/images/comparisons.svg"] = plots.comparisons_plot(found)
    return files


def main(arguments: Sequence[str] | None = None) -> int:
    """Write the pages and the plots."""
    parser = argparse.ArgumentParser(prog="python -m bench.report", description=__doc__)
    parser.add_argument("--results", type=Path, default=RESULTS, help="default: bench/results")
    parser.add_argument("--root", type=Path, default=ROOT, help="the tree whose pages to rewrite")
    options = parser.parse_args(arguments)
    try:
        files = render(options.results, options.root)
    except (ReportError, OSError) as error:
        parser.error(str(error))
    for path, text in files.items():
        path.parent.mkdir(exist_ok=True)
        path.write_text(text)
        print(f"wrote {path}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
