"""What cannot be simulated with this Python is neither kept nor broken."""


class NotHere(Exception):
    """The text says what is lacking, and where it is to be had."""
