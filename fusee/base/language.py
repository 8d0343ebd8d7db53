"""Whether this process runs workflows in Python, or is the host of a program in another language.

A process is one or the other for its whole life, so this is no setting of an engine.
"""

_is_host = False


def become_host() -> None:
    """Note that this process serves a program in another language."""
    global _is_host  # noqa: PLW0603
    _is_host = True


def is_host() -> bool:
    """Return whether this process serves a program in another language."""
    return _is_host


def worded(python: str, other: str) -> str:
    """Return the form of a text that suits the language of the workflows.

    `other` must suit every SDK, so it names options and calls in words. Call this when the text is
    needed: a module may be imported before `become_host`.
    """
    return other if _is_host else python


def open_option(name: str) -> str:
    """Return where a program lists its workflows, queues or limits, to follow "pass it to"."""
    return worded(f"Engine.open({name}=[...])", f"the engine's option `{name}`")
