"""The error with which a step worker hands an attempt back. No workflow gets it."""


class StepDeclined(Exception):
    """This process lacks the code of an attempt, or cannot read its input (RP-21)."""
