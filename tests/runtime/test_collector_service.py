"""An open engine raises the collector's threshold, unless the application has its own."""

import gc
import subprocess
import sys

import pytest

from fusee import Engine
from fusee.runtime import collector_service
from fusee.runtime.collector_service import PYTHON_THRESHOLDS, THRESHOLDS
from tests.support.aio import in_loop

OWN = (700, 10, 10)


@pytest.fixture(autouse=True)
def _defaults(monkeypatch):
    before = gc.get_threshold()
    monkeypatch.setattr(collector_service, "_open", set())  # Another test may have left an engine.
    gc.set_threshold(*PYTHON_THRESHOLDS)
    yield
    gc.set_threshold(*before)


@pytest.mark.real
def test_the_defaults_are_those_of_this_python():
    printed = subprocess.check_output(
        [sys.executable, "-c", "import gc; print(gc.get_threshold())"]
    )
    assert printed.decode().strip() == str(PYTHON_THRESHOLDS)


@in_loop
async def test_the_last_engine_restores_the_defaults():
    first = await Engine.open(":memory:", workflows=[]).__aenter__()
    async with Engine.open(":memory:", workflows=[]):
        await first.close()
        assert gc.get_threshold() == THRESHOLDS
    assert gc.get_threshold() == PYTHON_THRESHOLDS


@pytest.mark.parametrize("own", [OWN, THRESHOLDS])
@in_loop
async def test_thresholds_from_before_the_opening_stay(own):
    gc.set_threshold(*own)
    async with Engine.open(":memory:", workflows=[]):
        assert gc.get_threshold() == own
    assert gc.get_threshold() == own


@in_loop
async def test_thresholds_that_are_set_meanwhile_stay():
    async with Engine.open(":memory:", workflows=[]):
        gc.set_threshold(*OWN)
        async with Engine.open(":memory:", workflows=[]):
            assert gc.get_threshold() == OWN
    assert gc.get_threshold() == OWN
