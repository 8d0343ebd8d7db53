"""A scenario, and the files that hold scenarios."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import msgspec

Json = dict[str, Any]
Workflows = dict[str, list[Json]]
"""The program of each workflow, by its name or by "name@version"."""

FOLDER = Path(__file__).parent / "scenarios"
ROOT = "@"
"""In a scenario, this stands for the ID of its first run. The other IDs begin with it."""
STOPPING = " (stopping)"
"""In `running`, this follows the name of a step that the engine has asked to stop."""


class Scenario(msgspec.Struct, forbid_unknown_fields=True, omit_defaults=True):
    """Programs, the calls that drive them, and the journals that they must write."""

    name: str
    workflows: Workflows
    calls: list[Json]
    queues: list[Json] = []
    not_in: dict[str, str] = {}
    """The modes in which it does not run, each with the reason."""
    no_kills: str = ""
    """Why a kill would change the journals, if it would."""
    kills: list[int] = []
    """The numbers of records after which the log is cut."""
    journals: dict[str, list[Json]] = {}

    @property
    def record_count(self) -> int:
        """The number of records in all journals."""
        return sum(map(len, self.journals.values()))

    @property
    def has_grace(self) -> bool:
        """Whether a run waits for steps after its code has ended, which it may do for only 30 s."""
        records = (record for journal in self.journals.values() for record in journal)
        return any(record.get("stage") == "code_ended" for record in records)

    @property
    def has_step_workers(self) -> bool:
        """Whether a step worker of the SDK or of the runner takes some of its steps."""
        text = msgspec.json.encode([self.workflows, self.calls])
        return any(mark in text for mark in (b'"call":"work"', b'"do":"decode"', b'"do":"encode"'))


def read(path: Path) -> list[Scenario]:
    """Return the scenarios of a file."""
    return msgspec.json.decode(path.read_bytes(), type=list[Scenario])


def read_all() -> list[Scenario]:
    """Return the scenarios of the suite."""
    return [scenario for path in sorted(FOLDER.glob("*.json")) for scenario in read(path)]


def write(path: Path, scenarios: list[Scenario]) -> None:
    """Write a file with one line for each call, each record and each outermost instruction."""
    path.write_text(_text(msgspec.to_builtins(scenarios), "") + "\n", encoding="utf-8")


def _text(value: Any, indent: str, is_scenario: bool = True) -> str:
    inner, kind = indent + " ", type(value).__name__
    if kind == "dict":
        lines = [f"{_line(key)}: {_text(item, inner, False)}" for key, item in value.items()]
        return "{\n" + ",\n".join(inner + line for line in lines) + f"\n{indent}}}"
    if kind == "list" and value and not isinstance(value[0], int):
        lines = [_text(item, inner) if is_scenario else _line(item) for item in value]
        return "[\n" + ",\n".join(inner + line for line in lines) + f"\n{indent}]"
    return _line(value)


def _line(value: object) -> str:
    return json.dumps(value, ensure_ascii=False)
