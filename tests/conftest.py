"""What all tests share."""

from __future__ import annotations

import gc
import inspect
import os
import signal
import tempfile
from collections.abc import Iterator
from functools import partialmethod
from pathlib import Path

import pytest
from click.testing import CliRunner
from hypothesis import HealthCheck, given, settings, strategies

from fusee.base import logging as diagnostics_log
from fusee.base.diagnostics.policy import DEFAULT_POLICY
from fusee.base.format_levels import INITIAL_LEVEL, NEWEST_LEVEL
from fusee.io.disk.file_systems import is_memory
from fusee.io.disk.mounts import find_mount
from fusee.runtime.late_imports import import_late_modules
from tests.support import durations, marked_files
from tests.support.startup import sitecustomize

# Hypothesis changes its defaults when the variable CI is set. This profile makes a local run draw
# the same examples as CI, and keeps the machine's speed out of every verdict.
settings.register_profile(
    "here",
    derandomize=True,
    database=None,
    deadline=None,
    suppress_health_check=[HealthCheck.too_slow],
)
settings.load_profile("here")

if "mix_stderr" in inspect.signature(CliRunner).parameters:
    # Click 8.1 keeps stderr apart from stdout only on request. Later versions always do.
    CliRunner.__init__ = partialmethod(CliRunner.__init__, mix_stderr=False)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--evict",
        action="store_true",
        help="engines take each run out of memory after each turn, and replay it",
    )
    parser.addoption(
        "--server",
        action="store_true",
        help="engines are workers, each with a server of its own",
    )
    parser.addoption(
        "--run-level",
        type=int,
        choices=range(INITIAL_LEVEL, NEWEST_LEVEL),
        help="clients start runs at this earlier format level, as before an upgrade",
    )
    parser.addoption(
        "--loop",
        choices=["asyncio", "uvloop"],
        help="use only this event loop, in child processes too; by default applications use "
        "asyncio's and nodes use uvloop",
    )


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(durations)
    config.pluginmanager.register(marked_files)
    import_late_modules()  # Or the first tests of a process would differ from the later ones.
    if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
        # Whoever runs tests in the background ignores Ctrl-C, and each process they start would.
        signal.signal(signal.SIGINT, signal.default_int_handler)
    if is_memory(find_mount(Path(tempfile.gettempdir()))):
        # Many distributions keep /tmp in memory. Engines warn of that, and tests expect no warning.
        tempfile.tempdir = os.environ["TMPDIR"] = "/var/tmp"
    state = tempfile.TemporaryDirectory(prefix="fusee-state-")  # For the user's web token.
    config.add_cleanup(state.cleanup)
    os.environ["XDG_STATE_HOME"] = state.name
    if config.getoption("evict"):
        from tests.support.eviction_loop import EvictionLoop

        sitecustomize.set_loop_factory(EvictionLoop)
    if config.getoption("server"):
        from tests.support import server_mode

        server_mode.install()
    if level := config.getoption("run_level"):
        from tests.support import run_levels

        run_levels.install(level)
    if library := config.getoption("loop"):
        if config.getoption("evict"):
            raise pytest.UsageError("--evict has its own event loop; leave out --loop")
        sitecustomize.use_loop(library)
        os.environ[sitecustomize.VARIABLE] = library
        paths = [os.path.dirname(sitecustomize.__file__), os.environ.get("PYTHONPATH")]
        os.environ["PYTHONPATH"] = os.pathsep.join(filter(None, paths))


@pytest.hookimpl(wrapper=True)
def pytest_timeout_set_timer(settings):
    """Repeat a test's timeout, because the clean-up of a test that hangs may hang too."""
    result = yield
    if signal.getitimer(signal.ITIMER_REAL)[0]:
        signal.setitimer(signal.ITIMER_REAL, settings.timeout, 10)
    return result


@pytest.hookimpl(wrapper=True)
def pytest_collection():
    """Pause the garbage collector during the imports, whose objects it would scan in vain."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.enable()


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if config.getoption("server"):
        from tests.support import server_mode

        server_mode.skip_standalone_tests(items)
    if level := config.getoption("run_level"):
        from tests.support import run_levels

        run_levels.skip_tests_of_later_levels(items, level)
    if not config.getoption("evict"):
        return
    for item in items:
        for mark in item.iter_markers("stays"):
            item.add_marker(pytest.mark.skip(reason=f"eviction changes {mark.args[0]}"))


def pytest_collection_finish() -> None:
    initialize_hypothesis()
    freeze_live_objects()


@given(strategies.none())
def initialize_hypothesis(_: None) -> None:
    """Make Hypothesis create its global random generator before any object is frozen.

    It checks the new generator with `gc.get_referrers`, which does not see frozen objects, and
    would warn in the first property test of each process that nothing refers to the generator.
    """


@pytest.fixture(autouse=True)
def fresh_diagnostics() -> None:
    """Forget what earlier tests have reported outside an engine, as a new process would."""
    diagnostics_log._definitions.clear()
    diagnostics_log.PROCESS.__init__(DEFAULT_POLICY, diagnostics_log._wall_us)


@pytest.fixture(autouse=True, scope="module")
def frozen_after_module() -> Iterator[None]:
    yield
    freeze_live_objects()


def freeze_live_objects() -> None:
    """Keep the collector off modules and caches: many tests collect at every event."""
    gc.collect()
    gc.freeze()
