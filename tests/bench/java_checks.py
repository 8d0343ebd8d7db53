"""Smoke tests of the benchmark's program for Fusee in Java. `.ci/run java-slow` runs them."""

import pytest

from bench.engines.java import JAVA
from tests.bench.program_checks import ProgramChecks


@pytest.fixture(scope="module")
def program(tmp_path_factory):
    cache = tmp_path_factory.mktemp("cache")
    JAVA.build([], cache)
    return JAVA.command("fusee", cache)


class TestProgram(ProgramChecks):
    pass
