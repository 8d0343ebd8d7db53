"""`EngineParts`: what `Runtime` has wired when it asks its backend for a controller.

Backends and controllers connect these parts to their own. They cannot reach the `Runtime`, so they
neither open nor close anything, and add no field to it. A service gets only the parts that it uses.
"""

from __future__ import annotations

from collections.abc import Callable
lazy import asyncio

import msgspec

from fusee.base.durations import seconds
from fusee.client.handlers import HANDLERS
from fusee.client.local import LocalDispatcher
lazy from fusee.admin.handler import CommandTarget
lazy from fusee.base.remote_versions import RemoteVersions
lazy from fusee.engine.core import Core
lazy from fusee.engine.scheduler import RunScheduler
lazy from fusee.executor.runner import StepRunner
lazy from fusee.io.host.environment import Environment
lazy from fusee.io.host.wakeup import Wake
lazy from fusee.replay.deploy_check import DeployCheck
lazy from fusee.replay.deploy_files import DeployFiles
lazy from fusee.runtime.config import EngineConfig
lazy from fusee.runtime.engine_node import EngineNode
lazy from fusee.runtime.loop_sampler import LoopSampler
lazy from fusee.runtime.pump import Pump
lazy from fusee.runtime.tick_scheduler import TickScheduler
lazy from fusee.sdk.registry import Registry


class EngineParts(msgspec.Struct, frozen=True, eq=False, kw_only=True):
    """The parts that every engine has, in any mode."""

    loop: asyncio.AbstractEventLoop
    wake_loop: Wake
    """Calls a function on `loop`, from any thread."""
    sampler: LoopSampler
    config: EngineConfig
    environment: Environment
    registry: Registry
    remote_versions: RemoteVersions
    node: EngineNode
    core: Core
    scheduler: RunScheduler
    runner: StepRunner
    pump: Pump
    ticks: TickScheduler
    check_usable: Callable[[], None]
    """Raises if the engine is closed or stopped, or is called from a fork or another loop."""
    is_ours: Callable[[], bool]
    """Returns False in a child that was forked after the directory was opened."""
    create_command_target: Callable[[], CommandTarget]
    deploy_check: DeployCheck | None
    """None without the setting, and for an engine without workflows."""
    deploy_files: Callable[[], DeployFiles]

    def create_dispatcher(
        self,
        check_usable: Callable[[], None],
        confirm: Callable[[Callable[[bool], object]], None] | None = None,
    ) -> LocalDispatcher:
        """Return a dispatcher for this engine's core; `LocalDispatcher` explains the arguments."""
        own, remote = self.registry.versions, self.remote_versions.versions
        return LocalDispatcher(
            self.core,
            self.loop,
            check_usable,
            self.node.stop,
            self.environment.entropy,
            confirm,
            handlers=HANDLERS,
            python=self.environment.python,
            registry=self.registry,
            versions_of=lambda workflow: [*own(workflow), *remote(workflow)],
            step_lease_s=seconds(self.config.web.step_lease),
        )
