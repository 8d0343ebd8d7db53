"""Smoke tests of the benchmark's program for Fusee in Go. `.ci/run go-slow` runs them."""

import pytest

from bench.engines.go import GO
from tests.bench.program_checks import ProgramChecks


@pytest.fixture(scope="module")
def program(tmp_path_factory):
    cache = tmp_path_factory.mktemp("cache")
    GO.build([], cache)
    return GO.command("fusee", cache)


class TestProgram(ProgramChecks):
    pass
