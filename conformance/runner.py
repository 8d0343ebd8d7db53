"""Make the calls of many copies of scenarios in one engine.

A process costs more than a hundred runs do, so all copies share it. Each has its own workflow IDs.
A copy whose next call is `kill` waits until all the others have ended or wait for a kill too.
"""

from __future__ import annotations

import json
import re
import time
from abc import ABC, abstractmethod
from contextlib import ExitStack, closing
from itertools import count
from typing import TYPE_CHECKING, Any, NamedTuple

from conformance.journal import Journals
from conformance.process import PATIENCE_S, POLL_S, Difference, NoAnswer
from conformance.python.steps import start_worker
from conformance.python.values import typed_steps
from conformance.scenario import ROOT
from fusee.record.group import decode_records

if TYPE_CHECKING:
    from collections.abc import Sequence

    from conformance.log import Entry, Log
    from conformance.modes import Mode
    from conformance.scenario import Json, Scenario

_NUMBERS = count(1)
_EXPECTATIONS = ("after", "running", "answer")
_ROOTED = re.compile(f'("(?:name|pool|queue)": "){ROOT}')


class Step(NamedTuple):
    """A step's function that waits for the call `finish`."""

    name: str
    key: str


class Copy(ABC):
    """One execution of a scenario."""

    def __init__(self, scenario: Scenario, root: str = "") -> None:
        self.scenario = scenario
        self.root = root or f"run{next(_NUMBERS):07}"
        self.workflows = scenario.workflows
        self.journals = Journals(self.root)
        self.running: list[Step] = []
        self.tokens: dict[str, dict[str, str]] = {}
        """The tokens that start functions have got, by their operation's name and then its key."""
        self.is_done = False

    def take(self, entry: Entry) -> str | None:
        """Add an entry of the log to the journals. If it is a turn, return the key of its run."""
        group = entry.group
        if not group.is_turn:
            return None
        return self.journals.add(group.workflow_id, group.ordinal, decode_records(group.records))

    @abstractmethod
    def next_call(self) -> Json | None:
        """Return the call that is due, or None. Set `is_done` if no other will come."""

    @abstractmethod
    def answered(self, call: Json, answer: Any) -> None:
        """Take the answer to the call that was due."""

    def difference(self, text: str) -> Difference:
        """Return an error that names this copy."""
        return Difference(f"{self.scenario.name}: {text}")

    def awaited(self) -> str:
        """Say what the next call waits for."""
        return "the engine does not come to rest"

    def rooted(self, fields: Json) -> Json:
        """Return JSON in which the queues, pools and schedules are this copy's own."""
        found: Json = json.loads(_ROOTED.sub(rf"\g<1>{self.root}", json.dumps(fields)))
        return found

    def request_of(self, call: Json, api: str) -> Json:
        """Return a call as the interpreter gets it. `api` is the address of the HTTP API."""
        request = self.rooted({name: call[name] for name in call if name not in _EXPECTATIONS})
        request["id"] = call.get("id", ROOT).replace(ROOT, self.root, 1)
        if call["call"] == "work":
            request["url"] = f"http://{api}"
        if "step" in call:
            request["key"] = next(step.key for step in self.running if step.name == call["step"])
        if "completion" in call:
            request["token"] = self._newest_token(call["completion"])
        return request

    def _newest_token(self, name: str) -> str:
        """A handler may use a name again, and a kill may have cut off its later completions."""
        recorded: list[tuple[str, int, str]] = []
        for key, token in self.tokens[name].items():
            run, _, position = self.journals.aliased(key).rpartition("/")
            if any(
                one.get("position") == int(position)
                for one in self.journals.by_run.get(run, ())
                if one.get("op") == "completion"
            ):
                recorded.append((run, int(position), token))
        return max(recorded)[-1]


def root_of(text: str) -> str:
    """Return the root of the copy to which a workflow ID or an idempotency key belongs."""
    return text.partition("/")[0].partition("-")[0]


def drive(mode: Mode, copies: Sequence[Copy], *, rests: bool = False) -> None:
    """Make all calls. With `rests`, each call waits until the engine has nothing left to do."""
    by_root = {copy.root: copy for copy in copies}
    queues = [copy.rooted(queue) for copy in copies for queue in copy.scenario.queues]
    with closing(mode):
        while True:
            code = {copy.root: copy.rooted(copy.workflows) for copy in copies}
            has_api = any(copy.scenario.has_step_workers for copy in copies if not copy.is_done)
            mode.start({"code": code, "queues": queues}, has_api=has_api)
            with ExitStack() as workers:
                if has_api:
                    workers.callback(
                        start_worker(f"http://{mode.api}", typed_steps()).close_thread, 0
                    )
                kills = _drive_until_kill(mode, by_root, rests)
            mode.kill()
            _read(mode.log, by_root)
            if not kills:
                return
            for copy, call in kills:
                copy.workflows = call.get("deploy", copy.workflows)
                copy.answered(call, None)


def _drive_until_kill(mode: Mode, by_root: dict[str, Copy], rests: bool) -> list[tuple[Copy, Json]]:
    kills: list[tuple[Copy, Json]] = []
    active = [copy for copy in by_root.values() if not copy.is_done]
    deadline = time.monotonic() + PATIENCE_S
    while active:
        if rests:
            mode.ask([{"call": "rest"}])
        _read(mode.log, by_root)
        _look(mode, by_root)
        due = [(copy, call) for copy in active if (call := copy.next_call()) is not None]
        kills += [(copy, call) for copy, call in due if call["call"] == "kill"]
        calls = [(copy, call) for copy, call in due if call["call"] != "kill"]
        try:
            answers = mode.ask([copy.request_of(call, mode.api) for copy, call in calls])
        except NoAnswer as error:
            raise by_root[root_of(error.request["id"])].difference(str(error)) from None
        for (copy, call), answer in zip(calls, answers, strict=True):
            copy.answered(call, copy.journals.aliased(answer))
        waiting = {copy for copy, _ in kills}
        active = [copy for copy in active if not (copy.is_done or copy in waiting)]
        if due:
            deadline = time.monotonic() + PATIENCE_S
        elif active and time.monotonic() > deadline:
            raise active[0].difference(active[0].awaited())
        elif not rests:
            # Each look reads the whole log, so look less often while a lease runs out.
            idle_s = time.monotonic() - (deadline - PATIENCE_S)
            time.sleep(max(POLL_S, idle_s / 10))
    return kills


def _read(log: Log, by_root: dict[str, Copy]) -> None:
    for entry in log.read():
        if (copy := by_root.get(root_of(entry.group.workflow_id))) is not None:
            copy.take(entry)


def _look(mode: Mode, by_root: dict[str, Copy]) -> None:
    for copy in by_root.values():
        copy.running = []
    for found in mode.look():
        for key, name in sorted(found["running"].items()):
            by_root[root_of(key)].running.append(Step(name, key))
        for key, (name, token) in found["tokens"].items():
            by_root[root_of(key)].tokens.setdefault(name, {})[key] = token
