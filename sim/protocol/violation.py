"""What every checker of a group raises."""

from __future__ import annotations


class Broken(Exception):
    """A promise is broken; the text is the violation."""
