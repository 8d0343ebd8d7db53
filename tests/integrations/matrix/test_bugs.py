"""The matrix has every pair of its factors, and notices when Fusee breaks the rule."""

import re
from itertools import combinations, product

import pytest

from sim.bug_injection import check_fits
from tests.integrations.apps import needs_postgresql
from tests.integrations.matrix.bugs import BUGS
from tests.integrations.matrix.pairs import covering_pairs
from tests.support import children


def test_any_two_values_of_two_factors_meet_in_few_rows():
    factors = ["abcdefg", "hijk", "lmn", "opq"]

    rows = covering_pairs(*factors)

    for left, right in combinations(range(len(factors)), 2):
        met = {(row[left], row[right]) for row in rows}
        assert met == set(product(factors[left], factors[right]))
    assert len(rows) <= 30


@pytest.mark.parametrize("name", BUGS)
def test_a_bug_fits_the_source(name):
    check_fits(BUGS[name])


@needs_postgresql
@pytest.mark.parametrize("name", BUGS)
def test_the_matrix_catches_a_bug(name):
    test = f"tests/integrations/matrix/{BUGS[name].scenario}"
    plugin = ("-p", "tests.integrations.matrix.bugs")

    done = children.run("pytest", "-vv", "--tb=short", *plugin, test, MATRIX_BUG=name)

    violation = r"^E .*(was told .* and has the rows|rows, and the runs)"
    assert re.search(violation, done.stdout, re.MULTILINE), done.stdout + done.stderr
