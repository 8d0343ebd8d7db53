"""The published figures and plots are generated from saved results."""

from __future__ import annotations

import shutil
from pathlib import Path
from xml.etree import ElementTree

import msgspec
import pytest

from bench import report
from bench.__main__ import save
from bench.engines.catalog import CONTENDERS
from bench.engines.results import Results, engine_result
from bench.engines.shapes import count_row, shape_row
from bench.harness.deployment import ROOT
from bench.harness.gains import BASELINES, REFERENCE
from bench.harness.rows import Limit, Row, failed_row
from bench.reopen import opening_row
from bench.reporting.plots import LogAxis
from bench.reporting.tables import duration
from tests.bench.samples import trial
from tests.support.release import PREVIOUS_RELEASE

pytestmark = pytest.mark.manual

MACHINE = {
    "commit": "abc1234",
    "taken_at": "2026-01-02T03:04:05Z",
    "python": "CPython 3.11.7",
    "cpu": "2 x Example",
    "system": "Linux",
    "file_system": "ext4 on /dev/example",
    "disk": "NVMe",
    "raw_p50_us": 100.0,
    "foreign_cpu_during": 0.0,
    "quick": False,
    "node": "v20.1.0",
}
MISSED = Limit("gain", "", at_least=0.9)
PAGE = "docs/performance.md"
BOUNDS = "bench/BOUNDS.md"
ROWS = {
    "ratios": [Row("failover", "failover", "0.80", {"gain": 0.8, "current": 41}, [MISSED])],
    "scale": [
        Row("lists", "a list", "1.2 ms", {"gain": 0.8}, [MISSED], ["aim 3"]),
        failed_row("reopen", "no space"),
    ],
    "features": [
        failed_row("backup", "no space"),
        Row("queue_open", "opening", "1.10"),
        Row("remote_chain", "a remote step", "4.0"),
        Row("bulk_pause_growth", "a bulk pause", "9.0"),
        Row("agent_cpu_pydantic_ai", "an agent", "1.40"),
        Row("stream_cpu", "an item", "0.30"),
    ],
    "queue_rates": [Row("queue_rate", "over DBOS", "20.0")],
    "agent_times": [Row("pydantic_ai_added", "added to a turn", "0.25")],
    "graph_times": [Row("langgraph-sqlite_async", "a node", "1.26")],
    "typescript": [Row("parked", "parked runs in Node", "1.05")],
    "costs": [
        Row("step_dict_10kb", "", "", {"cpu_us": 1500, "empty_steps": 30}),
        Row("advice_gc_pydantic", "", "", {"gain": 1.07}),
    ],
    "server": [Row("server_cpu_10", "", "", {"server_us": 20, "worker_us": 50})],
}


def save_engines(folder: Path, **facts: bool) -> None:
    fusee, missing, failed, overloaded, faster = CONTENDERS[:5]
    engines = [
        engine_result(fusee, [trial([150], {10: [900], 20: [2500]})], [], is_missing=False),
        engine_result(missing, [], ["not installed"], is_missing=True),
        engine_result(failed, [], ["trial 1 failed"], is_missing=False),
        engine_result(overloaded, [trial([60_000])], ["trial 2 failed"], is_missing=False),
        engine_result(faster, [trial([100], steps_per_s=800)], [], is_missing=False),
    ]
    results = Results(MACHINE | facts, engines)
    (folder / "engines.json").write_bytes(msgspec.json.encode(results))


def rewrite(folder: Path) -> dict[str, str]:
    """Rewrite copies of the pages, and return them with single spaces."""
    for page in report.PAGES:
        (folder / page).parent.mkdir(exist_ok=True)
        shutil.copy(ROOT / page, folder / page)
    report.main([f"--results={folder}", f"--root={folder}"])
    return {page: " ".join((folder / page).read_text().split()) for page in report.PAGES}


def generate(folder: Path) -> dict[str, str]:
    save_engines(folder)
    for name, rows in ROWS.items():
        save(folder / f"{name}.json", MACHINE, rows)
    return rewrite(folder)


def test_the_pages_get_both_workloads_and_absent_engines(tmp_path: Path) -> None:
    pages = generate(tmp_path)
    page = pages[PAGE]

    assert "| Fusee, local | 300 µs |" in page
    assert "| Fusee, local | 150 µs | 150 µs | 100 µs | 1.5 | 1.0 |" in pages[BOUNDS]
    assert "| 20 runs/s: 2.50 ms / 2.50 ms |" in page
    assert "| DBOS, SQLite | missing |" in page
    assert "| DBOS, PostgreSQL | failed |" in page
    assert "| 1 of 2 |" in pages["bench/METHOD.md"]


def test_the_headline_has_the_best_other_engine_of_each_column(tmp_path: Path) -> None:
    readme = generate(tmp_path)["README.md"]

    assert "one node | **300 µs** | **617** | **150 µs** | **1,230** |" in readme
    assert "| 200 µs (Restate) | 617 (Absurd) | 100 µs (Restate) | 1,230 (Absurd) |" in readme


def test_the_headline_states_its_conditions(tmp_path: Path) -> None:
    save_engines(tmp_path)
    text = "Fusee has its default settings. The three nodes share two cores and one disk."

    assert [name for name, page in rewrite(tmp_path).items() if text in page] == ["README.md", PAGE]


@pytest.mark.parametrize(("open_s", "verdict"), [(10, "reported"), (10.1, "NOT REACHED")])
def test_opening_is_bounded_in_steps_a_second(open_s: float, verdict: str) -> None:
    saved = report.load(report.RESULTS / "scale.json").rows[0].figures

    row = opening_row(saved | {"steps": 456_300, "open_s": open_s, "linearity": 1})

    assert row.verdict == verdict


def test_the_pages_get_costs_advice_and_capacity(tmp_path: Path) -> None:
    pages = generate(tmp_path)

    assert "| the order as a dict | not measured | 1.50 ms (30.0) | not measured |" in pages[BOUNDS]
    assert "| fewer collections | not measured | 1.07 |" in pages[BOUNDS]
    assert "| an optimized Python |" not in pages[BOUNDS]
    assert "| 10 | 20 µs | 50 µs | 50,000 | 2.5 | 52.5 |" in pages[PAGE]


def test_each_figure_of_a_feature_stands_once(tmp_path: Path) -> None:
    pages = generate(tmp_path)
    rows = ("opening | 1.10", "a remote step | 4.0", "a bulk pause | 9.0", "an item | 0.30")

    for row in (*rows, "over DBOS | 20.0", "an agent | 1.40", "added to a turn | 0.25"):
        assert [page for page, text in pages.items() if row in text] == [BOUNDS]


def test_the_served_pool_stands_beside_celery_with_its_own_commit(tmp_path: Path) -> None:
    times = {"p50_us": 500, "p99_us": 900, "cpu_us": 700}
    rows = [
        Row(name, f"tasks a second: {name}", f"{rate} (1-2)", times | {"per_s": rate})
        for name, rate in {"fusee-served": 300, "celery-solo": 600}.items()
    ]
    save(tmp_path / "placement.json", MACHINE | {"commit": "def5678"}, rows)
    save_engines(tmp_path)

    pages = rewrite(tmp_path)

    readme = pages["README.md"]
    assert "**300** empty tasks a second, and Celery on Redis runs 600 with `solo`." in readme
    assert "commit `abc1234` for Python's steps; from `def5678` for the tasks." in readme
    assert "600 (1-2) | 500 µs / 900 µs | 700 µs | Measured at commit `def5678`." in pages[PAGE]
    assert "600 (1-2)" not in pages[BOUNDS]


def test_the_section_of_an_sdk_names_the_versions_of_its_build(tmp_path: Path) -> None:
    versions = {"go": "go1.2", "one_sdk": "one v3", "other_sdk": "other v4"}
    save(tmp_path / "go.json", MACHINE | versions, [Row("parked", "parked runs", "1.07")])

    assert "| Go was `go1.2`, with `one v3` and `other v4`." in rewrite(tmp_path)[BOUNDS]


def test_bounds_and_verdicts_stay_out_of_the_manual(tmp_path: Path) -> None:
    pages = generate(tmp_path)

    assert "| a list | 1.2 ms | >= 0.9 | NOT REACHED | aim 3 |" in pages[BOUNDS]
    assert [text for text in (">= 0.9", "NOT REACHED", "aim 3") if text in pages[PAGE]] == []


@pytest.mark.parametrize("against", [*BASELINES, "def5678"])
def test_only_gains_over_a_baseline_are_published(tmp_path: Path, against: str) -> None:
    save(tmp_path / "ratios.json", MACHINE | {"against": against}, ROWS["ratios"])

    page = rewrite(tmp_path)[BOUNDS]

    assert ("| failover | 0.80 |" in page) == (against in BASELINES)
    assert (f"over commit `{against}`" in page) == (against in BASELINES)


def test_the_default_baseline_is_the_previous_release() -> None:
    assert REFERENCE == PREVIOUS_RELEASE


def test_the_page_opens_with_wins_and_losses_even_from_some_results(tmp_path: Path) -> None:
    rows = [
        shape_row("local", "update", [(10, 10)], [(20, 30)]),
        shape_row("local", "signal", [(10, 10)], [(10, 10)]),
        shape_row("typescript", "one-step", [(10, 40)], [(10, 10)]),
        failed_row("servers/http", "no space"),
    ]
    save(tmp_path / "rival_shapes.json", MACHINE, [*rows, count_row(rows)])
    order = Row("order_1kb_over_restate-go", "", "", {"ratio": 0.5})
    save(tmp_path / "go.json", MACHINE | {"go": "go1.2"}, [order])

    pages = generate(tmp_path)
    opening = pages[PAGE].partition("## ")[0]

    assert "In Python, Fusee leads over Restate for an update" in opening
    assert "alike, the median is 0.8 times" in opening
    assert opening.index("](images/comparisons.svg)") < opening.index("Where Fusee wins")
    chart = ElementTree.parse(tmp_path / "docs/images/comparisons.svg").getroot()
    assert len(chart.findall("{*}circle")) == 2 * 4  # in its own row, and in that of all
    assert [one.text for one in chart.findall("{*}text")][-3:] == ["All", "0.8", "1 / 1 / 2"]
    assert "| a run of one step | 4.0 times as long (40 µs against 10 µs) | | Go |" in opening
    assert "loses 2 and ties 1" in opening
    assert "This count is incomplete" in opening
    assert "CPU 10 µs against 20 µs; elapsed 10 µs against 30 µs" in pages[BOUNDS]
    assert "| 0.5 times as fast (Go) |" in pages["README.md"]


def test_a_section_without_results_says_how_to_measure_them(tmp_path: Path) -> None:
    save_engines(tmp_path)

    assert (
        'run `make bench SUITE=costs ARGS="--json bench/results/costs.json"`'
        in rewrite(tmp_path)[BOUNDS]
    )


def test_a_page_that_lost_a_section_is_refused(tmp_path: Path) -> None:
    generate(tmp_path)
    (tmp_path / "README.md").write_text("A step takes 1 ms.")

    with pytest.raises(report.ReportError, match="headline"):
        report.render(tmp_path, tmp_path)


def test_the_prose_of_the_pages_is_kept(tmp_path: Path) -> None:
    for page in generate(tmp_path):
        new, old = (report.SECTION.sub("", (root / page).read_text()) for root in (tmp_path, ROOT))
        assert new == old


@pytest.mark.parametrize("name", ["chain.svg", "load.svg"])
def test_a_plot_is_valid_and_names_only_engines_with_figures(tmp_path: Path, name: str) -> None:
    assert f"](images/{name})" in generate(tmp_path)[PAGE]

    labels = set(ElementTree.parse(tmp_path / "docs/images" / name).getroot().itertext())

    assert "Fusee, local" in labels
    assert "DBOS, SQLite" not in labels


def test_the_figures_of_a_smoke_test_are_refused(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    save_engines(tmp_path, quick=True)

    with pytest.raises(SystemExit):
        rewrite(tmp_path)

    assert "measure again without --quick" in capsys.readouterr().err


def test_the_committed_pages_and_plots_match_the_committed_results() -> None:
    files = report.render(report.RESULTS, ROOT)

    assert [path.name for path, text in files.items() if path.read_text() != text] == []


def test_a_logarithmic_axis_gives_each_decade_the_same_length() -> None:
    axis = LogAxis(10, 1000, 0, 200)

    assert [axis(tick) for tick in axis.ticks] == [0, 100, 200]


def test_durations_have_three_digits() -> None:
    shown = [duration(us) for us in (87.4, 999.7, 1234, 49_960, 1_234_567)]

    assert shown == ["87 µs", "1.00 ms", "1.23 ms", "50.0 ms", "1,230 ms"]
