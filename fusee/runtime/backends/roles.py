"""What an open engine has besides when others may lead: its roles, and calls that travel."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.errors import NotPrimary, RunStoreDamaged
from fusee.base.limits import HANDOVER_GRACE_S
from fusee.base.logging import logger
from fusee.client.forwarded_handler import ForwardedRequestHandler
from fusee.client.outcome_forwarder import OutcomeForwarder
from fusee.client.replicated import ReplicatedDispatcher
from fusee.engine.roles import Roles
from fusee.runtime.backends.handover import Handover

if TYPE_CHECKING:
    import asyncio
    from collections.abc import Callable

    from fusee.base.clock import Clock
    from fusee.base.errors import EngineStopped
    from fusee.client.local import LocalDispatcher
    from fusee.engine.commit_log import Following, Leading
    from fusee.engine.run_index import RunIndex
    from fusee.executor.runner import StepRunner
    from fusee.runtime.backends.standalone import Membership
    from fusee.sdk.registry import Registry

LOGGER = logger("fusee")


class RoleController:
    """One engine's part in its group. Lives on the application's loop."""

    def __init__(
        self,
        here: LocalDispatcher,
        membership: Membership,
        registry: Registry,
        loop: asyncio.AbstractEventLoop,
        runner: StepRunner,
        *,
        clock: Clock,
        accepts_unknown_workflows: bool,
        check_usable: Callable[[], None],
        wake: Callable[[], None],
    ) -> None:
        self.roles = Roles(here.core, membership.log, membership.fold)
        self._here = here
        self._runner = runner
        self._wake = wake
        self._is_store_going = membership.is_store_going
        self._damaged: RunIndex | None = None
        """With this store the engine cannot follow; it waits for the next one (C-17)."""
        serving = ForwardedRequestHandler(
            here,
            lambda: self.roles.takes_calls,
            registry,
            membership.calls,
            replica=membership.name,
            accepts_unknown_workflows=accepts_unknown_workflows,
        )
        self.client = ReplicatedDispatcher(
            here, self.roles, membership.calls, serving, loop, check_usable
        )
        self.handover = Handover(here, self.roles, membership.log, runner, loop, clock)
        self.forwarder = OutcomeForwarder(here.core, self.roles, self.client.forward_outcomes, loop)
        if membership.measure_lag is not None:
            runner.admit_by_lag(membership.measure_lag)
        membership.on_handover(self.handover.asked)
        membership.log.follow(self.change_role, lambda op: wake())

    def change_role(self, role: Leading | Following) -> None:
        """The replica follows or leads. Called in order with the commits."""
        has_led, was_replaced = self.roles.leads, self.roles.is_replaced
        running = [attempt for attempt in self._runner.running if not attempt.is_lost]
        ended = self.roles.change(role)
        if self.roles.is_replaced and not was_replaced:
            LOGGER.warning(
                "this replica was replaced: its calls fail, and the others will refuse it. Once"
                " the group has a primary, end it for good"
            )
        if has_led:
            self._here.lose(self._not_primary())
            self.forwarder.deposed(ended, running)
        self.client.role_changed()
        self._wake()

    def look(self, *, is_slowed: bool) -> None:
        """After each iteration: read what the group has decided, and lead when it is time."""
        index = self._here.core.table.index
        if self.roles.leads or index is self._damaged:
            return
        try:
            if self.roles.look(is_slowed=is_slowed):
                self._wake()
        except RunStoreDamaged as error:
            if not self._is_store_going():
                raise
            # Were it to stop, its node would too, before that store is here: in each life.
            self._damaged = index
            LOGGER.error("this replica waits for the run store of another one: %s", error)
        if self.roles.leads:
            self.forwarder.deliver()
            self.client.role_changed()

    def steps_back(self) -> bool:
        """Whether this engine follows; one that leads hands over first (RS-20)."""
        if self.roles.takes_calls:
            self.handover.asked(None, HANDOVER_GRACE_S, _nobody_asked)
        return not self.roles.leads

    def check_leads(self) -> None:
        """Raise `NotPrimary` where calls are not answered."""
        if not self.roles.takes_calls:
            raise self._not_primary()

    def stop(self, error: EngineStopped) -> None:
        """The engine has stopped: every waiter hears it."""
        self.handover.stop()
        self.forwarder.stop()
        self.client.stop(error)

    def _not_primary(self) -> NotPrimary:
        if self.roles.is_leaving:
            return NotPrimary("this replica is handing over the lead")
        primary = self.roles.primary
        who = "no replica leads yet" if primary is None else f"the replica in slot {primary} leads"
        return NotPrimary(f"{who}; this one follows", primary)


def _nobody_asked(cut_off: object) -> None:
    """No operator waits to hear which functions were cut off; the log has them."""
