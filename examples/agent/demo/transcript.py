"""The chat as a reader of its stream sees it, and the checks of an unattended demo."""

from __future__ import annotations

import shutil
import textwrap
from dataclasses import dataclass, field
from itertools import pairwise
from typing import Any


def say(speaker: str, text: str) -> None:
    """Print one entry. Control characters in a user's or a model's text become spaces."""
    plain = "".join(character if character.isprintable() else " " for character in text)
    width = max(40, min(100, shutil.get_terminal_size().columns))
    first = f"  {speaker:9}"
    lines = textwrap.wrap(plain, width, initial_indent=first, subsequent_indent=" " * len(first))
    print("\n".join(lines) or first.rstrip(), flush=True)


@dataclass
class Transcript:
    """Takes the events of the stream, and prints each entry when it is complete."""

    words: list[str] = field(default_factory=list[str])
    """Of the answer that the model is writing."""
    offsets: list[int] = field(default_factory=list[int])
    kinds: list[str] = field(default_factory=list[str])
    answer: str = ""
    """The last answer, joined from the stream's words."""
    recorded_answer: str | None = None
    """The same answer, as the workflow got it from the model's step."""

    def take(self, event: str, data: dict[str, Any]) -> None:
        if event == "end":
            return
        self.offsets.append(data["offset"])
        if event == "restart":
            self.kinds.append(event)
            say("restart", f"the model begins again, and the reader drops {len(self.words)} words")
            self.words = []
        elif isinstance(value := data["value"], str):
            self.words.append(value)
        else:
            self._take_event(value["kind"], value["text"])

    def _take_event(self, kind: str, text: str) -> None:
        self.kinds.append(kind)
        self.answer, self.words = "".join(self.words), []
        if self.answer:
            say("agent", self.answer)
        if kind == "done":
            self.recorded_answer = text
        else:
            say(kind, text)

    def checks(self) -> dict[str, bool]:
        """Return whether each claim about one question and its answer holds."""
        return {
            "the agent called tools, and waited for an approval": (
                {"tool", "approved"} <= set(self.kinds)
            ),
            "the kill cut off an answer, which began again": "restart" in self.kinds,
            "the reader got each item once, and in order": (
                all(before < after for before, after in pairwise(self.offsets))
                and self.kinds.count("question") == 1
            ),
            "its words are the recorded answer, without a duplicate or a gap": (
                self.answer == self.recorded_answer
            ),
        }
