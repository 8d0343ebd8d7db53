"""The comparison of typical mistakes: its programs, its bound and its published table."""

import pytest

from bench.mistakes import results
from bench.mistakes.programs import source_of
from bench.mistakes.results import Column, missed_bounds
from bench.mistakes.scenarios import DEPLOYS, SCENARIOS
from bench.mistakes.trial import Setup, outcome_of


@pytest.mark.parametrize("engine", ["fusee", "temporal", "dbos"])
def test_each_program_compiles_and_only_a_deploy_changes_it(engine):
    assert len(SCENARIOS) == 26
    for name, scenario in SCENARIOS.items():
        before, after = (source_of(scenario, engine, is_deployed=one) for one in (False, True))

        assert compile(before, name, "exec") and compile(after, name, "exec")  # noqa: PT018
        assert (before != after) == (name in DEPLOYS)


@pytest.mark.manual
def test_the_manual_shows_the_saved_outcomes_and_they_reach_the_bound():
    saved = results.saved()

    assert all(saved[name].outcomes.keys() == SCENARIOS.keys() for name in results.TITLES)
    assert results.page_with(saved) == results.PAGE.read_text()
    assert missed_bounds(saved) == []


@pytest.mark.parametrize(
    ("plain", "strict", "text"),
    [
        ({"enum": "right"}, {"enum": "stopped"}, "enum is stopped on Fusee, `strict`"),
        ({"constant": "stopped"}, {}, "constant is stopped on Fusee,"),
        ({}, dict.fromkeys(list(SCENARIOS)[:6], "wrong"), "6 scenarios end wrong"),
    ],
)
def test_a_missed_bound_is_reported(plain, strict, text):
    (missed,) = missed_bounds({"fusee": Column("", plain), "strict": Column("", strict)})

    assert text in missed


@pytest.mark.slow
@pytest.mark.real
@pytest.mark.parametrize(
    ("name", "column"),
    [
        ("set_with_index", "fusee"),
        ("set_with_index", "strict"),
        ("uuid", "strict"),
        ("constant", "strict"),
    ],
)
def test_real_processes_repeat_the_saved_outcome(tmp_path, name, column):
    """Without a setting, the digest of the source must tell these mistakes from that deploy."""
    setup = Setup("fusee", "strict" * (column == "strict"))

    outcome, detail = outcome_of(SCENARIOS[name], setup, tmp_path / name)

    assert outcome == results.saved()[column].outcomes[name], detail
