"""The manual's commands measure a chain on the shop, as a group of three processes."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing

import pytest

from bench.harness.deployment import ROOT, ChildProcess
from bench.harness.tls_group import TlsGroup
from cluster.local.ports import free_ports
from tests.support.children import command, environment

pytestmark = [pytest.mark.real, pytest.mark.slow]
Runs = Callable[..., subprocess.CompletedProcess[str]]


@pytest.fixture(scope="module")
def runs(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Runs]:
    """Start the group, and yield a function that runs `fusee runs` at one of its replicas."""
    directory = tmp_path_factory.mktemp("group")
    group = TlsGroup(directory)

    def call(*arguments: str) -> subprocess.CompletedProcess[str]:
        variables = environment(FUSEE_CONFIG=str(group.configs["a"]))
        words = command("fusee.cli", "runs", *arguments)
        return subprocess.run(words, env=variables, capture_output=True, text=True, check=False)

    with ExitStack() as stack:
        for (name, config), port in zip(group.configs.items(), free_ports(3), strict=True):
            shop = ["-m", "uvicorn", "examples.shop.app:app", f"--port={port}", "--ws=none"]
            log, variables = directory / f"{name}.log", {"FUSEE_CONFIG": str(config)}
            stack.enter_context(closing(ChildProcess(ROOT, shop, log, variables=variables)))
        group.init()
        yield call


def test_a_chain_reports_its_percentiles(runs: Runs) -> None:
    assert runs("start", "measure_chain", "chain-1", '{"steps": 50}').returncode == 0
    assert runs("watch", "chain-1").returncode == 0

    shown = runs("show", "chain-1").stdout
    p50_us, p99_us = map(int, re.findall(r'"p(?:50|99)_us": ?(\d+)', shown))

    assert 0 < p50_us <= p99_us


def test_a_chain_of_one_step_fails_and_says_why(runs: Runs) -> None:
    runs("start", "measure_chain", "chain-2", '{"steps": 1}')

    assert runs("watch", "chain-2").returncode == 1
    assert "steps must be from 2 to 10000" in runs("show", "chain-2").stdout
