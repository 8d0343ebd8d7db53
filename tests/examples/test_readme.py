"""The README's workflow runs with its commands, and does what the text says."""

import re
from collections import Counter
from pathlib import Path

import pytest

from bench.mistakes import results
from tests.examples.test_tutorial import output_of, running
from tests.support.children import ROOT
from tests.support.readme import commands, program
from tests.support.waiting import wait_until

pytestmark = pytest.mark.manual

README = (ROOT / "README.md").read_text()


def shown(folder: Path) -> str:
    """Return the output of the README's command that shows the run, even if it fails."""
    with running(folder, commands()[2]) as process:
        return process.communicate()[0]


@pytest.mark.real
def test_the_order_completes_after_a_kill_without_a_second_charge(tmp_path: Path) -> None:
    (tmp_path / "shop.py").write_text(program())
    dev, start, _ = commands()

    with running(tmp_path, f"{dev} --ui-port 0") as first:
        wait_until(lambda: list(tmp_path.glob(".fusee/owner.sock")))
        output_of(tmp_path, start)
        wait_until(lambda: re.search("sleep|timer", shown(tmp_path)))
        first.kill()
        before = first.communicate()[0]
    with running(tmp_path, f"{dev} --ui-port 0") as second:
        wait_until(lambda: "paid by ch_1" in shown(tmp_path))
        second.kill()
        after = second.communicate()[0]

    assert (before.count("charging 1980"), after.count("charging 1980")) == (1, 0)


def test_the_counts_of_wrong_results_are_the_saved_ones() -> None:
    counts = {name: Counter(one.outcomes.values()) for name, one in results.saved().items()}
    fusee, temporal, dbos = (counts[name]["wrong"] for name in ("fusee", "temporal", "dbos"))

    assert f"Of [{counts['fusee'].total()} programs" in README
    assert f"{fusee or 'none'} ends with a wrong result" in README
    assert f"on Fusee, {temporal} do on Temporal, and {dbos} on DBOS" in README


def test_the_readme_has_fewer_than_120_lines() -> None:
    assert len(README.splitlines()) < 120
