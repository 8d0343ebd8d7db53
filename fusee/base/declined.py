"""The error with which a step worker hands an attempt back. No workflow gets it."""

HANDED_BACK = "a step worker has handed it back"
"""How the reason begins that a pending step then shows."""


class StepDeclined(Exception):
    """This process lacks the code of an attempt, or cannot read its input (RP-21)."""
