"""`across_seeds`, which repeats one test with many seeds."""

import functools
import inspect
import os
from collections.abc import Callable
from typing import Any

from fusee.base.exceptions import add_note
from fusee.testing import seed_options
from fusee.testing.world.seeds import number
from fusee.values.codec.signature import signature_of

_SEED_BITS = 32
"""Keeps seeds short enough to type."""


def across_seeds(seeds: int) -> Callable[[Callable[..., None]], Callable[..., None]]:
    """Return a decorator that runs a test once for each of several seeds.

    ```python
    @across_seeds(500)
    def test_charges_once(seed: int) -> None: ...
    ```

    The test is a plain function with a parameter `seed`. It may also take pytest fixtures, which
    are created once for all seeds. The seeds are derived from the test's name, so they are the same
    on every machine. The first failing seed ends the test, and the error shows the command that
    runs only this seed.

    The pytest option `--fusee-seeds N` overrides the number of seeds, and `--fusee-seed S` runs
    only the seed S.

    Args:
        seeds: How many seeds to run.

    Raises:
        ValueError: `seeds` is not an integer of at least 1.
        TypeError: The decorated test is async or has no `seed` parameter.
    """
    if type(seeds) is not int or seeds < 1:
        raise ValueError(f"across_seeds({seeds!r}): expected an integer of at least 1")

    def decorate(test: Callable[..., None]) -> Callable[..., None]:
        signature = signature_of(test)
        if inspect.iscoroutinefunction(test):
            raise TypeError(
                f"{test.__name__} is async; across_seeds takes a plain function that calls "
                "sim.run(scenario), and the scenario is async"
            )
        if "seed" not in signature.parameters:
            raise TypeError(f"{test.__name__} has no `seed` parameter; add one for across_seeds")

        @functools.wraps(test)
        def run(*args: Any, **kwargs: Any) -> None:
            count = seed_options.seeds or seeds
            given = seeds_of(test, count) if seed_options.seed is None else [seed_options.seed]
            for index, seed in enumerate(given, start=1):
                try:
                    test(*args, seed=seed, **kwargs)
                except BaseException as error:  # `pytest.fail` raises a BaseException.
                    add_note(error, _how_to_repeat(test, seed, index, len(given)))
                    raise

        others = [p for name, p in signature.parameters.items() if name != "seed"]
        # pytest finds fixtures in the signature, and `seed` is not a fixture.
        run.__signature__ = signature.replace(parameters=others)  # type: ignore[attr-defined]
        return run

    return decorate


def seeds_of(test: Callable[..., object], count: int) -> list[int]:
    """Return the seeds of a test."""
    name = f"{test.__module__.rpartition('.')[2]}.{test.__qualname__}"
    return [number(index, name) % (1 << _SEED_BITS) for index in range(count)]


def _how_to_repeat(test: Callable[..., object], seed: int, index: int, count: int) -> str:
    # While pytest runs a test, this is "tests/test_shop.py::test_checkout (call)".
    place = os.environ.get("PYTEST_CURRENT_TEST", "").rpartition(" ")[0]
    which = f"{test.__name__} fails with seed {seed} ({index} of {count})"
    if not place:
        return which
    return f"{which}; to run only this seed:\n    pytest '{place}' --fusee-seed {seed}"
