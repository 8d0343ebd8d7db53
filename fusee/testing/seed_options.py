"""The seed options of pytest's command line. The plugin sets them; `across_seeds` reads them."""

seed: int | None = None
"""Run only this seed."""

seeds: int | None = None
"""Run this many seeds, instead of the test's own number."""
