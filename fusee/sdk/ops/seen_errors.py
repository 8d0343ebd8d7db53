"""Hold a run if another build has lost a class as which the run first saw an error (J-25).

The code would get another class, and so might take another branch than it has taken. Only the
language knows which classes it has, so this module records and judges what the language reports.
"""

from collections.abc import Mapping
from typing import Protocol

import msgspec

from fusee.base.diagnostics.entry import Finding
from fusee.base.language import worded
from fusee.record.kinds import ErrorSeen
lazy from fusee.journal.machine import Machine

_read = msgspec.json.Decoder(dict[str, bool]).decode


class ErrorReceiver(Protocol):
    """The activation whose code gets the error."""

    machine: Machine

    def build(self) -> str:
        """Return the build that runs the code, or "" if it is unknown."""
        ...

    def take_finding(self, finding: Finding) -> None:
        """Report a diagnostic about the run."""
        ...


def record_classes(receiver: ErrorReceiver, position: int, classes: Mapping[str, bool]) -> None:
    """Record the classes of an error that the code sees for the first time; see `ErrorSeen`."""
    machine = receiver.machine
    if classes and machine.rules.records_seen_errors:
        data = msgspec.json.encode(classes)
        machine.out.append(ErrorSeen(position, data, receiver.build(), machine.now_us))


def first_seen(machine: Machine, position: int) -> dict[str, bool] | None:
    """Return the classes as which the code first saw an error. None if no record could say."""
    history = machine.history
    if history is None or not machine.rules.records_seen_errors:
        return None
    record = history.errors_seen.get(position)
    return {} if record is None else _read(record.classes)


def report_loss(
    receiver: ErrorReceiver, position: int, name: str, why: str, *, is_certain: bool
) -> None:
    """Report a class that an error no longer has. `is_certain` says that the code lacks it."""
    machine, build = receiver.machine, receiver.build()
    record = None if machine.history is None else machine.history.errors_seen.get(position)
    remedy = worded(
        f"restore the class, or call fusee.alias_error({name.replace(':', '.')!r}, NewClass)",
        f"restore the class, or register its successor under the name {name!r}",
    )
    if is_certain and record is not None and record.build and build not in ("", record.build):
        code = "lost-error-class"
        what = f"saw the error at position {position} as {name} in build {record.build}"
    else:
        code, what = (
            "missing-error-class",
            f"has an error of the class {name} at position {position}",
        )
    run = f"{machine.facts.workflow_id}/{machine.facts.ordinal}"
    text = f"run {run} {what}, but {why}, so the code may take another branch; {remedy}"
    receiver.take_finding(Finding(code, text, name))
