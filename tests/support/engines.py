"""Engines on RAM devices, opened in one line."""

from __future__ import annotations

import functools
from collections.abc import Iterable
from typing import Any

from fusee.embed.engine import Engine
from fusee.io.disk.directory import Directory
from fusee.io.wal.files import NewGroup
from fusee.io.wal.standalone import StandaloneLog
from fusee.log.segment import SegmentSizes
from fusee.runtime.backends.standalone import open_device_backend
from fusee.runtime.config import EngineConfig
from fusee.sdk.registry import Registry
from fusee.sdk.workflow import Workflow
from tests.support.fakes.crash_device import CrashDevice
from tests.support.fakes.ledger import UncheckedService
from tests.support.fakes.submitters import InlineSubmitter
from tests.support.logs import GROUP, INCARNATION
from tests.support.world import SMALL, Scenario


def formatted(device: CrashDevice, sizes: SegmentSizes = SMALL) -> CrashDevice:
    """Format a device, so that an engine opened on it begins with a small log."""
    StandaloneLog.open(
        device,
        submitter=InlineSubmitter(device),
        on_batch=lambda batch: None,
        now_us=1,
        format_new=NewGroup(group_id=GROUP, incarnation=INCARNATION),
        sizes=sizes,
    )
    return device


def engine_on(device: CrashDevice, scenario: Scenario, **options: Any) -> Engine:
    """Return an engine of a scenario on a device; steps call a service that nobody checks."""
    return engine_of(device, scenario.workflows(UncheckedService()), **options)


def engine_of(
    device: CrashDevice,
    workflows: Iterable[Workflow[Any, Any]],
    *,
    directory: Directory | None = None,
    sizes: SegmentSizes = SMALL,
    drain_s: float = 5.0,
) -> Engine:
    """Return an engine of some workflows on a device."""
    assemble = functools.partial(open_device_backend, device, directory, sizes=sizes)
    return Engine(assemble, Registry(workflows), EngineConfig(drain=drain_s))
