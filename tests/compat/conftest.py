"""Fixtures for the tests of stored data."""

from tests.compat.stored import group_ports  # noqa: F401
