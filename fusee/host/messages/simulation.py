"""The options and the report of a simulation."""

from typing import Annotated

import msgspec
from msgspec import Meta, Raw

from fusee.host.messages.terms import NO_VALUE, Error, Fields

Seed = Annotated[int, Meta(ge=0, lt=2**53)]
_Probability = Annotated[float, Meta(ge=0, le=1)]


class FaultFields(Fields):
    """The arguments of `fusee.testing.Faults`."""

    crash: _Probability = 0.0
    flush_fail: _Probability = 0.0
    evict: _Probability = 0.0
    deaths_max: Annotated[int, Meta(ge=0, le=1_000)] = 20


class SimulationFields(Fields):
    """The arguments of `fusee.testing.Simulator`."""

    seed: Seed = 0
    faults: FaultFields = msgspec.field(default_factory=FaultFields)
    events_max: Annotated[int, Meta(ge=1)] = 200_000


class StepCall(msgspec.Struct, omit_defaults=True):
    """One call of a step's function in a simulation."""

    name: str
    key: str
    attempt: int
    life: int
    """The number of the simulated process that has made the call, from 1."""
    input: Raw = NO_VALUE
    value: Raw = NO_VALUE
    error: Error | None = None
    effect: bool = False
    """It is the first call of its key that has returned a value."""


class SimulationReport(msgspec.Struct):
    """The body of the reply to `report`."""

    crashes: int
    calls: list[StepCall]
    problems: list[str]
    """What the checks have found. Each entry fails the test."""
    trace: str
    """The seed, the last events and the last log lines, for the message of a failed test."""
