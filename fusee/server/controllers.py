"""The controllers of a server, alone or in a group. Neither ever runs a turn.

Where an engine would begin to replay its runs, a server begins to take workers instead.
"""

from typing import Any

from fusee.base.ids import OpNumber
from fusee.client.retries import RetryingCaller
from fusee.client.router import no_primary_answered
from fusee.engine.roles import Roles
from fusee.runtime.backends.roles import Membership, RoleController
from fusee.server.dispatcher import ServerHandlers
lazy from fusee.api.requests import Request
lazy from fusee.base.errors import EngineError, EngineStopped
lazy from fusee.engine.commit_log import GroupCommitLog
lazy from fusee.engine.projection.recovery import Recovery
lazy from fusee.engine.scheduler import RunScheduler
lazy from fusee.runtime.parts import EngineParts
lazy from fusee.server.coordinator import Coordinator
lazy from fusee.wire.calls import StepOutcome

# ---------------------------------------------------------------- alone


class _StandaloneRouter(RetryingCaller):
    """The `Caller` of a standalone server. It repeats a call that was lost with its worker."""

    def _executes(self, request: Request[Any]) -> bool:
        return True

    async def _forward[T](self, request: Request[T], until_s: float | None) -> T:
        raise AssertionError("a standalone server executes every request itself")

    def _no_answer(self, identity: str) -> EngineError:
        return no_primary_answered(identity)


class StandaloneServerController:
    """The `Controller` of a server without a cluster, which always leads."""

    leads = True

    def __init__(self, parts: EngineParts, coordinator: Coordinator) -> None:
        self._core = parts.core
        self._coordinator = coordinator
        self.after_iteration = coordinator.after_iteration
        self.local = parts.create_dispatcher(parts.check_usable)
        ServerHandlers(self.local, coordinator).register()
        self.router = _StandaloneRouter(self.local, parts.loop, parts.check_usable)

    @property
    def folded_op(self) -> int:
        """See `Controller.folded_op`."""
        return self._core.log.committed_op

    async def drain(self, drain_s: float) -> None:
        """End the sessions. Step functions go on in the workers, so nothing has to finish here."""
        self._coordinator.close()

    async def send_outcomes(self, timeout_s: float) -> None:
        """Do nothing: a server runs no steps."""

    def stop(self, error: EngineStopped) -> None:
        """See `Controller.stop`."""
        self.local.stop(error)
        self.router.stop(error)
        self._coordinator.close()


# ---------------------------------------------------------------- in a group


class ServerRoles(Roles):
    """The roles of a server. Its table holds only committed groups, also while it leads."""

    def __init__(
        self, scheduler: RunScheduler, log: GroupCommitLog, fold: Recovery, coordinator: Coordinator
    ) -> None:
        super().__init__(scheduler, log, fold)
        self._coordinator = coordinator

    def leave(self) -> None:
        """Send the workers to the next primary. Their functions go on meanwhile (SV-7)."""
        super().leave()
        self._coordinator.end_reign()

    def _become_primary(self) -> None:
        self._awaited, self.leads = None, True
        self._core.begin_reign()
        self._dues.end()
        self._fold.dues = None  # The workers have the timers.
        self._coordinator.begin_reign(self._fold, self._log.confirm)

    def _become_backup(self) -> list[StepOutcome]:
        self.leads = self.is_leaving = False
        self._core.end_reign()
        self._coordinator.end_reign()
        self._log.take_undecided()  # None of them is in the table, so there is nothing to undo.
        self._fold.op = OpNumber(self._log.committed_op)
        self._fold.dues = self._dues
        return []


class GroupServerController(RoleController):
    """The `Controller` of one server of a group."""

    def __init__(
        self, coordinator: Coordinator, parts: EngineParts, membership: Membership
    ) -> None:
        self._coordinator = coordinator
        super().__init__(parts, membership)
        ServerHandlers(self.local, coordinator).register()

    def _known_code(self, parts: EngineParts) -> None:
        """Only the workers have code, so they check the starts that backups forward."""

    def _create_roles(self, parts: EngineParts, membership: Membership) -> Roles:
        return ServerRoles(parts.scheduler, membership.log, membership.fold, self._coordinator)

    def after_iteration(self) -> None:
        """See `Controller.after_iteration`."""
        super().after_iteration()
        self._coordinator.after_iteration()

    async def drain(self, drain_s: float) -> None:
        """End the sessions, and hand over if this server is the primary."""
        self._coordinator.close()
        await super().drain(drain_s)

    def stop(self, error: EngineStopped) -> None:
        """See `Controller.stop`."""
        super().stop(error)
        self._coordinator.close()
