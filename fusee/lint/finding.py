"""What the check reports."""

from __future__ import annotations

from enum import StrEnum
from typing import NamedTuple
lazy import ast

import msgspec


class Rule(StrEnum):
    """The kinds of finding. Users name them in `# fusee: ignore[...]` comments."""

    CLOCK = "clock"
    RANDOMNESS = "randomness"
    IO = "io"
    THREAD = "thread"
    ENVIRONMENT = "environment"
    DIRECT_STEP = "direct-step"
    SET_ORDER = "set-order"
    MISSING_AWAIT = "missing-await"
    MISSING_RETURN = "missing-return"
    LOOP_VARIABLE = "loop-variable"
    REPEATED_PATCH = "repeated-patch"
    REPLAY_BRANCH = "replay-branch"
    SHARED_OBJECT = "shared-object"
    STEP_STATE = "step-state"
    UNREADABLE = "unreadable"


class Violation(NamedTuple):
    """A mistake that a rule has found at a node of the syntax tree."""

    node: ast.expr
    rule: Rule
    message: str


class Finding(msgspec.Struct, frozen=True, order=True):
    """A mistake at a place in a file. Lines and columns count from 1."""

    path: str
    line: int
    column: int
    rule: Rule
    message: str
