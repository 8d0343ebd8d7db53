"""Fusee: durable execution at the speed of the disk.

Workflows are ordinary `async def` functions; a log next to the process makes each
step's result durable before the next step's function may run.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from fusee.base.version import __version__ as __version__

if TYPE_CHECKING:
    from fusee.base.errors import (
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
    from fusee.client.actor import acting_as
    from fusee.embed.engine import Engine
    from fusee.embed.queues import Queues, SyncQueues
    from fusee.embed.run_handle import Run, SignalDropped
    from fusee.embed.schedules import Schedules, SyncSchedules
    from fusee.embed.streams import StreamItem, StreamReader, StreamRestart, SyncStreamReader
    from fusee.embed.sync import SyncEngine, SyncRun, SyncUpdateHandle
    from fusee.embed.update_handle import UpdateHandle
    from fusee.engine.projection.summary import OpenState
    from fusee.engine.reports.describe import JournalEntry, RunInfo, RunStatus
    from fusee.engine.reports.list_types import BulkResult, QueueInfo
    from fusee.engine.steps.permits import LimitInfo
    from fusee.runtime.cluster import Cluster
    from fusee.runtime.config import (
        BackupConfig,
        ClusterConfig,
        EngineConfig,
        ServerConfig,
        WebConfig,
        WorkerConfig,
    )
    from fusee.sdk.context import Context, current_context
    from fusee.sdk.current import InterceptedStep, StepContext, current_step
    from fusee.sdk.interceptors import InterceptedRun, InterceptedStart, Interceptor
    from fusee.sdk.limits import Limit, RateLimit
    from fusee.sdk.messages import Query, Signal, Update
    from fusee.sdk.op import Op
    from fusee.sdk.ops.children import Child
    from fusee.sdk.ops.completion import Answer, Completion
    from fusee.sdk.ops.search import SearchKey
    from fusee.sdk.ops.updates import UpdateHandler
    from fusee.sdk.queues import Queue
    from fusee.sdk.retry import Retry
    from fusee.sdk.schedules.calendar import At, Cron, Every
    from fusee.sdk.schedules.messages import ScheduleInfo, ScheduleListRow
    from fusee.sdk.schedules.scheduled_start import ScheduledStart
    from fusee.sdk.step import remote_step, step
    from fusee.sdk.streams import Stream
    from fusee.sdk.workflow import Workflow, workflow
    from fusee.values.codec.payload import register_type
    from fusee.values.failure.encode import is_error
    from fusee.values.failure.old_names import alias_error
    from fusee.values.failure.snapshot import Snapshot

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

_HOMES = {
    "fusee.client.actor": ("acting_as",),
    "fusee.runtime.cluster": ("Cluster",),
    "fusee.embed.engine": ("Engine",),
    "fusee.embed.run_handle": ("Run", "SignalDropped"),
    "fusee.embed.streams": ("StreamItem", "StreamReader", "StreamRestart", "SyncStreamReader"),
    "fusee.embed.sync": ("SyncEngine", "SyncRun", "SyncUpdateHandle"),
    "fusee.embed.update_handle": ("UpdateHandle",),
    "fusee.engine.projection.summary": ("OpenState",),
    "fusee.engine.reports.describe": ("JournalEntry", "RunInfo", "RunStatus"),
    "fusee.engine.reports.list_types": (
        "QueueInfo",
        "BulkResult",
    ),
    "fusee.values.failure.encode": ("is_error",),
    "fusee.values.failure.old_names": ("alias_error",),
    "fusee.values.codec.payload": ("register_type",),
    "fusee.values.failure.snapshot": ("Snapshot",),
    "fusee.runtime.config": (
        "BackupConfig",
        "ClusterConfig",
        "EngineConfig",
        "ServerConfig",
        "WebConfig",
        "WorkerConfig",
    ),
    "fusee.sdk.context": ("Context", "current_context"),
    "fusee.sdk.current": ("InterceptedStep", "StepContext", "current_step"),
    "fusee.sdk.interceptors": ("InterceptedRun", "InterceptedStart", "Interceptor"),
    "fusee.sdk.messages": ("Query", "Signal", "Update"),
    "fusee.sdk.ops.updates": ("UpdateHandler",),
    "fusee.sdk.op": ("Op",),
    "fusee.sdk.limits": ("Limit", "RateLimit"),
    "fusee.engine.steps.permits": ("LimitInfo",),
    "fusee.sdk.queues": ("Queue",),
    "fusee.embed.queues": ("Queues", "SyncQueues"),
    "fusee.sdk.ops.children": ("Child",),
    "fusee.sdk.ops.completion": ("Answer", "Completion"),
    "fusee.sdk.retry": ("Retry",),
    "fusee.sdk.ops.search": ("SearchKey",),
    "fusee.embed.schedules": ("Schedules", "SyncSchedules"),
    "fusee.sdk.schedules.calendar": ("At", "Cron", "Every"),
    "fusee.sdk.schedules.messages": ("ScheduleInfo", "ScheduleListRow"),
    "fusee.sdk.schedules.scheduled_start": ("ScheduledStart",),
    "fusee.sdk.step": ("remote_step", "step"),
    "fusee.sdk.streams": ("Stream",),
    "fusee.sdk.workflow": ("Workflow", "workflow"),
}
_HOME_OF = {name: home for home, names in _HOMES.items() for name in names}


def __getattr__(name: str) -> Any:
    """Load a public name when it is first used: importing fusee alone costs nothing more."""
    if name not in __all__:
        raise AttributeError(f"module 'fusee' has no attribute {name!r}")
    home = _import_without_collections(_HOME_OF.get(name, "fusee.base.errors"))
    value = globals()[name] = getattr(home, name)
    return value


def _import_without_collections(name: str) -> object:
    """Import a module. Its objects last, so the garbage collector would scan them in vain."""
    import gc
    import importlib

    if not gc.isenabled():
        return importlib.import_module(name)
    gc.disable()
    try:
        module = importlib.import_module(name)
        # These two calls move all objects to the oldest generation without a scan. They would also
        # undo the application's own `gc.freeze()`.
        if gc.get_count()[0] > gc.get_threshold()[0] and not gc.get_freeze_count():
            gc.freeze()
            gc.unfreeze()
        return module
    finally:
        gc.enable()


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__})


def _apply_native_switch() -> None:
    """Hide the C module if FUSEE_NATIVE turns it off. The codec itself reads no environment."""
    import os
    import sys

    if os.environ.get("FUSEE_NATIVE", "").strip().lower() in ("0", "false", "no", "off"):
        sys.modules["fusee.values.codec._native"] = None  # type: ignore[assignment]


_apply_native_switch()
