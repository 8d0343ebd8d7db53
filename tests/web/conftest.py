"""Fixtures for the tests of the web UI and the HTTP API."""

import threading

import pytest


@pytest.fixture
def own_log(caplog):
    """Return `caplog` without the lines of threads that are older than the test.

    The engine that a module's tests share stays open, and logs some warnings after a delay.
    """
    older = {*threading.enumerate()} - {threading.current_thread()}

    def is_own(_record):
        return threading.current_thread() not in older

    handler = caplog.handler  # pytest uses this handler for the test's body too.
    handler.addFilter(is_own)
    yield caplog
    handler.removeFilter(is_own)
