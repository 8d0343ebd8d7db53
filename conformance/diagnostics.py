"""Provoke each diagnostic that the engine finds in a program of any language (DG-5).

The cases share one interpreter, which has three lives. The last life has another build. Only
`old-clock` has an interpreter of its own, because it needs a directory whose time is wrong.
"""

from __future__ import annotations

import asyncio
import subprocess
import sys
import time
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Any, NamedTuple
from unittest.mock import patch

from conformance.modes import Standalone
from conformance.process import InterpreterProcess
from conformance.runner import Copy, drive
from conformance.scenario import Scenario
from fusee import Context, Engine, workflow
from fusee.base.limits import JOURNAL_WARN_PERCENTS, OPERATIONS_MAX_MIN, STEP_INPUT_BYTES_WARN

if TYPE_CHECKING:
    from collections.abc import Sequence

    from conformance.scenario import Json

_BUILDS = ("one", "one", "two")
_YEAR_NS = 365 * 86_400 * 10**9
_SETTINGS = (
    f"journal_operations = {OPERATIONS_MAX_MIN}",
    "check_inputs = false",
)
_START: Json = {"call": "start", "input": 1}
_WAIT: Json = {"do": "wait", "signal": "go"}
_KID: Json = {"do": "child", "workflow": "main", "id": "@-kid", "input": 2, "as": "kid"}
_KID_STARTED: Json = {"do": "started", "child": "kid"}
_RAISE: Json = {"do": "raise", "message": "no"}


class Case(NamedTuple):
    """A program, and the calls after which the log must have a code.

    A call with `when` is due once the journal has a record of that kind or that name.
    """

    code: str
    program: list[Json]
    calls: Sequence[Json] = (_START,)

    @property
    def name(self) -> str:
        """The name by which the command line selects it."""
        return f"the diagnostic {self.code}"


def _step(value: object, **fields: object) -> Json:
    return {"do": "step", "name": "bill", "input": value, **fields}


def _signal(name: str, when: str) -> Json:
    return {"call": "signal", "signal": name, "value": 1, "when": when}


def _handler(*body: Json) -> Json:
    return {"do": "on_signal", "signal": "note", "body": list(body)}


def _update(*body: Json) -> Json:
    return {"do": "on_update", "name": "change", "body": list(body)}


def _write(value: str) -> Json:
    return {"do": "write", "value": value}


def _deploy(program: list[Json], when: str = "go") -> list[Json]:
    """Return the calls by which another build takes the run over, and wakes it."""
    kill = {"call": "kill", "when": when}
    return [kill, {**kill, "deploy": {"main": program}}, _signal("go", when)]


_MANY_READS = [{"do": "now"}] * (OPERATIONS_MAX_MIN * JOURNAL_WARN_PERCENTS[0] // 100)
_LARGE = {"call": "start", "input": "x" * STEP_INPUT_BYTES_WARN}
_CHANGE = {"call": "update", "name": "change", "value": 1, "update_id": "u", "when": "go"}
_OLD_CLOCK = Case(
    "old-clock",
    [{"do": "now"}, _WAIT, {"do": "now"}],
    [_START, {"call": "kill", "when": "go"}, _signal("go", "go")],
)
CASES = (
    _OLD_CLOCK,
    Case("run-held", [{"do": "raise", "holds": True}]),
    Case("unobserved-failure", [_RAISE]),
    Case("unread-signals", [_WAIT], [_START, _signal("other", "go"), _signal("go", "go")]),
    Case("signal-handler-failed", [_handler(_RAISE), _WAIT], [_START, _signal("note", "go")]),
    Case(
        "child-not-started",
        [{"do": "child", "workflow": "main", "id": "@", "input": 1, "as": "child"}],
    ),
    Case(
        "unawaited-child",
        [{"do": "if_input", "equals": 1, "then": [_KID, _KID_STARTED], "else": [_WAIT]}],
    ),
    Case("large-journal", [*_MANY_READS, _WAIT]),
    Case("large-arguments", [_step("$input")], [_LARGE]),
    Case("large-result", [_step("$input", echoes=True)], [_LARGE]),
    Case("failing-step", [_step(1, fails=4, options={"retry": {"attempts": 5, "initial": "1ms"}})]),
    Case(
        "changed-input",
        [_step(1), _WAIT],
        [_START, *_deploy([_step(2), _WAIT])[1:]],
    ),
    Case("changed-by-deploy", [_step(1), _WAIT], [_START, *_deploy([_step(2), _WAIT])]),
    Case(
        "changed-loop",
        [_step({"page": 0, "size": 2}), _WAIT],
        [_START, *_deploy([_step({"page": 0, "size": 4}), _WAIT, _step({"page": 1, "size": 4})])],
    ),
    Case(
        "moved-input",
        [_step(1, returns=1), _step(2, returns=2), _WAIT],
        [_START, *_deploy([_step(2), _step(1), _WAIT])],
    ),
    Case(
        "reordered-calls",
        [_step(1), _step(2), _WAIT],
        [_START, *_deploy([_step(2), _step(1), _WAIT])[1:]],
    ),
    Case(
        "recorded-input-used",
        [_step(1, ends="only_on_finish")],
        [_START, *_deploy([_step(2, ends="only_on_finish")], "bill")[:2]],
    ),
    Case(
        "handler-fails-on-replay",
        [_handler(), _WAIT],
        [_START, _signal("note", "go"), *_deploy([_handler(_RAISE), _WAIT], "Completed")],
    ),
    Case(
        "update-differs-on-replay",
        [_update(_RAISE), _WAIT],
        [_START, _CHANGE, *_deploy([_update(), _WAIT], "Completed")],
    ),
    Case(
        "guessed-items",
        [_handler(), _write("a"), {"do": "condition", "more": 1}],
        [_START, *_deploy([_handler(), _write("b"), _write("c")], "TurnWritten")],
    ),
)


class _Lives(Standalone):
    """An interpreter whose standard error goes to a file."""

    def __init__(self, command: Sequence[str], folder: Path) -> None:
        super().__init__(command, folder)
        self.errors = folder / "errors"
        self._builds = iter(_BUILDS)

    def start(self, definitions: Json, *, has_api: bool) -> None:
        config = self._config("engine", f'build = "{next(self._builds)}"', *_SETTINGS)
        fields = {"config": config, "logs": True, **definitions}
        with self.errors.open("ab") as errors:
            process = InterpreterProcess(self._command, self.log.directory, fields, errors)
        self.processes.append(process)


@workflow
async def _read_time(ctx: Context) -> None:
    ctx.now()


class _CorrectedLives(_Lives):
    """An interpreter whose time is a year ahead, until an operator corrects it before a kill."""

    def __init__(self, command: Sequence[str], folder: Path) -> None:
        super().__init__(command, folder)
        self._is_ahead, real_ns = True, time.time_ns
        with patch("time.time_ns", lambda: real_ns() + _YEAR_NS):
            asyncio.run(self._record_time())

    async def _record_time(self) -> None:
        async with Engine.open(self.log.directory, workflows=[_read_time]) as engine:
            await engine.run(_read_time, "ahead")

    def kill(self) -> None:
        if self._is_ahead:
            self._is_ahead = False
            command = "-m", "fusee.cli", "cluster", "correct-time", "--yes", "--dir"
            arguments = sys.executable, *command, self.log.directory
            with self.errors.open("ab") as errors:  # The case shows this file if it fails.
                subprocess.run(arguments, stdout=errors, stderr=errors, check=False)
        super().kill()


class _Provocation(Copy):
    """A copy that ends when the log has its code."""

    def __init__(self, case: Case, errors: Path) -> None:
        super().__init__(Scenario(case.name, {"main": case.program}, []))
        self._calls, self._mark, self._errors = list(case.calls), f"[{case.code}]", errors

    def next_call(self) -> Json | None:
        if not self._calls:
            self.is_done = self._mark in self._errors.read_text(errors="replace")
            return None
        call = dict(self._calls[0])
        records = self.journals.by_run.get("@/1", ())
        names = {None, *(one.get(field) for one in records for field in ("record", "name"))}
        return call if call.pop("when", None) in names else None

    def answered(self, call: Json, answer: Any) -> None:
        del self._calls[0]

    def awaited(self) -> str:
        if self._calls:
            return f"the call {self._calls[0]} does not become due"
        return f"standard error lacks {self._mark}:\n{self._errors.read_text(errors='replace')}"


def check_diagnostics(command: Sequence[str], cases: Sequence[Case]) -> None:
    """Raise `Difference` unless the interpreter logs the code of each case."""
    with TemporaryDirectory(prefix="fusee-conformance-") as name:
        if shared := [case for case in cases if case is not _OLD_CLOCK]:
            lives = _Lives(command, Path(name, "lives"))
            drive(lives, [_Provocation(case, lives.errors) for case in shared])
        if _OLD_CLOCK in cases:
            lives = _CorrectedLives(command, Path(name, "corrected"))
            drive(lives, [_Provocation(_OLD_CLOCK, lives.errors)])
