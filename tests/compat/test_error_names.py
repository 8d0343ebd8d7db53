"""Journals and forwarded calls name exception classes as "module:qualname".

If a class moves or is renamed, an old journal replays `StepFailed` in its place and the `except`
clause that matched before no longer matches. Names may be added here, but never changed.
"""

from __future__ import annotations

import importlib
import pkgutil

import msgspec
import pytest

import fusee
import fusee.testing
from fusee.values.failure.encode import decode_failure, encode_failure
from fusee.values.failure.recorded import name_of_class

BASE_ERRORS = """
    ChildLimitExceeded
    AcknowledgedDataLost AlreadyFinished AlreadyRunning Backlogged BadQuery CodeError
    CompletionClosed ConfigError DecodeError DirectoryLocked DirectoryRefused EncodeError
    EngineError EngineStopped ForkedEngine FuseeError HeartbeatTimeout IllegalInWorkflow
    KeyMissing MessageError NoQuorum NonDeterminism NonRetryable NotInitialised NotPrimary
    OutcomeUnknown Overloaded PayloadError PayloadMismatch PayloadTooLarge PendingAtContinue
    QueryFailed ReadOnlyViolation Reject RetriesExhausted RetryAfter RunHeld RunNotFound
    RunStoreDamaged StartError StepCancelled StepError StepFailed StepTimeout StillRunning
    ReservedId ResetNotConfirmed ResetRefused
    StorageFull UnknownHandler UnknownWorkflow UpdateFailed UpdateRejected UpgradeRequired
    WorkflowCancelled WorkflowError WorkflowFailed WorkflowFinished WorkflowTerminated
    WorkflowTimedOut
    ScheduleNotFound CompletionFailed CompletionNotFound UnknownLimit UnknownQueue StepWorkerLost
    StreamLimitExceeded PoolTimeout StepInterrupted
"""
PINNED = {
    **{f"fusee.base.errors:{name}": getattr(fusee, name) for name in BASE_ERRORS.split()},
    "fusee.testing.guard:NotSimulated": fusee.testing.NotSimulated,
}


def subclasses(cls):
    for child in cls.__subclasses__():
        yield child
        yield from subclasses(child)


def recorded_name(cls):
    return msgspec.json.decode(encode_failure(cls.__new__(cls)))["type"]


@pytest.mark.parametrize("name", PINNED)
def test_an_error_is_recorded_under_its_pinned_name_and_read_back_from_it(name):
    stored = msgspec.json.encode({"type": name, "n": 1})

    assert recorded_name(PINNED[name]) == name
    assert type(decode_failure(stored)) is PINNED[name]


def test_every_exception_class_that_users_can_name_is_pinned():
    offered = [getattr(one, name) for one in (fusee, fusee.testing) for name in one.__all__]
    offered += vars(fusee.base.errors).values()

    errors = {one for one in offered if isinstance(one, type) and issubclass(one, BaseException)}

    assert errors == set(PINNED.values())


def test_an_internal_error_that_has_moved_is_still_caught_by_its_pinned_bases():
    for module in pkgutil.walk_packages(fusee.__path__, "fusee."):
        needs_more = module.name.startswith(("fusee.telemetry", "fusee.integrations."))
        if not module.name.endswith("__main__") and not needs_more:
            importlib.import_module(module.name)
    internal = {
        cls
        for cls in subclasses(fusee.FuseeError)
        if cls.__module__.startswith("fusee.") and name_of_class(cls) not in PINNED
    }

    assert internal
    for cls in internal:
        stored = msgspec.json.decode(encode_failure(cls.__new__(cls)))
        rebuilt = decode_failure(msgspec.json.encode({**stored, "type": "fusee.moved:Away"}))
        assert all(isinstance(rebuilt, one) for one in PINNED.values() if issubclass(cls, one))
