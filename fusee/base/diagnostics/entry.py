"""An entry of the catalogue, and one occurrence of it."""

from typing import Annotated, Final, Literal, get_args

import msgspec

Action = Literal["ignore", "warn", "error"]
Code = Annotated[str, msgspec.Meta(pattern="^[a-z][a-z0-9-]{0,63}$")]
Stops = Literal["run", "call", "opening", "nothing"]
Language = Literal["Python", "TypeScript", "Go", "Java", "Rust"]

ALL: Final[tuple[Language, ...]] = get_args(Language)
HOSTED: Final = ALL[1:]
PYTHON: Final = ALL[:1]
INFO: Final = 20
WARNING: Final = 30
ERROR: Final = 40
"""The levels of `logging`, which the pure layers do not import."""
LINES_PER_HOUR_MAX: Final = 100
"""A deploy or an outage can affect every run, and each is a subject of its own."""


class Diagnostic(msgspec.Struct, frozen=True):
    """One kind of warning. The manual's entry is generated from it."""

    code: str
    """Users write it into their settings and alerts, so it never changes."""
    cause: str
    remedy: str
    stops: Stops = "nothing"
    """What an error holds or refuses. With nothing left to stop, it only raises the log level."""
    is_strict: bool = False
    """Whether it can mean a wrong result. It is then an error, unless `strict` is false."""
    default: Action = "warn"
    per: str = ""
    """The log has one line for each of these, such as "step"; without it, for each occurrence.

    Occurrences are the same if they have the same `subject`. With "run" they must also have the
    same run, and with "workflow" the same workflow.
    """
    again_s: int = 0
    """After this time, the same occurrence is logged again. With 0, it never is."""
    lines_max: int = LINES_PER_HOUR_MAX
    """With `per`: the most lines in one hour."""
    last_line: str = "The log leaves out further such lines this hour"
    """What follows the last of those lines."""
    strict_if: str = ""
    """For the manual: the condition under which a finding of it has `Finding.is_strict`."""
    is_of_replay: bool = False
    """Whether a replay finds it. Any other is ignored while code repeats a recorded turn."""
    languages: tuple[Language, ...] = ()
    """Those in whose code Fusee finds it (DG-5). Empty if it concerns only the engine."""


class Finding(msgspec.Struct, frozen=True):
    """One occurrence of a diagnostic."""

    code: str
    text: str
    """Without a text, the finding only keeps later ones of its subject out of the log."""
    subject: object = ""
    """A hashable value that tells occurrences apart; see `Diagnostic.per`."""
    run_key: str = ""
    workflow: str = ""
    level: int = WARNING
    """The log level, unless the diagnostic is an error. Below `WARNING`, it is not counted."""
    args: tuple[object, ...] = ()
    """With these, `text` is a template for the `%` operator, which the log's handlers apply."""
    quota: str = ""
    """Findings with different values count apart towards `Diagnostic.lines_max`."""
    logger: str = "fusee.workflow"
    """The name of the logger that gets its line."""
    is_strict: bool = False
    """This occurrence can mean a wrong result, although others of its code cannot."""

    @property
    def message(self) -> str:
        """The text with its arguments."""
        return self.text % self.args if self.args else self.text


Line = tuple[int, str] | Finding
"""What the engine passes to the log: a level with a text, or a diagnostic."""
