"""The shapes in Python and in TypeScript. A title names the operation whose cost is measured."""

from __future__ import annotations

from dataclasses import dataclass

ROUNDS = 3
"""The measured rounds of a shape beside Restate. One more round before them warms up."""
HISTORY_STEPS = 200


@dataclass(frozen=True)
class Runs:
    """Concurrent clients that each execute some runs, one after the other."""

    title: str
    workflow: str = "chain"
    kind: str = "int"
    kb: int = 0
    steps: int = 10
    clients: int = 1
    each: int = 1
    is_over_http: bool = False


@dataclass(frozen=True)
class Messages:
    """Concurrent clients that each send messages to the same new run."""

    title: str
    verb: str
    clients: int = 20
    each: int = 25


@dataclass(frozen=True)
class Wakes:
    """One message to each of some parked runs, which have done `HISTORY_STEPS` steps."""

    title: str
    verb: str
    kind: str
    runs: int
    is_cold: bool = False
    """Whether the engine has restarted since, so that no run is in memory."""
    busy_clients: int = 0
    """Clients that run chains meanwhile. Their CPU time counts, so it grows with the latency."""


Shape = Runs | Messages | Wakes

_VALUES = {"model": "a model", "frozen": "a frozen model", "dict": "a dict", "text": "text"}
_VERBS = {"update": "an update", "signal": "a signal", "query": "a query"}
_SIZES = {"10k": (10, 10, 30), "100k": (100, 10, 4), "1m": (1000, 3, 1)}
"""The KB of a value, the steps of a run, and the clients."""


def _chain(value: str, kind: str, kb: int, steps: int, clients: int, each: int = 1) -> Runs:
    return Runs(
        f"a step that passes on {value} of {kb:,} KB", "chain", kind, kb, steps, clients, each
    )


def _shared(value: str, kind: str, kb: int, clients: int, each: int = 1) -> Runs:
    return Runs(f"a step that shares {value} of {kb} KB", "shared", kind, kb, 50, clients, each)


def _cold(kind: str, runs: int, busy_clients: int = 0) -> Wakes:
    steps = "empty steps" if kind == "int" else "steps of 1 KB"
    where = " on a busy engine" if busy_clients else ""
    title = f"an update that replays {HISTORY_STEPS} {steps}{where}"
    return Wakes(title, "update", kind, runs, is_cold=True, busy_clients=busy_clients)


_EMPTY, _ONE_STEP, _FAN_OUT = "an empty step", "a run of one step", "one of 1,000 parallel steps"

PYTHON: dict[str, Shape] = {
    "empty-steps": Runs(_EMPTY, clients=200, each=2),
    "model-1k": _chain("a model", "model", 1, 10, 200),
    **{f"model-{name}": _chain("a model", "model", *size) for name, size in _SIZES.items()},
    **{f"dict-{name}": _chain("a dict", "dict", *size) for name, size in _SIZES.items()},
    **{f"text-{name}": _chain("new text", "text", *size, 3) for name, size in _SIZES.items()},
    "shared-model-10k": _shared("a model", "model", 10, 10),
    **{
        f"shared-{kind}-100k": _shared(value, kind, 100, 2, 3 if kind == "text" else 1)
        for kind, value in _VALUES.items()
    },
    "partial-model-100k": Runs(
        "a step with a model of 100 KB in a `partial`", "bound", "model", 100, 50, 2, 3
    ),
    "fan-out": Runs(_FAN_OUT, "fan_out", steps=1000, each=3),
    "children": Runs("one of 1,000 parallel children", "children", steps=1000),
    "one-step": Runs(_ONE_STEP, steps=1, clients=100, each=10),
    "http": Runs("a run over HTTP with 50 clients", steps=1, clients=50, each=6, is_over_http=True),
    "http-alone": Runs("a run over HTTP with one client", steps=1, each=150, is_over_http=True),
    **{verb: Messages(f"{text} to an active run", verb) for verb, text in _VERBS.items()},
    **{
        f"parked-{verb}": Wakes(f"{text} to a parked run", verb, "int", 15)
        for verb, text in _VERBS.items()
    },
    "parked-update-1k": Wakes("an update to a parked run with steps of 1 KB", "update", "model", 3),
    # These come last, because their restart drops the code of all parked runs.
    "cold-update": _cold("int", 15),
    "cold-update-1k": _cold("model", 3),
    "cold-busy": _cold("int", 10, busy_clients=4),
    "cold-busy-1k": _cold("model", 2, busy_clients=4),
}
WAKES = tuple(name for name, shape in PYTHON.items() if isinstance(shape, Wakes))
ENCRYPTED = ("model-1k", "text-100k")
"""The shapes that are also measured with an encryption key."""

TYPESCRIPT: dict[str, Shape] = {
    "empty-steps": Runs(_EMPTY, clients=200, each=3),
    "one-step": Runs(_ONE_STEP, steps=1, clients=100, each=15),
    "dict-1k": _chain("an object", "dict", 1, 10, 200, 2),
    "dict-10k": _chain("an object", "dict", 10, 10, 40, 2),
    "dict-100k": _chain("an object", "dict", 100, 10, 6, 2),
    "text-10k": _chain("new text", "text", 10, 10, 40, 3),
    "text-100k": _chain("new text", "text", 100, 10, 6, 3),
    "shared-dict-10k": _shared("an object", "dict", 10, 20),
    "shared-dict-100k": _shared("an object", "dict", 100, 4),
    "closure-dict-100k": Runs(
        "a step with an object of 100 KB in a closure", "bound", "dict", 100, 50, 4, 3
    ),
    "fan-out": Runs(_FAN_OUT, "fan_out", steps=1000),
}
"""`typescript/bench/shapes.js` runs these."""
