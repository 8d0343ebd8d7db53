"""Generate the programs that the model checks, as plain JSON.

A program is a list of instructions. An instruction is a dict with the name of the operation in
"do", a label in "n" that is unique within the seed, and its arguments. Every wait has a timeout, so
every program ends. Only an *idle* child has one that no seed reaches: its close policy ends it, or
a client wakes it when nothing else is left to do.

A timer has no name in the journal. Each duration therefore ends in the digits of its label, which
lets the model tell the timers of a run apart.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from random import Random

Instruction = dict[str, Any]
Program = list[Instruction]

SIGNALS: Final = ("paid", "packed")
WAKE: Final = "wake"
"""The signal for which an idle child waits."""
IDLE_US: Final = 30 * 86_400_000_000
LEAVES: Final = {
    "step": 8, "sleep": 3, "wait": 5, "tell": 2, "background": 2, "withdraw": 2, "raise": 1,
    "patch": 2, "condition": 3, "child": 4, "stop": 0.5, "completion": 3, "shielded_step": 1.5,
    "race": 2,
}  # fmt: skip
BRANCHES: Final = {
    "group": 3, "timeout": 3, "first": 2, "try": 5, "gather": 3, "shield": 2, "spawn": 2,
}  # fmt: skip
FEATURES: Final = (
    *LEAVES, *BRANCHES, "continue", "heartbeat", "limit", "bug", "idle", "defer",
    "misplaced_continue", "on_signal",
)  # fmt: skip
"""The parts of programs that a seed can leave out."""
DEPTH_MAX: Final = 2
GENERATIONS_MAX: Final = 3
"""How deeply the programs of children and successors are nested."""
POLICIES: Final = (
    ("fail", "allow_failed_only"), ("fail", "allow"), ("fail", "allow"), ("fail", "reject"),
    ("use_existing", "allow"), ("terminate_existing", "allow"), ("fail", None), ("fail", None),
)  # fmt: skip
"""Pairs of `on_conflict` and `reuse`."""


class ProgramGenerator:
    """Generates the programs of one seed. Each seed uses a random subset of the features."""

    def __init__(
        self, random: Random, ids: list[str], without: frozenset[str], long_ms: int
    ) -> None:
        """`long_ms` is the longest duration. The features in `without` become empty instructions.

        They are drawn all the same, so that leaving one out does not change the rest of a seed.
        """
        self._random = random
        self.ids = ids
        self.without = without
        self.has_pool = False
        """Whether every second async step is remote."""
        self._long_ms = long_ms
        self._label = self._generation = 0
        share = random.choice([0.5, 0.75, 1.0])
        self._features = {name for name in FEATURES if random.random() < share} | {"step", "try"}

    def program(self) -> Program:
        """Return the program of a run. It contains those of its children and its successor."""
        self._generation += 1
        program = [self._new("mark"), *self._block(0, 5 - self._generation)]
        for signal in SIGNALS:
            if "on_signal" in self._features and self._random.random() < 0.2:
                program.insert(self._random.randint(1, len(program)), self._on_signal(signal))
        if "bug" in self._features and self._random.random() < 0.15:
            program.insert(self._random.randint(1, len(program)), self._new("bug", strict=True))
        if (
            self._generation < GENERATIONS_MAX
            and "continue" in self._features
            and self._random.random() < 0.3
        ):
            program.append(self._new("continue", program=self.program()))
        elif self._random.random() < 0.4:
            program.append(self._sleep(0))  # Clients can then aim at the moment when the run ends.
        share = 0.5 if program[-1]["do"] == "continue" else 0.1
        if "defer" in self._features and self._random.random() < share:
            program.insert(self._random.randint(1, len(program) - 1), self._new("defer"))
        self._generation -= 1
        return program

    def waiting_program(self, signal: str, time_us: int) -> Program:
        """Return a program that somewhere waits for a signal, for a little more than `time_us`."""
        program = self.program()
        wait = self._new("wait", signal=signal, us=time_us + self.duration_us())
        program.insert(self._random.randint(1, len(program) - 1), wait)
        return program

    def handler(self) -> Program:
        """Return the program of an update's handler."""
        program = self._block(1) if self._random.random() < 0.7 else []
        if "misplaced_continue" in self._features and self._random.random() < 0.1:
            program.append(self._new("misplaced_continue"))
        return program

    def _block(self, depth: int, length_max: int = 2) -> Program:
        return [self._instruction(depth) for _ in range(self._random.randint(1, length_max))]

    def _instruction(self, depth: int) -> Instruction:
        is_branch = depth < DEPTH_MAX and self._random.random() < 0.4
        weights = BRANCHES if is_branch else LEAVES
        names = [name for name in weights if name in self._features]
        (name,) = self._random.choices(names, [weights[name] for name in names])
        return getattr(self, f"_{name}")(depth + 1)

    def _new(self, name: str, **arguments: Any) -> Instruction:
        self._label += 1
        if name in self.without:
            return {"do": "mark", "n": self._label}
        # An instruction that is not strict catches the error of its operation.
        return {"do": name, "n": self._label, "strict": self._label % 7 == 0, **arguments}

    def duration_us(self) -> int:
        """Draw a duration. A few values are common, so that timers often fall close together."""
        self._label += 1
        return self._random.choice([1, 5, 20, 20, 100, 300, self._long_ms]) * 1000 + self._label

    # ------------------------------------------------------------ instructions

    def _step_plan(self) -> dict[str, Any]:
        random = self._random
        kind = random.choice(["async", "async", "async", "sync", "read"])
        time_us = 0 if kind == "sync" or random.random() < 0.4 else self.duration_us()
        plan = {"kind": kind, "time_us": time_us, "attempts": random.choice([1, 1, 3])}
        plan["failures"] = random.choice([0, 0, 0, 0, 1, 3])
        plan["is_stubborn"] = random.random() < 0.3
        plan["on_cancel"] = random.choice(["wait", "wait", "wait", "try", "abandon"])
        has_timeout = time_us and random.random() < 0.25
        plan["timeout_us"] = time_us + random.choice([-500, 0, 500]) if has_timeout else 0
        has_heartbeat = (
            time_us
            and kind == "async"
            and random.random() < 0.25
            and "heartbeat" not in self.without
        )
        # The function beats at its start and halfway, so half of its time is the critical value.
        plan["heartbeat_us"] = time_us // random.choice([1, 2, 3]) if has_heartbeat else 0
        limit = random.choice(["", "", "", "", "one", "two", "keyed", "rate", "both"])
        plan["limit"] = limit if "limit" in self._features - self.without else ""
        if self.has_pool and kind == "async" and self._label % 2:
            plan["kind"] = "remote"
        return plan

    def _step(self, depth: int) -> Instruction:
        return self._new("step", plan=self._step_plan())

    def _background(self, depth: int) -> Instruction:
        return self._new("background", plan=self._step_plan())

    def _withdraw(self, depth: int) -> Instruction:
        after_us = self._random.choice([0, self.duration_us(), self.duration_us()])
        return self._new("withdraw", plan=self._step_plan(), us=after_us)

    def _shielded_step(self, depth: int) -> Instruction:
        again = self._random.random() < 0.5
        return self._new("shielded_step", plan=self._step_plan(), awaits_again=again)

    def _sleep(self, depth: int) -> Instruction:
        return self._new("sleep", us=self.duration_us())

    def _wait(self, depth: int) -> Instruction:
        return self._new("wait", signal=self._random.choice(SIGNALS), us=self.duration_us())

    def _race(self, depth: int) -> Instruction:
        signal, plan = self._random.choice(SIGNALS), self._step_plan()
        times = {"deadline_us": self.duration_us(), "us": self.duration_us()}
        return self._new("race", signal=signal, plan=plan, **times)

    def _on_signal(self, signal: str) -> Instruction:
        """The body runs for each signal, so it has only calls whose labels may occur again."""
        random = self._random
        body = [random.choice([self._step, self._sleep])(0) for _ in range(random.randint(0, 2))]
        if body and random.random() < 0.5:
            body = [self._new("try", body=body, cleanup=[self._step(0)], swallows=False)]
        return self._new("on_signal", signal=signal, body=body)

    def _tell(self, depth: int) -> Instruction:
        random = self._random
        return self._new("tell", id=random.choice(self.ids), signal=random.choice(SIGNALS))

    def _patch(self, depth: int) -> Instruction:
        return self._new("patch", old=[self._step(depth)], new=[self._sleep(depth)])

    def _condition(self, depth: int) -> Instruction:
        return self._new("condition", more=self._random.randint(0, 3), us=self.duration_us())

    def _child(self, depth: int) -> Instruction:
        random = self._random
        if self._generation >= GENERATIONS_MAX or random.random() < 0.25 * self._generation:
            return self._step(depth)
        program = self.program()
        on_conflict, reuse = random.choice(POLICIES)
        options = {
            "id": random.choice(self.ids) if random.random() < 0.3 else f"child-{self._label}",
            "program": program,
            "message": "",
            "on_conflict": on_conflict,
            "reuse": reuse,
            "close_policy": random.choice(["terminate", "cancel", "abandon"]),
            "on_cancel": random.choice(["wait", "wait", "try", "abandon"]),
            "delay_us": self.duration_us() * (random.random() < 0.1),
            "timeout_us": self.duration_us() * (random.random() < 0.15),
        }
        child = self._new(
            "child",
            options=options,
            signal=random.choice(["", *SIGNALS]),
            then=random.choice(["await", "await", "detach", "detach", "withdraw"]),
            us=self.duration_us(),
        )
        if on_conflict != "use_existing":
            is_left = child.get("then") == "detach" and options["close_policy"] != "abandon"
            if is_left and "idle" in self._features - self.without:
                program.append(self._new("wait", signal=WAKE, us=IDLE_US + self._label))
            return child
        # Two runs could attach to each other, and would then wait forever.
        options["on_cancel"], child["then"] = "wait", "await"
        return self._new("timeout", us=self.duration_us(), body=[child])

    def _stop(self, depth: int) -> Instruction:
        return self._new("stop", id=self._random.choice(self.ids))

    def _completion(self, depth: int) -> Instruction:
        heartbeat_us = self.duration_us() * (self._random.random() < 0.3)
        return self._new("completion", us=self.duration_us(), heartbeat_us=heartbeat_us)

    def _raise(self, depth: int) -> Instruction:
        return self._new("raise", strict=True)

    def _parts(self, depth: int) -> list[Program]:
        return [self._block(depth) for _ in range(self._random.randint(2, 3))]

    def _group(self, depth: int) -> Instruction:
        return self._new("group", parts=self._parts(depth))

    def _first(self, depth: int) -> Instruction:
        return self._new("first", parts=self._parts(depth))

    def _gather(self, depth: int) -> Instruction:
        """Most branches clean up, and so end at different times after a cancellation."""
        random = self._random
        parts = [self._block_with_cleanup(depth) for _ in range(random.randint(2, 3))]
        return self._new("gather", parts=parts, return_exceptions=random.random() < 0.2)

    def _shield(self, depth: int) -> Instruction:
        return self._new("shield", body=self._block(depth))

    def _spawn(self, depth: int) -> Instruction:
        return self._new("spawn", body=self._block_with_cleanup(depth))

    def _block_with_cleanup(self, depth: int) -> Program:
        return [self._try(DEPTH_MAX)] if self._random.random() < 0.7 else self._block(depth)

    def _timeout(self, depth: int) -> Instruction:
        return self._new("timeout", us=self.duration_us(), body=self._block(depth))

    def _try(self, depth: int) -> Instruction:
        body, cleanup = self._block(depth, 3), self._block(depth)
        swallows = self._random.random() < 0.3
        return self._new("try", body=body, cleanup=cleanup, swallows=swallows)
