"""docs/performance.md and its plots are generated from saved results."""

from __future__ import annotations

import shutil
from pathlib import Path
from xml.etree import ElementTree

import msgspec
import pytest

from bench import ratios, report
from bench.__main__ import save
from bench.engines.catalog import CONTENDERS
from bench.engines.results import Results, engine_result
from bench.plots import LogAxis
from bench.tables import duration
from tests.bench.samples import trial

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
}


def generate(folder: Path, *, quick: bool = False) -> str:
    fusee, missing, failed, overloaded = CONTENDERS[:4]
    engines = [
        engine_result(fusee, [trial([150], {10: [900], 20: [2500]})], [], is_missing=False),
        engine_result(missing, [], ["not installed"], is_missing=True),
        engine_result(failed, [], ["trial 1 failed"], is_missing=False),
        engine_result(overloaded, [trial([60_000])], ["trial 2 failed"], is_missing=False),
    ]
    machine = MACHINE | {"quick": quick}
    (folder / "engines.json").write_bytes(msgspec.json.encode(Results(machine, engines)))
    save(folder / "ratios.json", machine, [ratios.LOCAL_CHAIN.row([[130]], [[100]], 1.0)])
    page = Path(shutil.copy(report.PAGE, folder))
    report.main([f"--results={folder}", f"--page={page}"])
    return page.read_text()


def test_the_page_gets_figures_misses_and_absent_engines(tmp_path: Path) -> None:
    page = " ".join(generate(tmp_path).split())

    assert "| Fusee, local | 150 µs | 150 µs | 100 µs | 1.5 | 1.0 |" in page
    assert "| 20 runs/s: 2.50 ms / 2.50 ms |" in page
    assert "| DBOS, SQLite | missing |" in page
    assert "| DBOS, PostgreSQL | failed |" in page
    assert "| 1 of 2 |" in page
    assert "| 1.30 [1.30-1.30] | <= 1.25 | NOT REACHED |" in page


def test_the_prose_of_the_page_is_kept(tmp_path: Path) -> None:
    page = generate(tmp_path)

    assert report.SECTION.sub("", page) == report.SECTION.sub("", report.PAGE.read_text())


@pytest.mark.parametrize("name", ["chain.svg", "load.svg"])
def test_a_plot_is_valid_and_names_only_engines_with_figures(tmp_path: Path, name: str) -> None:
    assert f"](images/{name})" in generate(tmp_path)

    labels = set(ElementTree.parse(tmp_path / "images" / name).getroot().itertext())

    assert "Fusee, local" in labels
    assert "DBOS, SQLite" not in labels


def test_the_figures_of_a_smoke_test_are_refused(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit):
        generate(tmp_path, quick=True)

    assert "measure again without --quick" in capsys.readouterr().err


def test_the_committed_page_and_plots_match_the_committed_results() -> None:
    files = report.render(report.RESULTS, report.PAGE)

    assert [path.name for path, text in files.items() if path.read_text() != text] == []


def test_a_logarithmic_axis_gives_each_decade_the_same_length() -> None:
    axis = LogAxis(10, 1000, 0, 200)

    assert [axis(tick) for tick in axis.ticks] == [0, 100, 200]


def test_durations_have_three_digits() -> None:
    shown = [duration(us) for us in (87.4, 999.7, 1234, 49_960, 1_234_567)]

    assert shown == ["87 µs", "1.00 ms", "1.23 ms", "50.0 ms", "1,230 ms"]
