"""The error that the checkers of a group raise."""

from __future__ import annotations


class Violation(Exception):
    """A checker found a violation, which the message describes."""
