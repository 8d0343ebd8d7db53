"""The pytest plugin that adds the options `--fusee-seed` and `--fusee-seeds`.

pytest loads it wherever Fusee is installed, so it imports only `seed_options`.
"""

import argparse

lazy import pytest

from fusee.testing import seed_options


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the options."""
    group = parser.getgroup("fusee", "Fusee's simulator")
    group.addoption(
        "--fusee-seed",
        type=_seed,
        metavar="S",
        help="run tests that use @across_seeds with this seed only",
    )
    group.addoption(
        "--fusee-seeds",
        type=_seeds,
        metavar="N",
        help="run tests that use @across_seeds with N seeds, instead of their own number",
    )


def pytest_configure(config: pytest.Config) -> None:
    """Store the options for `across_seeds`."""
    seed_options.seed = config.getoption("fusee_seed")
    seed_options.seeds = config.getoption("fusee_seeds")


def pytest_unconfigure() -> None:
    """Reset the options."""
    seed_options.seed = seed_options.seeds = None


def _seed(text: str) -> int:
    return _whole(text, 0)


def _seeds(text: str) -> int:
    return _whole(text, 1)


def _whole(text: str, least: int) -> int:
    if not text.isdecimal() or int(text) < least:
        raise argparse.ArgumentTypeError(f"{text!r}: expected an integer of at least {least}")
    return int(text)
