"""The error that stops a play before it changes anything."""


class Refused(Exception):
    """The input cannot be used. The text says what to do."""
