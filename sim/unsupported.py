"""The error for simulations that this Python cannot run. They neither pass nor fail."""


class UnsupportedPython(Exception):
    """This Python lacks a feature. The message says which, and where to get it."""
