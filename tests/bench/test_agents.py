"""The benchmarks of agents run, and their bounds can be missed."""

import pytest

from bench.engines.agents import added_row, ratio_row
from bench.engines.catalog import CONTENDERS
from bench.features.__main__ import rows_of
from bench.features.agents import cpu_row, journal_row


def samples(figure, plain, durable):
    return {"plain": [{figure: plain}], "durable": [{figure: durable}]}


@pytest.mark.real
@pytest.mark.slow
def test_a_smoke_test_measures_every_row(tmp_path):
    rows = rows_of("agents", tmp_path, quick=True)

    assert [row.problem for row in rows] == [""] * 4
    assert all(row.figures["ratio"] > 0 for row in rows)


@pytest.mark.parametrize(("cpu", "verdict"), [(1.9, "reached"), (2.1, "NOT REACHED")])
def test_the_engine_may_double_the_cpu_time(cpu, verdict):
    assert cpu_row("pydantic_ai", samples("cpu", 1, cpu), 50).verdict == verdict


@pytest.mark.parametrize(("growth", "verdict"), [(10, "reached"), (100, "NOT REACHED")])
def test_a_quadratic_journal_misses_its_bound(growth, verdict):
    short, long = ({"durable": [{"journal_bytes": 1000 * n, "cpu": 1}]} for n in (1, growth))

    assert journal_row("pydantic_ai", short, long, 50, 500).verdict == verdict


@pytest.mark.parametrize(
    ("framework", "fusee", "verdict"),
    [
        ("openai_agents", 10.9, "reached"),
        ("openai_agents", 11.1, "NOT REACHED"),
        ("pydantic_ai", 12, "reported"),
        ("pydantic_ai", 12.1, "NOT REACHED"),
    ],
)
def test_only_added_time_counts_and_dbos_gets_its_better_database(framework, fusee, verdict):
    rows = [
        added_row(framework, engine, samples("elapsed", 10, durable), 50)
        for engine, durable in zip(CONTENDERS, (fusee, 19, 13), strict=False)
    ]

    assert ratio_row(framework, *rows).verdict == verdict
