"""Turn the programs of `sim/model` into scenarios, and drive them with random calls.

The simulator owns the clock, and so can repeat a race. Real processes cannot, so the translation
leaves every decision to a call:

- A step ends only at the call `finish`. A timeout becomes a race with such a step.
- Where the engine acts by itself, as for a timer or a message, a step precedes and follows.
- Every instruction has a rank, because languages order their ready tasks differently.
- Every task belongs to a `group`, because a cancellation reaches loose tasks differently.

Deploys, limits and heartbeats are left out, and so are children beside other work. Written
scenarios cover those.
"""

from __future__ import annotations

from itertools import count
from random import Random
from typing import TYPE_CHECKING, Any

from conformance.recorder import Recording, record
from conformance.scenario import ROOT, STOPPING, Scenario
from sim.model.programs import SIGNALS, ProgramGenerator

if TYPE_CHECKING:
    from collections.abc import Iterable

    from conformance.scenario import Json, Workflows

Program = list[Any]
CALLS_MAX = 40
KILLS_MAX = 3
_NEVER = "1d"
_WITHOUT = frozenset({"bug", "defer", "misplaced_continue", "idle", "limit", "heartbeat", "race"})


class Translator:
    """Translates the programs of one seed."""

    def __init__(self) -> None:
        self.workflows: Workflows = {}
        self._ranks = count(1)
        self._workflow = "main"
        self._is_alone = True
        """Whether no other part of the run executes beside the present instruction."""
        self._handler: Program = []

    def translate(self, program: Program, handler: Program) -> Workflows:
        """Return the workflows of a run's program, and of its update's handler."""
        self._handler = self._in_handler(handler)
        self.workflows["main"] = self._run(program)
        return self.workflows

    def _run(self, program: Program) -> Program:
        handlers = [
            {"do": "on_query", "name": "state"},
            {"do": "on_update", "name": "change", "rejects": "bad", "body": self._handler},
        ]
        return [*handlers, self._barrier(), *self._block(program)]

    def _block(self, program: Program) -> Program:
        block: Program = []
        for it in program:
            body = getattr(self, f"_{it['do']}")(it)
            is_quiet = it["do"] not in ("mark", "on_signal", "continue") and not it["strict"]
            block += [self._new("try", body=body, swallows="errors")] if is_quiet else body
        return block

    def _beside_others(self, program: Program) -> Program:
        was_alone, self._is_alone = self._is_alone, False
        block = self._block(program)
        self._is_alone = was_alone
        return block

    def _in_handler(self, program: Program) -> Program:
        """Return a body that begins with a step, and so with an operation in both languages."""
        return [self._barrier(), *self._beside_others(program)]

    def _new(self, name: str, /, **fields: Any) -> Json:
        return {"do": name, "rank": next(self._ranks), **fields}

    def _barrier(self) -> Json:
        step = self._new("step", ends="only_on_finish")
        return {**step, "name": f"barrier {step['rank']}"}

    def _between_barriers(self, name: str, /, **fields: Any) -> Program:
        return [self._barrier(), self._new(name, **fields), self._barrier()]

    def _together(self, until: str, *parts: Program) -> Program:
        return [self._new("group", until=until, parts=list(parts))]

    # ------------------------------------------------------------ instructions

    def _mark(self, it: Json) -> Program:
        return [self._new("note", value=it["n"])]

    def _step(self, it: Json) -> Program:
        plan = it["plan"]
        options: Json = {"on_cancel": "wait" if plan["on_cancel"] == "wait" else "try"}
        if plan["attempts"] > 1:
            options["retry"] = {"attempts": plan["attempts"], "initial": "1ms", "jitter": 0}
        if plan["kind"] == "read":
            options["read_only"] = True
        fields = {"input": "$count", "fails": plan["failures"], "options": options}
        return [self._new("step", name=f"step {it['n']}", ends="only_on_finish", **fields)]

    def _background(self, it: Json) -> Program:
        return self._together("all", self._step(it), [self._barrier()])

    def _withdraw(self, it: Json) -> Program:
        return self._together("first", self._step(it), [self._barrier()] if it["us"] else [])

    def _shielded_step(self, it: Json) -> Program:
        return [self._new("shield", body=self._step(it))]

    def _sleep(self, it: Json) -> Program:
        return self._between_barriers("sleep", duration="1ms")

    def _wait(self, it: Json) -> Program:
        if it["n"] % 3:
            # A buffered signal would cancel the other parts' steps just as those begin.
            before = [] if self._is_alone else [self._barrier()]
            return [*before, self._new("wait", signal=it["signal"], timeout=_NEVER)]
        return self._between_barriers("wait", signal=it["signal"], timeout="1ms")

    def _condition(self, it: Json) -> Program:
        return [self._new("condition", more=it["more"], timeout=_NEVER)]

    def _completion(self, it: Json) -> Program:
        name = f"completion {it['n']}"
        return [self._barrier(), self._new("completion", name=name, options={"timeout": _NEVER})]

    def _on_signal(self, it: Json) -> Program:
        # Only Python hands over buffered signals within the call. So the handler changes nothing
        # at once, and the next step does not wait for its rank.
        body = [*self._in_handler(it["body"]), self._new("note", value="$input")]
        handler = self._new("on_signal", signal=it["signal"], body=body, is_silent=True)
        step = {name: value for name, value in self._barrier().items() if name != "rank"}
        return [handler, step]

    def _tell(self, it: Json) -> Program:
        return self._between_barriers("send", id=it["id"], signal=it["signal"], value=it["n"])

    def _stop(self, it: Json) -> Program:
        return self._between_barriers("cancel_run", id=it["id"], reason="stop")

    def _patch(self, it: Json) -> Program:
        branches = {"then": self._block(it["new"]), "else": self._block(it["old"])}
        return [self._new("patched", name=str(it["n"]), **branches)]

    def _raise(self, it: Json) -> Program:
        return [self._new("raise", message=str(it["n"]))]

    def _child(self, it: Json) -> Program:
        if not self._is_alone:
            return [self._barrier()]
        name, parent = f"child{len(self.workflows) + 1}", self._workflow
        self.workflows[name], self._workflow = [], name
        body = [*self._run(it["options"]["program"]), self._barrier()]
        self.workflows[name] = [self._new("try", body=body, cleanup=[self._barrier()])]
        self._workflow = parent
        options = {key: it["options"][key] for key in ("close_policy", "on_cancel")}
        child = {"workflow": name, "id": f"{ROOT}-{name}", "input": it["n"], "options": options}
        start = [self._new("child", **child, **{"as": name}), {"do": "await", "handle": name}]
        beside = [self._barrier()]
        if it["signal"]:
            beside.append(self._new("send", child=name, signal=it["signal"], value=it["n"]))
            beside.append(self._barrier())
        until = "all" if it["then"] == "await" else "first"
        return [self._barrier(), *self._together(until, start, beside), self._barrier()]

    def _continue(self, it: Json) -> Program:
        version = str(it["n"])
        self.workflows[f"{self._workflow}@{version}"] = self._run(it["program"])
        # The status tells the caller that an update would now wait for the next run.
        status = self._new("status", text="continuing")
        return [status, self._new("continue", input="$count", version=version)]

    def _group(self, it: Json) -> Program:
        return self._together("error", *map(self._beside_others, it["parts"]))

    def _first(self, it: Json) -> Program:
        return self._together("first", *map(self._beside_others, it["parts"]))

    def _gather(self, it: Json) -> Program:
        return self._together("all", *map(self._beside_others, it["parts"]))

    def _spawn(self, it: Json) -> Program:
        return self._together("all", self._beside_others(it["body"]), [self._barrier()])

    def _timeout(self, it: Json) -> Program:
        return self._together("first", self._beside_others(it["body"]), [self._barrier()])

    def _shield(self, it: Json) -> Program:
        return [self._new("shield", body=self._block(it["body"]))]

    def _try(self, it: Json) -> Program:
        body, cleanup = self._block(it["body"]), self._block(it["cleanup"])
        return [self._new("try", body=body, cleanup=cleanup, swallows=it["swallows"])]


class GeneratedRecording(Recording):
    """Chooses each call at random among those that the first run can take."""

    def __init__(self, seed: int) -> None:
        self._random = Random(seed)
        generator = ProgramGenerator(self._random, [f"{ROOT}-nobody"], _WITHOUT, long_ms=1000)
        workflows = Translator().translate(generator.program(), generator.handler())
        super().__init__(Scenario(f"seed {seed}", workflows, []))
        self._is_cancelled = False

    def choose_call(self) -> Json | None:
        if not self.calls:
            return {"call": "start", "input": 0}
        own = [journal for key, journal in self.journals.by_run.items() if key[1] == "/"]
        kinds = {record["record"] for record in own[-1]}
        if "Closed" in kinds:
            # The kill of another scenario would give such a step of an open child an outcome.
            if stopping := [step.name for step in self.running if step.name.endswith(STOPPING)]:
                return {"call": "finish", "step": min(stopping)}
            return None if self.calls[-1]["call"] == "result" else {"call": "result"}
        if len(self.calls) >= CALLS_MAX:
            return {"call": "control", "action": "terminate", "reason": "enough"}
        is_finishing = not kinds.isdisjoint(("Finishing", "StatusText"))
        weights, calls = zip(*self._choices(is_finishing=is_finishing), strict=True)
        (call,) = self._random.choices(calls, weights)
        self._is_cancelled |= call["call"] == "control"
        chosen: Json = call
        return chosen

    def _choices(self, *, is_finishing: bool) -> Iterable[tuple[float, Json]]:
        number = len(self.calls)
        yield 0.3, {"call": "query", "name": "state", "value": number}
        for name in sorted({step.name for step in self.running}):
            yield 8 / len(self.running), {"call": "finish", "step": name}
        for name in sorted(self.tokens):
            yield 0.4, {"call": "complete", "completion": name, "value": number}
        if not self._is_cancelled:
            yield 0.5, {"call": "control", "action": "cancel", "reason": "not wanted"}
        if not is_finishing:  # A finishing run lets a signal or an update wait.
            value = self._random.choice([number, number, "bad"])
            yield (
                0.4,
                {"call": "update", "name": "change", "update_id": f"u{number}", "value": value},
            )
            yield 1, {"call": "signal", "signal": self._random.choice(SIGNALS), "value": number}

    def kill_points(self) -> list[int]:
        """Return a few of the points at which the engine was at rest."""
        points = sorted({call["after"] for call in self.calls} & set(super().kill_points()))
        return sorted(self._random.sample(points, min(KILLS_MAX, len(points))))


def generate(seeds: Iterable[int]) -> list[Scenario]:
    """Return a scenario for each seed, with what the Python SDK does as its expected behaviour."""
    recordings = [GeneratedRecording(seed) for seed in seeds]
    record(recordings)
    return [recording.scenario for recording in recordings]
