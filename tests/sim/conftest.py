"""Fixtures for the tests of the simulator."""

import gc

import pytest


@pytest.fixture
def without_collections():
    """Run seeds as a campaign does. A collection may make a run log an error, and so differ."""
    gc.disable()
    yield
    gc.enable()
