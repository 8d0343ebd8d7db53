"""The outcomes of all scenarios: their bound, their table, and the copy that the manual shows."""

from __future__ import annotations

import re
from collections import Counter
from pathlib import Path

import msgspec

from bench.harness.deployment import ROOT
from bench.mistakes.scenarios import SCENARIOS
from bench.mistakes.trial import Outcome
from bench.reporting.tables import markdown

TITLES = {"fusee": "Fusee", "temporal": "Temporal", "dbos": "DBOS"}
SAVED = Path(__file__).with_name("results.json")
PAGE = ROOT / "docs/fix/diagnostics.md"
_SECTION = re.compile(r"(?<=<!-- begin mistakes -->\n).*?(?=<!-- end mistakes -->)", re.DOTALL)
_COUNTED = "wrong", "failed", "stopped", "right"


class Column(msgspec.Struct):
    """The outcomes on one engine, by scenario."""

    version: str
    outcomes: dict[str, Outcome]


Columns = dict[str, Column]


def missed_bounds(columns: Columns) -> list[str]:
    """Describe each scenario that ends wrong on Fusee, or that is harmless and is not right."""
    outcomes = columns["fusee"].outcomes if "fusee" in columns else {}
    return [
        f"{name} is {outcome} on Fusee"
        for name, outcome in outcomes.items()
        if outcome == "wrong" or (outcome != "right" and SCENARIOS[name].is_harmless)
    ]


def table(columns: Columns) -> str:
    """Return the outcomes and their totals in Markdown, and the versions below them."""
    shown = {title: columns[name] for name, title in TITLES.items() if name in columns}
    cells = [[_cell(one.outcomes.get(name)) for one in shown.values()] for name in SCENARIOS]
    rows = [
        [one.title, *row] for one, row in zip(SCENARIOS.values(), cells, strict=True) if any(row)
    ]
    counts = [Counter(one.outcomes.values()) for one in shown.values()]
    rows += [[f"**{word}, in all**", *(str(one[word]) for one in counts)] for word in _COUNTED]
    versions = "; ".join(dict.fromkeys(one.version for one in shown.values()))
    return f"{markdown(['scenario', *shown], rows)}\n\nThe versions were: {versions}.\n"


def _cell(outcome: Outcome | None) -> str:
    return "**wrong**" if outcome == "wrong" else outcome or ""


def saved() -> Columns:
    return msgspec.json.decode(SAVED.read_bytes(), type=Columns) if SAVED.exists() else {}


def page_with(columns: Columns) -> str:
    """Return the manual's page with the table of these columns."""
    return _SECTION.sub(lambda _: table(columns), PAGE.read_text())


def publish(measured: Columns) -> None:
    """Replace these columns in the saved results and in the manual. The others stay."""
    columns = saved() | measured
    SAVED.write_bytes(msgspec.json.format(msgspec.json.encode(columns)) + b"\n")
    PAGE.write_text(page_with(columns))
