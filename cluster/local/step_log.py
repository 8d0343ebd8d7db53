"""A file in which the processes of a demo note each step that they begin.

It shows where steps ran. Each note is one append, so a kill loses none and splits none.
"""

from __future__ import annotations

import os
from collections import Counter
from typing import TYPE_CHECKING

import msgspec

from fusee import Interceptor, StepContext

if TYPE_CHECKING:
    from collections.abc import Iterable
    from pathlib import Path

FILE_VARIABLE = "STEP_LOG"


class StepNote(msgspec.Struct, frozen=True):
    """One call of a step's function."""

    process: str
    step: str
    key: str
    attempt: int

    @property
    def run(self) -> str:
        """The workflow ID."""
        return self.key.partition("/")[0]


class NoteSteps(Interceptor):
    """Notes the steps of this process in the file that the environment names."""

    def __init__(self, process: str) -> None:
        self._process = process
        self._file = os.open(os.environ[FILE_VARIABLE], os.O_WRONLY | os.O_APPEND)

    def step(self, step: StepContext, /) -> None:
        """Append a note."""
        note = StepNote(self._process, step.name, step.key, step.attempt)
        os.write(self._file, msgspec.json.encode(note) + b"\n")


class StepLog:
    """Creates the file and reads it. Give `variables` to each process that writes it."""

    def __init__(self, directory: Path) -> None:
        self._path = directory.absolute() / "steps.jsonl"
        self._path.touch()
        self._notes: list[StepNote] = []
        self._offset = 0
        self.variables = {FILE_VARIABLE: str(self._path)}

    def read(self) -> list[StepNote]:
        """Return all notes so far, the oldest first."""
        with self._path.open("rb") as file:
            file.seek(self._offset)
            *lines, rest = file.read().split(b"\n")
            self._offset = file.tell() - len(rest)
        self._notes += (msgspec.json.decode(line, type=StepNote) for line in lines)
        return self._notes


def shares(notes: Iterable[StepNote]) -> str:
    """Return how many steps each process has begun, as "a 120, b 118"."""
    counts = Counter(note.process for note in notes)
    return ", ".join(f"{process} {count:,}" for process, count in sorted(counts.items()))
