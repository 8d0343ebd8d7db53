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
    ("outcomes", "missed"),
    [
        ({"enum": "wrong"}, ["enum is wrong on Fusee"]),
        ({"constant": "stopped"}, ["constant is stopped on Fusee"]),
        ({"enum": "stopped", "constant": "right"}, []),
    ],
)
def test_a_missed_bound_is_reported(outcomes, missed):
    assert missed_bounds({"fusee": Column("", outcomes)}) == missed


@pytest.mark.slow
@pytest.mark.real
@pytest.mark.parametrize("name", ["set_with_index", "uuid", "query", "batch_size", "constant"])
def test_real_processes_repeat_the_saved_outcome(tmp_path, name):
    outcome, detail = outcome_of(SCENARIOS[name], Setup("fusee"), tmp_path / name)

    assert outcome == results.saved()["fusee"].outcomes[name], detail
