"""Fusee: durable execution at the speed of the disk.

Workflows are ordinary `async def` functions; a log next to the process makes each
step's result durable before the next step's function may run.
"""

from typing import Any

from fusee.base.version import __version__ as __version__
lazy from fusee.base.errors import (
    AcknowledgedDataLost,
    AlreadyFinished,
    AlreadyRunning,
    Backlogged,
    BadQuery,
    ChildLimitExceeded,
    CodeError,
    CompletionClosed,
    CompletionFailed,
    CompletionNotFound,
    ConfigError,
    DecodeError,
    DirectoryLocked,
    DirectoryRefused,
    EncodeError,
    EngineError,
    EngineStopped,
    ForkedEngine,
    FuseeError,
    HeartbeatTimeout,
    IllegalInWorkflow,
    KeyMissing,
    MessageError,
    NonDeterminism,
    NonRetryable,
    NoQuorum,
    NotInitialised,
    NotPrimary,
    OutcomeUnknown,
    Overloaded,
    PayloadError,
    PayloadMismatch,
    PayloadTooLarge,
    PendingAtContinue,
    PoolTimeout,
    QueryFailed,
    ReadOnlyViolation,
    Reject,
    ReservedId,
    ResetNotConfirmed,
    ResetRefused,
    RetriesExhausted,
    RetryAfter,
    RunHeld,
    RunNotFound,
    RunStoreDamaged,
    ScheduleNotFound,
    StartError,
    StepCancelled,
    StepError,
    StepFailed,
    StepInterrupted,
    StepTimeout,
    StepWorkerLost,
    StillRunning,
    StorageFull,
    StreamLimitExceeded,
    UnknownHandler,
    UnknownLimit,
    UnknownQueue,
    UnknownWorkflow,
    UpdateFailed,
    UpdateRejected,
    UpgradeRequired,
    WorkflowCancelled,
    WorkflowError,
    WorkflowFailed,
    WorkflowFinished,
    WorkflowTerminated,
    WorkflowTimedOut,
)
lazy from fusee.client.actor import acting_as
lazy from fusee.embed.engine import Engine
lazy from fusee.embed.queues import Queues, SyncQueues
lazy from fusee.embed.run_handle import Run, SignalDropped
lazy from fusee.embed.schedules import Schedules, SyncSchedules
lazy from fusee.embed.streams import StreamItem, StreamReader, StreamRestart, SyncStreamReader
lazy from fusee.embed.sync import SyncEngine, SyncRun, SyncUpdateHandle
lazy from fusee.embed.update_handle import UpdateHandle
lazy from fusee.engine.projection.summary import OpenState
lazy from fusee.engine.reports.describe import JournalEntry, RunInfo, RunStatus
lazy from fusee.engine.reports.list_types import BulkResult, QueueInfo
lazy from fusee.engine.steps.permits import LimitInfo
lazy from fusee.runtime.cluster import Cluster
lazy from fusee.runtime.config import (
    BackupConfig,
    ClusterConfig,
    EngineConfig,
    ServerConfig,
    WebConfig,
    WorkerConfig,
)
lazy from fusee.sdk.context import Context, current_context
lazy from fusee.sdk.current import InterceptedStep, StepContext, current_step
lazy from fusee.sdk.interceptors import InterceptedRun, InterceptedStart, Interceptor
lazy from fusee.sdk.limits import Limit, RateLimit
lazy from fusee.sdk.messages import Query, Signal, Update
lazy from fusee.sdk.op import Op
lazy from fusee.sdk.ops.children import Child
lazy from fusee.sdk.ops.completion import Answer, Completion
lazy from fusee.sdk.ops.search import SearchKey
lazy from fusee.sdk.ops.updates import UpdateHandler
lazy from fusee.sdk.queues import Queue
lazy from fusee.sdk.retry import Retry
lazy from fusee.sdk.schedules.calendar import At, Cron, Every
lazy from fusee.sdk.schedules.messages import ScheduleInfo, ScheduleListRow
lazy from fusee.sdk.schedules.scheduled_start import ScheduledStart
lazy from fusee.sdk.step import remote_step, step
lazy from fusee.sdk.streams import Stream
lazy from fusee.sdk.workflow import Workflow, workflow
lazy from fusee.values.codec.payload import register_type
lazy from fusee.values.failure.encode import is_error
lazy from fusee.values.failure.old_names import alias_error
lazy from fusee.values.failure.snapshot import Snapshot

__all__ = [
    "AcknowledgedDataLost",
    "AlreadyFinished",
    "AlreadyRunning",
    "Answer",
    "At",
    "Backlogged",
    "BackupConfig",
    "BadQuery",
    "BulkResult",
    "Child",
    "ChildLimitExceeded",
    "Cluster",
    "ClusterConfig",
    "CodeError",
    "Completion",
    "CompletionClosed",
    "CompletionFailed",
    "CompletionNotFound",
    "ConfigError",
    "Context",
    "Cron",
    "DecodeError",
    "DirectoryLocked",
    "DirectoryRefused",
    "EncodeError",
    "Engine",
    "EngineConfig",
    "EngineError",
    "EngineStopped",
    "Every",
    "ForkedEngine",
    "FuseeError",
    "HeartbeatTimeout",
    "IllegalInWorkflow",
    "InterceptedRun",
    "InterceptedStart",
    "InterceptedStep",
    "Interceptor",
    "JournalEntry",
    "KeyMissing",
    "Limit",
    "LimitInfo",
    "MessageError",
    "NoQuorum",
    "NonDeterminism",
    "NonRetryable",
    "NotInitialised",
    "NotPrimary",
    "Op",
    "OpenState",
    "OutcomeUnknown",
    "Overloaded",
    "PayloadError",
    "PayloadMismatch",
    "PayloadTooLarge",
    "PendingAtContinue",
    "PoolTimeout",
    "Query",
    "QueryFailed",
    "Queue",
    "QueueInfo",
    "Queues",
    "RateLimit",
    "ReadOnlyViolation",
    "Reject",
    "ReservedId",
    "ResetNotConfirmed",
    "ResetRefused",
    "RetriesExhausted",
    "Retry",
    "RetryAfter",
    "Run",
    "RunHeld",
    "RunInfo",
    "RunNotFound",
    "RunStatus",
    "RunStoreDamaged",
    "ScheduleInfo",
    "ScheduleListRow",
    "ScheduleNotFound",
    "ScheduledStart",
    "Schedules",
    "SearchKey",
    "ServerConfig",
    "Signal",
    "SignalDropped",
    "Snapshot",
    "StartError",
    "StepCancelled",
    "StepContext",
    "StepError",
    "StepFailed",
    "StepInterrupted",
    "StepTimeout",
    "StepWorkerLost",
    "StillRunning",
    "StorageFull",
    "Stream",
    "StreamItem",
    "StreamLimitExceeded",
    "StreamReader",
    "StreamRestart",
    "SyncEngine",
    "SyncQueues",
    "SyncRun",
    "SyncSchedules",
    "SyncStreamReader",
    "SyncUpdateHandle",
    "UnknownHandler",
    "UnknownLimit",
    "UnknownQueue",
    "UnknownWorkflow",
    "Update",
    "UpdateFailed",
    "UpdateHandle",
    "UpdateHandler",
    "UpdateRejected",
    "UpgradeRequired",
    "WebConfig",
    "WorkerConfig",
    "Workflow",
    "WorkflowCancelled",
    "WorkflowError",
    "WorkflowFailed",
    "WorkflowFinished",
    "WorkflowTerminated",
    "WorkflowTimedOut",
    "acting_as",
    "alias_error",
    "current_context",
    "current_step",
    "is_error",
    "register_type",
    "remote_step",
    "step",
    "workflow",
]

_UNLOADED = {name: globals().pop(name) for name in __all__}
"""The lazy imports. `__getattr__` resolves them, so that it can pause the garbage collector."""


def __getattr__(name: str) -> Any:
    """Load a public name when it is first used: importing fusee alone costs nothing more."""
    if name not in __all__:
        raise AttributeError(f"module 'fusee' has no attribute {name!r}")
    value = globals()[name] = _load_without_collections(name)
    return value


def _load_without_collections(name: str) -> object:
    """Import the module of a name. Its objects last, so the collector would scan them in vain."""
    import gc

    if not gc.isenabled():
        return _UNLOADED[name].resolve()
    gc.disable()
    try:
        value = _UNLOADED[name].resolve()
        # These two calls move all objects to the oldest generation without a scan. They would also
        # undo the application's own `gc.freeze()`.
        if gc.get_count()[0] > gc.get_threshold()[0] and not gc.get_freeze_count():
            gc.freeze()
            gc.unfreeze()
        return value
    finally:
        gc.enable()


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__})
