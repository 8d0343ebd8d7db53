"""Choose the rows of a test matrix."""

from itertools import combinations, product


def covering_pairs(*factors):
    """Return few rows of the factors' product, in which any two values of two factors meet."""
    pairs = {row: set(combinations(enumerate(row), 2)) for row in product(*factors)}
    missing, rows = set().union(*pairs.values()), []
    while missing:
        rows.append(max(pairs, key=lambda row: len(pairs[row] & missing)))
        missing -= pairs[rows[-1]]
    return rows
