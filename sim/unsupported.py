"""The error for simulations that this Python cannot run. They neither pass nor fail."""

UNSUPPORTED = 77
"""The exit code of a worker whose seed has raised `UnsupportedPython`; stderr says why."""


class UnsupportedPython(Exception):
    """This Python lacks a feature. The message says which, and where to get it."""
